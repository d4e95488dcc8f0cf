//! What `up` says about the messages that an edited manifest leaves unserved.
//!
//! A group that the manifest lacks does not run and cannot be asked, so an orderly stop notes what each group holds.
//!
//! **Invariant:** a note is removed before its group runs again. Without one, what the group holds is unknown.

use super::LocalCluster;
use crate::found::Found;
use crate::plan::{LocalPlan, Role};
use rmq_admin::{AdminClient, AskError, Part, Remains, Scope};
use rmq_operator::resources::topic::wanted;
use rmq_operator_api::Topic;
use rmq_protocol::body::Holdings;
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

/// Why a topic keeps queues that its spec removes.
#[derive(Debug, thiserror::Error)]
pub(super) enum ShrinkError {
    #[error(transparent)]
    Ask(#[from] AskError),
    #[error(
        "it keeps {}{read_queues} read queues, because consumers would no longer reach {remains}. Start again when \
         they are consumed, or give them up by making the change with `rocketmq admin topic alter {name} --yes`",
        if *.keeps_type { "its type and " } else { "" }
    )]
    NotDrained {
        name: TopicName,
        keeps_type: bool,
        read_queues: i32,
        remains: String,
    },
}

/// Removes the queues and lite topics that the spec no longer has from one master, if they are drained.
pub(super) async fn shrink(
    admin: &AdminClient,
    master: &str,
    name: &TopicName,
    topic: &Topic,
) -> Result<(), ShrinkError> {
    let Some(has) = admin.topic_config(master, name).await? else {
        return Ok(());
    };
    let wanted = wanted(topic, Some(&has));
    let readers = admin.readers_anywhere(name).await;
    let hidden = admin
        .hidden_at(master, name, (&has, &wanted), &readers)
        .await?;
    let remains = Remains::of(&hidden, &[]);
    if !remains.is_clear() {
        return Err(ShrinkError::NotDrained {
            name: name.clone(),
            keeps_type: has.attributes != wanted.attributes,
            read_queues: has.read_queue_nums,
            remains: remains.to_string(),
        });
    }
    admin.put_topic_config(master, &wanted).await?;
    Ok(())
}
