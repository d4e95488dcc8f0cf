//! `install.yaml`: the CRDs and the operator, for one `kubectl apply`.
//!
//! **Invariant:** apart from its namespace, the file holds only what the published charts render.

use super::{Chart, KUBERNETES};
use crate::version::VERSION;
use crate::workspace::output;

const NAMESPACE: &str = "rocketmq-system";
/// Labels that would claim that Helm manages the objects.
const HELM_LABELS: [&str; 2] = ["app.kubernetes.io/managed-by: Helm", "helm.sh/chart: "];

pub(super) fn manifest(crds: &Chart, operator: &Chart) -> anyhow::Result<String> {
    // Only Helm obeys the annotation of `keep`.
    let crds = render(crds, "keep=false")?;
    let operator = render(operator, "watch.mode=all")?;
    Ok(format!(
        "# The CRDs and the operator of version {VERSION}. Install or upgrade with `kubectl apply -f`.
# `kubectl delete -f` of this file deletes the CRDs, and with them every RocketMQCluster.
apiVersion: v1
kind: Namespace
metadata:
  name: {NAMESPACE}
  labels:
    pod-security.kubernetes.io/enforce: restricted
{crds}{operator}"
    ))
}

fn render(chart: &Chart, values: &str) -> anyhow::Result<String> {
    let mut words = vec!["template", &chart.name, &chart.package, KUBERNETES];
    words.extend(["--namespace", NAMESPACE, "--no-hooks", "--set", values]);
    let text = output("helm", &words)?;
    let is_helm_label = |line: &str| {
        HELM_LABELS
            .iter()
            .any(|label| line.trim_start().starts_with(label))
    };
    Ok(text
        .split_inclusive('\n')
        .filter(|line| !is_helm_label(line))
        .collect())
}
