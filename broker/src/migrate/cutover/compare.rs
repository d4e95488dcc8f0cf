//! Comparing the copy with the old master, once before anything is changed and again behind the fence.
//!
//! Java's log does not record the deletion of a topic, so the copy has queues that the old master has deleted.
//!
//! **Invariant:** a queue is deleted only behind the fence, and only if the old master has dispatched its whole log
//! and has no such queue.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use rmq_protocol::{
    body::{SubscriptionGroupWrapper, TopicConfig, TopicStatsTable},
    remoting::{Command, request_code as code},
};
use rmq_types::{CommitLogOffset, system};

use super::{
    CutOvers, delays,
    machine::DIFFERS,
    old::{IN_FLIGHT, malformed, topic_request},
    record::Record,
};
use crate::{migrate::follow::Problem, shared::Shared};

const DISPATCH_POLL: Duration = Duration::from_millis(50);
const DISPATCH_POLLS: usize = 40;

/// The ends of a topic's queues.
type Ends = BTreeMap<u32, i64>;
/// By topic: the log offset below which its records were deleted.
type Deletions = BTreeMap<String, u64>;

fn differs(what: &str) -> Problem {
    let message = format!(
        "the copy differs from the old master: {what}; change no topic or group, and cut over again. If the \
         difference stays, empty the volumes of this group so that it copies again, or drain the old group"
    );
    Problem::new(DIFFERS, message)
}

impl CutOvers {
    /// Copies the rest, and returns the end of the log if the queue ends and the tables are the fenced master's.
    pub(super) async fn compare(&self, record: &Record) -> Result<u64, Problem> {
        let (end, deletions) = Box::pin(self.find_deletions(&record.source)).await?;
        if let Some(mark) = record.mark.clone() {
            let proven = self.on_worker(move |shared| delays::proven(shared, &mark));
            self.follower.trust_only(Some(proven.await?));
        }
        // A log that has grown was not fenced, and the machine compares again.
        if self.shared.store.max_offset().get() == end {
            self.follower.note_deletions(deletions).await?;
            self.follower.catch_up().await?;
        }
        Ok(end)
    }

    /// Fails on any difference that no deleted topic explains, and returns up to where the log was compared. The old
    /// master may take sends meanwhile.
    pub(super) async fn find_deletions(&self, addr: &str) -> Result<(u64, Deletions), Problem> {
        let end = self.follower.old.log(addr).await?.end;
        if self.shared.store.max_offset().get() < end {
            self.follower.catch_up().await?;
        }
        self.await_dispatch(addr, end).await?;
        let topics = self.topics(addr).await?;
        let request = Command::request(code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG);
        let groups = self.fetch(addr, request, SubscriptionGroupWrapper::from_json);
        let mut groups = groups.await?.subscription_group_table.into_keys();
        let names: Vec<String> = topics.keys().cloned().collect();
        let asked = stream::iter(names).map(|topic| self.queue_ends(addr, topic));
        let ends: BTreeMap<_, _> = asked.buffer_unordered(IN_FLIGHT).try_collect().await?;

        self.follower.catch_up().await?;
        let tables = &self.shared.tables;
        let shape = |it: &TopicConfig| (it.read_queue_nums, it.write_queue_nums, it.perm);
        for (name, theirs) in &topics {
            if tables.topics().get(name).map(|it| shape(&it)) != Some(shape(theirs)) {
                return Err(differs(&format!("topic {name} has other settings")));
            }
        }
        if let Some(name) = groups.find(|name| !tables.groups().contains(name)) {
            return Err(differs(&format!("it lacks the consumer group {name}")));
        }
        let found = self.on_worker(move |shared| deletions(shared, &ends, end));
        Ok((end, found.await??))
    }

    async fn await_dispatch(&self, addr: &str, end: u64) -> Result<(), Problem> {
        for _ in 0..DISPATCH_POLLS {
            if self.follower.old.log(addr).await?.dispatched >= end {
                return Ok(());
            }
            tokio::time::sleep(DISPATCH_POLL).await;
        }
        let message = "the old master's consume queues are behind its log; wait until its dispatchBehindBytes is 0";
        Err(Problem::new("NotCaughtUp", message))
    }

    async fn queue_ends(&self, addr: &str, topic: String) -> Result<(String, Ends), Problem> {
        let request = topic_request(code::GET_TOPIC_STATS_INFO, &topic);
        let stats = self
            .fetch(addr, request, TopicStatsTable::from_json)
            .await?;
        let mut ends = Ends::new();
        for (queue, bounds) in stats.offset_table {
            ends.extend(u32::try_from(queue.queue_id).map(|id| (id, bounds.max_offset)));
        }
        // Java lists only the queues that the topic has now.
        let mut others = self.shared.store.queues(&topic);
        others.retain(|id| !ends.contains_key(id));
        for id in others {
            let request =
                topic_request(code::GET_MAX_OFFSET, &topic).with_ext("queueId", id.to_string());
            let response = self.follower.old.call(addr, request).await?;
            let end = response.ext.get("offset").and_then(|it| it.parse().ok());
            ends.insert(
                id,
                end.ok_or_else(|| malformed(addr, "it lacks the offset"))?,
            );
        }
        Ok((topic, ends))
    }
}

/// `theirs` were read after the old master had dispatched its log up to `end`. Waits for the disk.
fn deletions(
    shared: &Shared,
    theirs: &BTreeMap<String, Ends>,
    end: u64,
) -> Result<Deletions, Problem> {
    // Java 4 does not list all of its system topics.
    let is_gone = |it: &String| !theirs.contains_key(it) && !system::is_system_topic(it);
    let gone = shared.store.topics_on_disk().into_iter().filter(is_gone);
    let mut found: Deletions = gone.map(|topic| (topic, end)).collect();
    for (topic, ends) in theirs {
        let below = recreated_at(shared, topic, ends, CommitLogOffset::new(end))?;
        found.extend(below.map(|below| (topic.clone(), below)));
    }
    Ok(found)
}

/// Where the last record of an earlier topic of this name ends, if a queue still holds one. A queue that has had a
/// message since began again by itself.
fn recreated_at(
    shared: &Shared,
    topic: &str,
    theirs: &Ends,
    end: CommitLogOffset,
) -> Result<Option<u64>, Problem> {
    let (store, log) = (&shared.store, shared.role.change_log());
    let (mut deleted_below, mut first_living) = (None, u64::MAX);
    for (&id, &theirs) in theirs {
        let bounds = store.queue_bounds(topic, id).unwrap_or_default();
        let ours = bounds
            .next
            .max(log.map_or(0, |it| it.old_queues.end_of(topic, id)));
        let last = store.entry_of(topic, id, ours - 1);
        let has_grown = last.filter(|(at, ..)| *at >= end);
        let least = has_grown.and_then(|_| store.queue_end_at(topic, id, end));
        if (least.unwrap_or(ours)..=ours).contains(&theirs) {
            let first = store.entry_of(topic, id, bounds.min);
            first_living = first_living.min(first.map_or(u64::MAX, |(at, ..)| at.get()));
        } else if theirs == 0 && !system::is_system_topic(topic) {
            let below = last.map(|(at, bytes, _)| at.get() + u64::from(bytes));
            deleted_below = deleted_below.max(below).max(Some(store.min_offset().get()));
        } else {
            return Err(differs(&format!(
                "queue {id} of {topic} ends at {ours} and not at {theirs}"
            )));
        }
    }
    if deleted_below > Some(first_living) {
        return Err(differs(&format!(
            "the old master has lost a queue of {topic}"
        )));
    }
    Ok(deleted_below)
}
