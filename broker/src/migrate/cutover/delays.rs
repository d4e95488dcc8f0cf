//! Delayed messages and retries that fall due behind the fence. Java 5.1.4 and 5.3.1 skip one whose put is refused.
//!
//! **Invariant:** from the [`Mark`] on, a message counts as delivered only if the log holds its copy.

use std::{
    collections::{BTreeMap, HashMap},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    ops::ControlFlow,
    time::Duration,
};

use rmq_protocol::{
    body::{ConsumerOffsets, DelayOffsets},
    header::SendMessageV2,
    message::{
        OffsetId, Record,
        properties::{self, names},
        sys_flag,
    },
    remoting::{Command, request_code as code, response_code},
};
use rmq_types::{CommitLogOffset, system};

use super::{CutOvers, old::successful, record::Mark};
use crate::{
    migrate::follow::{Problem, Trusted},
    shared::{QueueCursor, Shared, Stop, copy},
};

/// A level whose offset stands still for so long is not working off a backlog.
const STANDSTILL: Duration = Duration::from_secs(1);
/// At such a level, Java is not going to deliver a message that has been due for so many milliseconds.
const OVERDUE: i64 = 6000;
const REFUSED_LISTED: usize = 20;

/// The copies that the old master has stored since the mark.
struct Copies<'a> {
    shared: &'a Shared,
    mark: &'a Mark,
    /// How often each fingerprint occurs, by topic and queue.
    counts: HashMap<(String, u32), HashMap<u64, u32>>,
}

/// Of what a delivery and a resend leave unchanged.
fn fingerprint(record: &Record<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    let id = properties::get(record.properties, names::UNIQ_KEY);
    (id, record.born_at, record.reconsume_times, record.body).hash(&mut hasher);
    hasher.finish()
}

fn target<'a>(record: &Record<'a>) -> Option<(&'a str, u32)> {
    let text = |name| properties::get_str(record.properties, name);
    Some((
        text(names::REAL_TOPIC)?,
        text(names::REAL_QID)?.parse().ok()?,
    ))
}

fn unreadable() -> Problem {
    let message = "the copied delayed messages cannot be read now; see this broker's log";
    Problem::new("Storage", message)
}

impl<'a> Copies<'a> {
    fn new(shared: &'a Shared, mark: &'a Mark) -> Self {
        Self {
            shared,
            mark,
            counts: HashMap::new(),
        }
    }

    /// Whether a delayed message has a copy or needs none. Each copy counts for one message.
    fn settle(&mut self, delayed: &Record<'_>) -> bool {
        let (shared, since) = (self.shared, CommitLogOffset::new(self.mark.log_end));
        let exists =
            |&(topic, id): &(&str, u32)| copy::target_queue(shared, delayed, topic, id).is_some();
        let Some((topic, id)) = target(delayed).filter(exists) else {
            return true;
        };
        let counts = self
            .counts
            .entry((topic.to_owned(), id))
            .or_insert_with(|| {
                let from = shared.store.queue_end_at(topic, id, since).unwrap_or(0);
                let mut counts = HashMap::new();
                // A copy that cannot be read only causes a repetition.
                QueueCursor::new(topic, id, from).read(shared, |_, record| {
                    if target(record).is_some() {
                        *counts.entry(fingerprint(record)).or_default() += 1;
                    }
                    ControlFlow::Continue(())
                });
                counts
            });
        let left = counts.get_mut(&fingerprint(delayed)).filter(|it| **it > 0);
        left.map(|count| *count -= 1).is_some()
    }

    /// Each level with its queue, and a cursor at the mark.
    fn levels(&self) -> Vec<(i32, u32, QueueCursor<'static>)> {
        let queues = self.shared.store.queues(system::SCHEDULE_TOPIC).into_iter();
        let levels = queues.map(|id| {
            let level = id as i32 + 1;
            let from = self.mark.trusted.delays.get(&level).copied().unwrap_or(0);
            (
                level,
                id,
                QueueCursor::new(system::SCHEDULE_TOPIC, id, from),
            )
        });
        levels.collect()
    }
}

