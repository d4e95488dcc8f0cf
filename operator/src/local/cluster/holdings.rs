//! What `up` says about the messages that an edited manifest leaves unserved.
//!
//! A group that the manifest lacks does not run and cannot be asked, so an orderly stop notes what each group holds.
//!
//! **Invariant:** a note is removed before its group runs again. Without one, what the group holds is unknown.

use super::LocalCluster;
use crate::local::found::Found;
use crate::local::plan::{LocalPlan, Role};
use rmq_admin::{AdminClient, AskError, Part, Remains, Scope};
use rmq_protocol::body::{Holdings, TopicConfig};
use rmq_types::TopicName;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

const NOTE: &str = "holdings.json";
const NOTE_PATIENCE: Duration = Duration::from_secs(2);

impl LocalCluster {
    pub(super) fn forget_holdings(&self) {
        for broker in &self.plan.brokers {
            // A folder in which this fails stops its broker's start too.
            let _ = std::fs::remove_file(broker.dir.join(NOTE));
        }
    }

    pub(super) async fn note_holdings(&self) {
        // The first group is in every manifest.
        if self.plan.groups().len() < 2 || self.brokers.members.is_empty() {
            return;
        }
        let Ok(scope) = self.plan.cluster.parse().map(Scope::Cluster) else {
            return;
        };
        let admin = self.admin();
        let Ok(Ok(answers)) = timeout(NOTE_PATIENCE, admin.holdings(Part::Broker, &scope)).await
        else {
            return;
        };
        for (target, holdings) in answers.successes() {
            let first = self
                .plan
                .brokers
                .iter()
                .find(|it| it.group == target.broker);
            if let Some(Err(error)) =
                first.map(|it| std::fs::write(it.dir.join(NOTE), holdings.to_json()))
            {
                tracing::debug!(%error, "cannot note what a broker group holds");
            }
        }
    }
}

/// A line for each group of an earlier run that the plan lacks, unless it is known to hold nothing that is needed.
pub(super) fn unserved(dir: &Path, found: &[Found], plan: &LocalPlan) -> Vec<String> {
    let own = found
        .iter()
        .filter(|it| it.role == Role::Broker && it.cluster.as_ref() == Some(&plan.cluster));
    let firsts = own.filter_map(|it| Some((it.name.strip_suffix("-0")?, dir.join(&it.name))));
    let mut gone: BTreeMap<_, _> = firsts.collect();
    gone.retain(|_, folder| {
        plan.brokers
            .iter()
            .all(|it| it.dir.file_name() != folder.file_name())
    });
    let lines = gone.into_iter().filter_map(|(group, folder)| {
        let note = std::fs::read(folder.join(NOTE)).unwrap_or_default();
        let held = match Holdings::from_json(&note).map(|it| Remains::of(&it, &[])) {
            Ok(remains) if remains.is_clear() => return None,
            Ok(remains) => remains.to_string(),
            Err(_) => "an unknown number of messages".to_owned(),
        };
        Some(format!(
            "{group} was not drained: it held {held} when it stopped. To serve them again, put back the \
             earlier spec.brokers.groups and namePrefix; until then, keep any archive that it used"
        ))
    });
    lines.collect()
}

/// Takes back the parts of `wanted` that would hide messages which are still needed, and says so. Fewer write queues
/// stay, so that the others can be drained.
pub(super) async fn spare(
    admin: &AdminClient,
    (at, name): (&str, &TopicName),
    has: &TopicConfig,
    wanted: &mut TopicConfig,
) -> Result<Option<String>, AskError> {
    let others = admin.readers_anywhere(name).await;
    let remains = Remains::of(
        &admin.hidden_at(at, name, (has, wanted), &others).await?,
        &[],
    );
    if remains.is_clear() {
        return Ok(None);
    }
    wanted.read_queue_nums = wanted.read_queue_nums.max(has.read_queue_nums);
    wanted.attributes.clone_from(&has.attributes);
    Ok(Some(format!(
        "it keeps its type and {} read queues, because consumers would no longer reach {remains}. Start again \
         when they are consumed, or give them up by making the change with `rocketmq admin topic alter {name} --yes`",
        wanted.read_queue_nums
    )))
}
