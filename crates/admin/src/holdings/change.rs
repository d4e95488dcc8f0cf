//! What a change of a topic's settings would hide from its consumers, and what is hidden already.

use rmq_protocol::{
    body::{HoldingKind, Holdings, OtherReaders, PERM_READ, TopicConfig},
    lite::is_parent,
};
use rmq_types::TopicName;

use super::{Part, Remains};
use crate::{
    AdminClient, Answers, AskError, Gap, Scope, Survey, TargetError, TopicChange, TopicOutcome,
};

impl TopicChange {
    /// Whether it names a setting that decides which stored messages consumers reach.
    #[must_use]
    pub fn may_hide(&self) -> bool {
        self.read_queues.is_some()
            || self.perm.is_some_and(|it| i32::from(it) & PERM_READ == 0)
            || self.names("message.type")
    }
}

impl AdminClient {
    /// What `change` would hide on each master of `scope`.
    pub async fn hidden_by(
        &self,
        topic: &TopicName,
        change: &TopicChange,
        scope: &Scope,
    ) -> Result<Answers<Holdings>, TargetError> {
        let others = &self.readers_anywhere(topic).await;
        let work = |addr: String| async move {
            let Some(before) = self.topic_config(&addr, topic).await? else {
                return Ok(Holdings::default());
            };
            let after = change.apply(&before);
            if before.perm & !after.perm & PERM_READ != 0 {
                return self.holdings_at(&addr, Part::Topic(topic), others).await;
            }
            self.hidden_at(&addr, topic, (&before, &after), others)
                .await
        };
        self.ask_scope(scope, work).await
    }

    /// Follows a change that nobody confirmed: opens its queues to reads again where a message arrived after
    /// [`Self::hidden_by`]. Returns each such broker group, with what happened there.
    pub async fn reopen_hidden(
        &self,
        topic: &TopicName,
        change: &TopicChange,
        applied: &Answers<TopicOutcome>,
    ) -> Vec<Gap> {
        let mut reopened = Vec::new();
        for (target, outcome) in applied.successes() {
            let (TopicOutcome::Changed(before), Some(addr)) = (outcome, &target.addr) else {
                continue;
            };
            let had = before.read_queue_nums.unsigned_abs();
            let Some(kept) = change.read_queues.filter(|kept| *kept < had) else {
                continue;
            };
            let others = OtherReaders::default();
            let held = self
                .holdings_at(addr, Part::QueuesFrom(topic, kept), &others)
                .await;
            if held.is_ok_and(|it| Remains::of(&it, &[]).is_clear()) {
                continue;
            }
            let back = TopicChange {
                read_queues: Some(had),
                ..TopicChange::default()
            };
            let then = match self.alter_topic_at(addr, topic, &back).await {
                Ok(_) => {
                    "so they stay readable; repeat the change when they are drained".to_owned()
                }
                Err(error) => {
                    format!("and cannot be opened again ({error}); raise the read queues")
                }
            };
            let reason = format!("the queues may have just received messages, {then}");
            reopened.push(Gap::new(target.label(), reason));
        }
        reopened
    }

    /// What the master at `addr` holds in the queues that consumers would no longer see, and in the lite topics of a
    /// topic that would stop being their parent.
    pub async fn hidden_at(
        &self,
        addr: &str,
        topic: &TopicName,
        (before, after): (&TopicConfig, &TopicConfig),
        others: &OtherReaders,
    ) -> Result<Holdings, AskError> {
        let mut hidden = Holdings::default();
        if after.read_queue_nums < before.read_queue_nums {
            let part = Part::QueuesFrom(topic, after.read_queue_nums.unsigned_abs());
            hidden = self.holdings_at(addr, part, others).await?;
        }
        if is_parent(&before.attributes) && !is_parent(&after.attributes) {
            use HoldingKind::{Light, LightNoReader, Other};
            let mut all = self.holdings_at(addr, Part::Topic(topic), others).await?;
            all.items.retain(|it| {
                matches!(it.kind, Light | LightNoReader | Other) && !hidden.items.contains(it)
            });
            hidden.items.extend(all.items);
        }
        Ok(hidden)
    }
}

impl Survey {
    /// A line for each topic of which a master holds messages beyond its read queues.
    #[must_use]
    pub fn hidden_messages(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for group in &self.groups {
            for (topic, count) in group.master_runtime().into_iter().flat_map(|it| &it.hidden) {
                lines.push(format!(
                    "{}: topic {topic} has messages hidden beyond its read queues ({count}); raise \
                     them with `rocketmq admin topic alter {topic} --read-queues N`",
                    group.broker
                ));
            }
        }
        lines
    }
}