/// The mark's progress, with each level moved on to its first message without a copy. Waits for the disk.
pub(super) fn proven(shared: &Shared, mark: &Mark) -> Trusted {
    let (mut copies, mut trusted) = (Copies::new(shared, mark), mark.trusted.clone());
    for (level, _, mut cursor) in copies.levels() {
        cursor.read(shared, |_, record| {
            if copies.settle(record) {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        trusted.delays.insert(level, cursor.next);
    }
    trusted
}

/// The messages without a copy that the old master has passed, given two readings of its offsets. Waits for the disk.
fn skipped(
    shared: &Shared,
    mark: &Mark,
    [earlier, later]: &[BTreeMap<i32, i64>; 2],
    overdue_before: i64,
) -> Result<Vec<CommitLogOffset>, Problem> {
    let (mut copies, mut found) = (Copies::new(shared, mark), Vec::new());
    for (level, id, mut cursor) in copies.levels() {
        let passed = later.get(&level).copied().unwrap_or(0);
        // Java does not report that it skipped the last messages of a level until another one arrives.
        let is_abandoned = |offset| {
            let entry = shared.store.entry_of(system::SCHEDULE_TOPIC, id, offset);
            earlier.get(&level) == later.get(&level)
                && entry.is_some_and(|(.., due)| due < overdue_before)
        };
        let stop = cursor.read(shared, |offset, record| {
            if offset >= passed && !is_abandoned(offset) {
                return ControlFlow::Break(());
            }
            if !copies.settle(record) {
                found.push(CommitLogOffset::new(record.physical_offset.unsigned_abs()));
            }
            ControlFlow::Continue(())
        });
        if stop == Stop::Blocked {
            return Err(unreadable());
        }
    }
    Ok(found)
}

/// The send that stores what the delivery of a delayed message would have, and that message's id.
fn delivery(shared: &Shared, at: CommitLogOffset) -> Option<(Command, String)> {
    let bytes = shared.store.read_at(at).ok()?;
    let (record, _) = Record::decode(&bytes).ok()?;
    let (topic, id) = target(&record)?;
    let held_back = [
        names::DELAY,
        names::TIMER_DELIVER_MS,
        names::TIMER_DELAY_MS,
        names::TIMER_DELAY_SEC,
        names::TRAN_MSG,
    ];
    let mut text = Vec::new();
    properties::copy_without(record.properties, &held_back, &mut text);
    let header = SendMessageV2 {
        producer_group: "CLIENT_INNER_PRODUCER".into(),
        topic: topic.into(),
        default_topic: system::AUTO_CREATE_TOPIC.into(),
        default_topic_queue_nums: 1,
        queue_id: copy::target_queue(shared, &record, topic, id)? as i32,
        sys_flag: record.sys_flag
            & !(sys_flag::TRANSACTION_MASK | sys_flag::BORN_HOST_V6 | sys_flag::STORE_HOST_V6),
        born_timestamp: record.born_at,
        flag: record.flag,
        properties: Some(String::from_utf8_lossy(&text)),
        reconsume_times: Some(record.reconsume_times),
        unit_mode: false,
        // This retry was granted already, and must not become a dead letter.
        max_reconsume_times: Some(i32::MAX),
        batch: false,
        broker_name: None,
    };
    let request = Command::request(code::SEND_MESSAGE_V2).with_header(&header);
    let (host, offset) = (record.store_host, record.physical_offset);
    Some((
        request.with_body(record.body.to_vec()),
        OffsetId { host, offset }.to_string(),
    ))
}

impl CutOvers {
    async fn delay_offsets(&self, addr: &str) -> Result<BTreeMap<i32, i64>, Problem> {
        let request = Command::request(code::GET_ALL_DELAY_OFFSET);
        Ok(self
            .fetch(addr, request, DelayOffsets::from_json)
            .await?
            .offset_table)
    }

    /// Reads the end of the log first, so that the copy of every message beyond the offsets lies behind it.
    pub(super) async fn mark(&self, addr: &str) -> Result<Mark, Problem> {
        let request = Command::request(code::GET_ALL_CONSUMER_OFFSET);
        let mut offsets = self
            .fetch(addr, request, ConsumerOffsets::from_json)
            .await?
            .offset_table;
        offsets.retain(|key, _| Trusted::covers(key));
        let log_end = self.look(addr).await?.log_end;
        let delays = self.delay_offsets(addr).await?;
        Ok(Mark {
            log_end,
            trusted: Trusted { delays, offsets },
        })
    }

    /// Sends the old master what it has skipped, and returns notes about that. A repetition finds the earlier sends
    /// in the log.
    pub(super) async fn resend(&self, addr: &str, mark: Mark) -> Result<Vec<String>, Problem> {
        self.follower.trust_only(None);
        let earlier = self.delay_offsets(addr).await?;
        tokio::time::sleep(STANDSTILL).await;
        let overdue_before = self.shared.now().millis() - OVERDUE;
        let offsets = [earlier, self.delay_offsets(addr).await?];
        self.follower.catch_up().await?;
        let found = self.on_worker(move |shared| skipped(shared, &mark, &offsets, overdue_before));
        let (mut sent, mut refused) = (0, Vec::new());
        for at in found.await?? {
            let read = self.on_worker(move |shared| delivery(shared, at)).await?;
            let (request, id) = read.ok_or_else(unreadable)?;
            let response = self.follower.old.exchange(addr, request).await?;
            match response.code {
                response_code::MESSAGE_ILLEGAL | response_code::SUBSCRIPTION_GROUP_NOT_EXIST => {
                    tracing::error!(id, remark = ?response.remark, "the old master refuses a delayed message that it skipped");
                    refused.push(id);
                    continue;
                }
                // It is stored nevertheless.
                response_code::FLUSH_DISK_TIMEOUT
                | response_code::FLUSH_SLAVE_TIMEOUT
                | response_code::SLAVE_NOT_AVAILABLE => {}
                _ => drop(successful(addr, code::SEND_MESSAGE_V2, response)?),
            }
            sent += 1;
        }
        let mut notes = Vec::new();
        if sent > 0 {
            notes.push(format!(
                "{sent} delayed message(s) that the old master skipped while it was fenced were sent to it again"
            ));
        }
        if !refused.is_empty() {
            notes.push(format!(
                "the old master skipped {} delayed message(s) and refuses them now; this broker's log lists all. Read \
                 them with `rocketmq admin message --id` and send them again: {}",
                refused.len(),
                refused[..refused.len().min(REFUSED_LISTED)].join(", ")
            ));
        }
        Ok(notes)
    }
}
