//! How often the shared operator writes in one namespace.
//!
//! **Invariant:** the API server counts, writes that change nothing included, and refuses none. Its usual figures
//! know neither users nor namespaces, but it counts what an admission policy would have to say, which can name both.

use super::cluster::KubeCluster;
use super::operator;

const GROUP: &str = "admissionregistration.k8s.io/v1";
const POLICIES: &str = "validatingadmissionpolicies";
const BINDINGS: &str = "validatingadmissionpolicybindings";
const FIGURE: &str = "apiserver_validating_admission_policy_check_total{";

/// They are counted until this is dropped.
pub(super) struct Writes<'a> {
    kube: &'a KubeCluster,
    name: String,
}

impl<'a> Writes<'a> {
    /// Begins to count, within a second or so.
    pub(super) fn count(kube: &'a KubeCluster, namespace: &str) -> anyhow::Result<Self> {
        let (home, account) = (operator::NAMESPACE, operator::RELEASE);
        let policy = format!(
            r#"
apiVersion: {GROUP}
kind: ValidatingAdmissionPolicy
metadata: {{name: {namespace}}}
spec:
  matchConstraints:
    namespaceSelector: {{matchLabels: {{kubernetes.io/metadata.name: {namespace}}}}}
    resourceRules:
    - {{operations: ["*"], apiGroups: ["*"], apiVersions: ["*"], resources: ["*/*"], scope: Namespaced}}
  matchConditions:
  - name: operator
    expression: request.userInfo.username == "system:serviceaccount:{home}:{account}"
  validations: [{{expression: "false"}}]
"#
        );
        let binding = format!(
            "apiVersion: {GROUP}\nkind: ValidatingAdmissionPolicyBinding\nmetadata: {{name: \
             {namespace}}}\nspec: {{policyName: {namespace}, validationActions: [Audit]}}\n"
        );
        let name = namespace.to_owned();
        let writes = Self { kube, name };
        kube.write("POST", &format!("/apis/{GROUP}/{POLICIES}"), &policy)?;
        kube.write("POST", &format!("/apis/{GROUP}/{BINDINGS}"), &binding)?;
        Ok(writes)
    }

    /// Their number.
    pub(super) fn so_far(&self) -> anyhow::Result<u64> {
        let label = format!("policy=\"{}\"", self.name);
        let metrics = self.kube.text("/metrics")?;
        let lines = metrics.lines().filter(|line| line.starts_with(FIGURE));
        let lines = lines.filter(|line| line.contains(&label));
        let counts = lines.filter_map(|line| line.rsplit(' ').next());
        Ok(counts.map(str::parse::<f64>).sum::<Result<f64, _>>()? as u64)
    }
}

impl Drop for Writes<'_> {
    fn drop(&mut self) {
        for kind in [BINDINGS, POLICIES] {
            let path = format!("/apis/{GROUP}/{kind}/{}", self.name);
            if let Err(error) = self.kube.write("DELETE", &path, "") {
                eprintln!("{error:#}");
            }
        }
    }
}
