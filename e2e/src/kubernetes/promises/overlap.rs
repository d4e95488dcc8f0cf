//! Two operators that both lead, for each has a Lease of its own.
//!
//! **Invariant:** the second one wants the same objects as the first, for it has the same namespace. It watches one
//! cluster only, and is uninstalled whatever came of it.

use super::super::Found;
use super::super::operator;
use super::super::rocketmq::{CHANGE, is};
use super::replicas::Group;
use anyhow::Context as _;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const SECOND: &str = "second";
const LOOK: Duration = Duration::from_millis(200);
const LEADS: &str = "rocketmq_operator_leader";
const WRITES: &str = "rocketmq_operator_writes_total";

pub(super) fn check(group: &Group<'_>) -> Found {
    let (kube, namespace) = (group.cluster.kube, group.cluster.namespace());
    let values = format!(
        "replicas=1,resources.requests.cpu=250m,watch.mode=namespaces,watch.namespaces[0]={namespace}"
    );
    let installed = operator::release(kube, (operator::NAMESPACE, SECOND), &["--set", &values]);
    let found = installed.and_then(|()| by_both(group));
    let gone = kube.helm(&["uninstall", SECOND, "-n", operator::NAMESPACE]);
    found.and_then(|found| gone.map(|_| found))
}

/// Controllers and brokers are rolled, and the master is moved for that.
fn by_both(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let first = &operator::leader(kube)?;
    let release = format!("app.kubernetes.io/instance={SECOND}");
    let pods = kube.list(operator::NAMESPACE, "pods", &release)?;
    let second = pods.first().map(|pod| text(&pod["metadata"]["name"]));
    let second = second.context("no second operator")?;
    let both_lead = || -> anyhow::Result<bool> {
        Ok(operator::figure(kube, first, LEADS)? + operator::figure(kube, second, LEADS)? == 2)
    };
    crate::poll::until_every(LOOK, operator::ROLL, "both lead", both_lead)?;

    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 5, 5)?;
    let before = group.until_in_sync("2/2")?;
    let written = operator::figure(kube, second, WRITES)?;
    let labels = format!("rocketmq.rs/cluster={}", cluster.name());
    let mut seen = Seen::default();
    seen.look(&kube.list(cluster.namespace(), "pods", &labels)?)?;
    cluster.patch(
        r#"{"spec":{"controller":{"resources":{"requests":{"cpu":"51m"}}},
            "brokers":{"config":{"serverSelectorThreads":"2"}}}}"#,
    )?;
    crate::poll::until_every(LOOK, 2 * CHANGE, "the roll ends", || {
        let object = cluster.object()?;
        seen.look(&kube.list(cluster.namespace(), "pods", &labels)?)?;
        let replaced = seen.lives.values().filter(|uids| uids.len() == 2).count();
        Ok(replaced == 5 && is(&object, "Ready") && is(&object, "Stable"))
    })?;

    let after = group.until_in_sync("2/2")?;
    let moves = after["epoch"].as_i64().zip(before["epoch"].as_i64());
    anyhow::ensure!(
        moves.is_some_and(|(after, before)| after == before + 1)
            && after["failoverCount"] == before["failoverCount"],
        "mastership was not handed over once: {after}"
    );
    cluster.send_and_count(topic, 5, 10)?;
    anyhow::ensure!(both_lead()?, "one of them has ceased to lead");
    let written = operator::figure(kube, second, WRITES)? - written;
    anyhow::ensure!(written > 0, "the second operator took no part");
    Ok(format!("(the second one wrote {written} times)"))
}

/// What the pods of the cluster were so far.
#[derive(Default)]
struct Seen {
    /// The UIDs that each name has had.
    lives: BTreeMap<String, BTreeSet<String>>,
    /// By UID, the epoch of its role's label.
    epochs: BTreeMap<String, u64>,
    /// UIDs of those that have been Ready. No controller is during an election, whoever began it.
    begun: BTreeSet<String>,
}

impl Seen {
    /// Takes all pods of one moment; an error if they break an invariant.
    fn look(&mut self, pods: &[Value]) -> anyhow::Result<()> {
        let labelled = |key: &'static str, value: &'static str| {
            pods.iter()
                .filter(move |pod| pod["metadata"]["labels"][key] == value)
        };
        let masters = labelled("rocketmq.rs/role", "master").count();
        anyhow::ensure!(masters <= 1, "{masters} pods are labelled as master");
        let uid_of = |pod: &Value| text(&pod["metadata"]["uid"]).to_owned();
        let ready = pods.iter().filter(|pod| is(pod, "Ready"));
        self.begun.extend(ready.map(uid_of));
        for (component, least) in [("broker", 1), ("controller", 2)] {
            let serving = labelled("app.kubernetes.io/component", component)
                .filter(|pod| self.begun.contains(&uid_of(pod)))
                .filter(|pod| pod["metadata"]["deletionTimestamp"].is_null())
                .count();
            anyhow::ensure!(serving >= least, "{serving} pods of {component}s are left");
        }
        for meta in pods.iter().map(|pod| &pod["metadata"]) {
            let (name, uid) = (text(&meta["name"]), text(&meta["uid"]));
            let lives = self.lives.entry(name.to_owned()).or_default();
            lives.insert(uid.to_owned());
            anyhow::ensure!(lives.len() <= 2, "{name} was replaced twice");
            let epoch = text(&meta["annotations"]["rocketmq.rs/role-epoch"]);
            let epoch = epoch.parse().unwrap_or_default();
            let last = self.epochs.insert(uid.to_owned(), epoch).unwrap_or(0);
            anyhow::ensure!(last <= epoch, "{name} went from epoch {last} to {epoch}");
        }
        Ok(())
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
