//! Topics, groups, offsets, marks of pops, delays and request modes of the group.
//!
//! A master appends every change to a system topic of the log, offsets at most 100 ms after they were
//! committed; replicas take the changes over in the log's order. A replica that follows another master
//! than before first takes its whole tables, with the questions that Java's replicas ask.
//!
//! | record | |
//! |---|---|
//! | topic, queue | `rmq_sys_SYNC_BROKER_MEMBER_<group>`, 0 |
//! | body | file of the table, part, parts, with spaces between, a line feed, then JSON |
//!
//! **Invariant:** a change stands in the log before any message that needs it and before it is answered;
//! so whoever holds a message, or is elected, has its topic. Taking a change over twice, or again from
//! some seconds before, ends at the same tables.

mod peers;
mod rebuild;
mod stamps;

use std::{
    cell::Cell,
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use rmq_protocol::{
    body::{
        ConsumerOffsets, DelayOffsets, MessageRequestModes, SubscriptionGroupConfig, TopicConfig,
    },
    json::JsonError,
    message::{
        Record,
        properties::{self, names},
    },
    remoting::{Command, request_code, response_code},
};
use rmq_store::{Append, AppendError, ReadRequest, ReadStatus};
use rmq_types::{CommitLogOffset, MasterEpoch, system};
use tokio::time::{MissedTickBehavior, interval};

use self::stamps::Stamps;
use super::{
    Replication,
    old_queues::{Ends, OldQueues},
    requests::{LOG_MIN_FIELD, QUEUE_ENDS},
};
use crate::{
    core::{Core, lock, unless_nested},
    metadata::{Change, Changes, ConfigTable, PersistError, REQUEST_MODES_FILE, TakeOverError},
    metadata::{add_system_topics, align_template, read_json, write_json},
    schedule::queue_of,
};

/// How long offsets may be ahead of the log.
const EVERY: Duration = Duration::from_millis(100);
/// How often a Java master is asked, which writes no changes.
const ASK_JAVA_EVERY: Duration = Duration::from_secs(3);
/// Between two tries to get whole tables.
const ASK_AGAIN: Duration = Duration::from_millis(500);
const ASK_MAX: Duration = Duration::from_secs(10);
/// Longest part of a change in one record.
const PART_BYTES_MAX: usize = 256 * 1024;
/// Groups whose offsets go in one record.
const GROUPS_MAX: usize = 1000;
const OFFSETS: &str = "consumerOffset.json";
const DELAYS: &str = "delayOffset.json";
const POP_MARKS: &str = "popInFlight";
/// Changes that carry a whole table, and the two that enclose a snapshot of all tables.
const TOPICS_SNAPSHOT: &str = "allTopics";
const GROUPS_SNAPSHOT: &str = "allGroups";
const SNAPSHOT_BEGIN: &str = "snapshotBegin";
const SNAPSHOT_END: &str = "snapshotEnd";
/// In question 43: a replica of ours asks. Only a master answers it, and with the resets that are pending.
pub(crate) const FOR_REPLICA_FIELD: &str = "rmqForReplica";
/// Up to where the tables on the disk have the changes of the log.
const MARK_FILE: &str = "replicatedChanges.json";

/// What a member keeps about changes.
#[derive(Debug)]
pub(crate) struct Shared {
    /// Changes of this master that are not in the log yet.
    pub(crate) changes: Arc<Changes>,
    /// Where queues ended before this log began.
    pub(crate) old_queues: OldQueues,
    topic: String,
    folder: PathBuf,
    /// What was last written with the mark.
    marked: Mutex<Option<Stamps>>,
    /// The tables are known to lack changes.
    incomplete: AtomicBool,
    /// Offset and bytes of the last snapshot that this master wrote.
    snapshot: Mutex<Option<(u64, u64)>>,
    /// One thread passes changes on at a time, so that they keep their order.
    passing: Mutex<()>,
    /// Held while progress has left its table and is not among the changes yet.
    noting: Mutex<()>,
    taking: Mutex<Taking>,
}

thread_local! {
    /// This thread passes changes on: an append may wake somebody who makes another one.
    static PASSES: Cell<bool> = const { Cell::new(false) };
}

#[derive(Debug, Default)]
struct Taking {
    /// The next record.
    next: i64,
    /// Parts of a change that is not whole yet.
    parts: Parts,
    /// Whose whole tables were taken, and when somebody was asked last.
    whole_of: Option<MasterEpoch>,
    asked_at: Option<Instant>,
    /// The same of the ends of old queues.
    ends_of: Option<MasterEpoch>,
    ends_asked_at: Option<Instant>,
    /// A master's whole tables were taken since the start: what lies before the log is in them.
    had_whole: bool,
    /// Every record since the beginning of a snapshot was taken.
    in_snapshot: bool,
}

/// The first parts of a change.
#[derive(Debug, Default)]
struct Parts {
    count: usize,
    text: Vec<u8>,
}

impl Parts {
    /// Takes part `index` of `count`, and gives the change with its last one, as often as that comes. A change
    /// whose beginning was not seen is passed over: it is in the whole tables.
    fn add(&mut self, (index, count): (usize, usize), text: &[u8]) -> Option<Vec<u8>> {
        if index == 0 {
            *self = Self::default();
        }
        if index != self.count {
            return None;
        }
        if index + 1 >= count {
            return Some([&self.text, text].concat());
        }
        self.count += 1;
        self.text.extend_from_slice(text);
        None
    }
}

/// Why a master's tables were not taken over; it is asked again.
#[derive(Debug, thiserror::Error)]
enum AskError {
    #[error(transparent)]
    Call(#[from] rmq_net::CallError),
    #[error("request {code} was refused with code {answer}")]
    Refused { code: i32, answer: i32 },
    #[error(transparent)]
    Text(#[from] JsonError),
    #[error("cannot parse the end offsets of the queues: {0}")]
    Ends(#[from] serde_json::Error),
    #[error(transparent)]
    Table(#[from] TakeOverError),
    #[error(transparent)]
    Persist(#[from] PersistError),
    #[error("metadata changes in the log have not been applied yet")]
    Behind,
}

impl Shared {
    /// The system topic that holds the changes.
    pub(super) fn topic(&self) -> &str {
        &self.topic
    }

    /// Of the group `name`, with files in `folder`.
    pub(crate) fn open(folder: &std::path::Path, name: &str) -> Self {
        let mark_file = folder.join(MARK_FILE);
        let parse = |text: &[u8]| serde_json::from_slice::<i64>(text);
        // Without it, changes are taken over from the first one that is left.
        let next = read_json(&mark_file, parse).ok().flatten().unwrap_or(0);
        Self {
            changes: Arc::default(),
            old_queues: OldQueues::open(folder),
            topic: format!("{}{name}", system::SYNC_MEMBER_TOPIC_PREFIX),
            folder: folder.to_owned(),
            marked: Mutex::default(),
            incomplete: AtomicBool::new(false),
            snapshot: Mutex::default(),
            passing: Mutex::default(),
            noting: Mutex::default(),
            taking: Mutex::new(Taking {
                next,
                ..Taking::default()
            }),
        }
    }
}

/// Puts what changed into the log, and says whether it is there. Whoever answers a change, or appends a
/// message that needs it, does this before. Does nothing without replicas, and on a replica.
pub(crate) fn replicate(core: &Core) -> bool {
    let Some(replication) = core.replication.as_ref().filter(|one| one.is_master()) else {
        return false;
    };
    let mut in_log = false;
    unless_nested(&PASSES, || in_log = pass_on(core, &replication.metadata));
    in_log
}

fn pass_on(core: &Core, shared: &Shared) -> bool {
    let _one = lock(&shared.passing);
    while let Some(change) = shared.changes.first() {
        if let Err(error) = append(core, &shared.topic, &change) {
            tracing::debug!(%error, "cannot append a metadata change to the log yet");
            return false;
        }
        shared.changes.done();
    }
    true
}

fn append(core: &Core, topic: &str, change: &Change) -> Result<(), AppendError> {
    // No record is longer than a message may be.
    let most = core.settings.get().max_message_size.get() as usize;
    let parts = change
        .text
        .chunks(PART_BYTES_MAX.min(most.saturating_sub(64).max(64)));
    let count = parts.len();
    for (index, part) in parts.enumerate() {
        let mut body = format!("{} {index} {count}\n", change.table).into_bytes();
        body.extend_from_slice(part);
        append_record(core, (topic, 0), &body)?;
    }
    Ok(())
}

/// Appends one record to a queue of the group's system topic, and returns the end of the log behind it.
pub(super) fn append_record(
    core: &Core,
    (topic, queue_id): (&str, u32),
    body: &[u8],
) -> Result<CommitLogOffset, AppendError> {
    let mut text = Vec::new();
    properties::push(&mut text, names::WAIT, b"false");
    let appended = core.store.append_to_reserve(&Append {
        topic,
        queue_id,
        tags_code: 0,
        flag: 0,
        sys_flag: 0,
        born_at: core.now().millis(),
        born_host: core.identity.address,
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        body,
        properties: &text,
    })?;
    Ok(appended.end)
}

/// Notes marks of pops, offsets and delays that moved among the changes, in this order.
pub(crate) fn note_progress(core: &Core) {
    let Some(replication) = &core.replication else {
        return;
    };
    let shared = &replication.metadata;
    let _noting = lock(&shared.noting);
    if let Some(epoch) = replication.with_master(|master, _| master.epoch())
        && let Some(news) = core.pops.group_marks.take_news(core, epoch)
    {
        shared.changes.push(POP_MARKS, news);
    }
    while let Some(news) = core.offsets.take_news(GROUPS_MAX) {
        shared.changes.push(OFFSETS, news.to_json());
    }
    if let Some(news) = core.delays.take_news() {
        shared.changes.push(DELAYS, news.to_json());
    }
}

/// Puts everything into the log, progress too. While the log takes nothing, progress stays in its tables,
/// where it needs no more room however often it moves.
pub(super) fn replicate_progress(core: &Core) {
    if replicate(core) {
        note_progress(core);
        replicate(core);
    }
}

/// The loop of both roles; ends when its task is cancelled.
pub(crate) async fn run(core: Arc<Core>) {
    let Some(replication) = core.replication.clone() else {
        return;
    };
    let mut tick = interval(EVERY);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        if !replication.is_somebody() {
            continue;
        }
        if !replication.is_master()
            && let Some((master, epoch)) = whom_to_ask(&replication)
            && let Err(error) = take_whole(&core, &replication, &master, epoch).await
        {
            tracing::debug!(master, %error, "cannot copy the master's metadata tables");
        }
        if replication.metadata.is_incomplete() && replication.admits_progress() {
            rebuild::complete_from_peers(&core, &replication).await;
        }
        if let Err(error) = take_ends(&core, &replication).await {
            tracing::debug!(%error, "cannot copy the end offsets of old queues from the master");
        }
        let (core, replication) = (Arc::clone(&core), Arc::clone(&replication));
        // Both wait for the disk.
        let work = tokio::task::spawn_blocking(move || {
            if replication.admits_progress() {
                replicate_progress(&core);
                if replication.admits() && replicate(&core) {
                    rebuild::snapshot_if_due(&core, &replication.metadata);
                }
            } else if !replication.is_master() {
                follow_changes(&core, &replication);
            }
        });
        if let Err(error) = work.await {
            tracing::error!(%error, "cannot update the group's metadata tables");
        }
    }
}

/// The log begins anew, and changes were missed: the master is asked for everything.
pub(super) fn forget_place(shared: &Shared) {
    *lock(&shared.taking) = Taking::default();
}

/// The master whose whole tables are wanted.
fn whom_to_ask(replication: &Replication) -> Option<(String, MasterEpoch)> {
    let master = replication.master_address()?;
    let epoch = replication.epoch();
    let java = replication.follows_java.load(Ordering::Acquire);
    let mut taking = lock(&replication.metadata.taking);
    let rest = match taking.whole_of == Some(epoch) {
        true if java => ASK_JAVA_EVERY,
        true => return None,
        false => ASK_AGAIN,
    };
    if taking.asked_at.is_some_and(|at| at.elapsed() < rest) {
        return None;
    }
    taking.asked_at = Some(Instant::now());
    Some((master, epoch))
}

async fn take_whole(
    core: &Arc<Core>,
    replication: &Arc<Replication>,
    master: &str,
    epoch: MasterEpoch,
) -> Result<(), AskError> {
    // Changes from here on may be missing in what is sent.
    let next = core.store.max_queue_offset(&replication.metadata.topic, 0);
    // First: who is elected but not master yet has not read its log to the end, and refuses this one.
    let offsets = ask(core, master, request_code::GET_ALL_CONSUMER_OFFSET).await?;
    let offsets = ConsumerOffsets::from_json(&offsets)?;
    let topics = ask(core, master, request_code::GET_ALL_TOPIC_CONFIG).await?;
    let groups = ask(core, master, request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG).await?;
    let delays = ask(core, master, request_code::GET_ALL_DELAY_OFFSET).await?;
    let delays = DelayOffsets::from_json(&delays)?;
    let modes = ask(core, master, request_code::GET_ALL_MESSAGE_REQUEST_MODE).await?;
    let modes = MessageRequestModes::from_json(&modes)?;
    let (core, replication) = (Arc::clone(core), Arc::clone(replication));
    let taken = tokio::task::spawn_blocking(move || -> Result<(), AskError> {
        let mut taking = lock(&replication.metadata.taking);
        if replication.is_master() || replication.epoch() != epoch {
            return Ok(());
        }
        // No deletion of a topic may be passed over.
        if !take_changes(&core, &replication.metadata, &mut taking, OnDamage::Wait)? {
            return Err(AskError::Behind);
        }
        core.topics.take_over(&topics)?;
        core.groups.take_over(&groups)?;
        core.offsets.take_over(offsets);
        core.delays.take_over(delays);
        core.modes.take_over(modes)?;
        taking.next = next.unwrap_or(0);
        taking.parts = Parts::default();
        taking.had_whole = true;
        replication.metadata.set_incomplete(false);
        if taking.whole_of.replace(epoch) != Some(epoch) {
            tracing::info!(%epoch, topics = core.topics.len(), groups = core.groups.len(),
                "copied the master's metadata tables");
        }
        Ok(())
    });
    taken.await.unwrap_or(Ok(()))
}

/// Asks each master once where the queues ended before this log. Not with the whole tables: those may be
/// taken before the first bytes say where the log begins.
async fn take_ends(core: &Arc<Core>, replication: &Arc<Replication>) -> Result<(), AskError> {
    let (min, epoch) = (core.store.log_bounds().min, replication.epoch());
    let java = replication.follows_java.load(Ordering::Acquire);
    let wanted = min.get() > 0 && !java && replication.hears_master();
    let Some(master) = replication.master_address().filter(|_| wanted) else {
        return Ok(());
    };
    {
        let mut taking = lock(&replication.metadata.taking);
        let rests = taking
            .ends_asked_at
            .is_some_and(|at| at.elapsed() < ASK_AGAIN);
        if rests || taking.ends_of == Some(epoch) {
            return Ok(());
        }
        taking.ends_asked_at = Some(Instant::now());
    }
    let question = Command::request(QUEUE_ENDS).with_ext(LOG_MIN_FIELD, min.get().to_string());
    let ends: Ends = serde_json::from_slice(&call(core, &master, question).await?)?;
    let (core, replication) = (Arc::clone(core), Arc::clone(replication));
    let taken = tokio::task::spawn_blocking(move || -> Result<(), AskError> {
        let shared = &replication.metadata;
        let mut taking = lock(&shared.taking);
        if replication.epoch() == epoch && core.store.log_bounds().min == min {
            shared.old_queues.take_over(&core.store, ends)?;
            taking.ends_of = Some(epoch);
        }
        Ok(())
    });
    taken.await.unwrap_or(Ok(()))
}

async fn ask(core: &Core, master: &str, code: i32) -> Result<bytes::Bytes, AskError> {
    let question = Command::request(code).with_ext(FOR_REPLICA_FIELD, "true");
    call(core, master, question).await
}

async fn call(core: &Core, master: &str, question: Command) -> Result<bytes::Bytes, AskError> {
    let code = question.code;
    let answer = core.peers.call(master, question, ASK_MAX).await?;
    if answer.code != response_code::SUCCESS {
        let answer = answer.code;
        return Err(AskError::Refused { code, answer });
    }
    Ok(answer.body)
}

/// Takes over the changes that are acknowledged.
fn follow_changes(core: &Core, replication: &Replication) {
    let mut taking = lock(&replication.metadata.taking);
    // The role may have changed while this waited.
    if !replication.is_master()
        && let Err(error) = take_changes(core, &replication.metadata, &mut taking, OnDamage::Wait)
    {
        tracing::error!(%error, "cannot apply a metadata change from the master; will retry");
    }
}

/// What to do at a damaged change that may still be repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OnDamage {
    Wait,
    /// Repairs need a master, so a member that is elected cannot wait. It merges its peers' tables later.
    Skip,
}

/// Says whether it came to the end of the changes.
fn take_changes(
    core: &Core,
    shared: &Shared,
    taking: &mut Taking,
    on_damage: OnDamage,
) -> Result<bool, PersistError> {
    let topic = shared.topic.as_str();
    loop {
        let request = ReadRequest {
            topic,
            queue_id: 0,
            offset: taking.next,
            max_messages: 64,
            max_bytes: 4 << 20,
            filter: &|_| true,
        };
        let outcome = core.read_queue(&request);
        if outcome.status == ReadStatus::Damaged {
            if on_damage == OnDamage::Wait {
                return Ok(false);
            }
            core.note_skip(&request, outcome.next);
            taking.skipped_to(core, shared, outcome.next + 1);
            continue;
        }
        for (record, index) in outcome.messages.iter().zip(&outcome.queue_offsets) {
            if *index > taking.next {
                taking.skipped_to(core, shared, *index);
            }
            match take_record(core, shared, record, taking) {
                Ok(()) => {}
                Err(TakeOverError::Persist(error)) => return Err(error),
                Err(error @ (TakeOverError::Text(_) | TakeOverError::Change(_))) => {
                    tracing::error!(
                        %error,
                        "skipping an invalid metadata change and requesting the full tables from \
                         the master"
                    );
                    taking.missed(shared);
                }
            }
            taking.next = index + 1;
        }
        let goes_on = match outcome.status {
            ReadStatus::Found => true,
            // Older ones are gone, or the log was cut.
            ReadStatus::OffsetTooSmall | ReadStatus::OffsetOverflowBadly => {
                let end = core.store.next_queue_offset(topic, 0).unwrap_or(0);
                if outcome.status == ReadStatus::OffsetTooSmall || taking.next > end {
                    // Changes may have been passed over: the master is asked for everything.
                    taking.whole_of = None;
                    core.pops.group_marks.forget();
                }
                if outcome.status == ReadStatus::OffsetTooSmall && !taking.had_whole {
                    taking.missed(shared);
                }
                let moved = outcome.next != taking.next;
                taking.next = outcome.next;
                moved
            }
            _ => {
                outcome.next > taking.next && {
                    taking.skipped_to(core, shared, outcome.next);
                    true
                }
            }
        };
        if !goes_on {
            return Ok(true);
        }
    }
}

fn take_record(
    core: &Core,
    shared: &Shared,
    record: &[u8],
    taking: &mut Taking,
) -> Result<(), TakeOverError> {
    let Ok((record, _)) = Record::decode(record) else {
        tracing::error!("skipping a metadata record that cannot be decoded");
        return Ok(());
    };
    let Some((table, index, count, text)) = head_of(record.body) else {
        tracing::error!(
            offset = record.queue_offset,
            "skipping a metadata record with a malformed header"
        );
        return Ok(());
    };
    // A log that begins with its group's first change holds them all.
    if record.physical_offset == 0 {
        shared.set_incomplete(false);
    }
    match (table, taking.parts.add((index, count), text)) {
        (_, None) => {}
        (SNAPSHOT_BEGIN, _) => taking.in_snapshot = true,
        (SNAPSHOT_END, _) => {
            if std::mem::take(&mut taking.in_snapshot) {
                shared.set_incomplete(false);
            }
        }
        (_, Some(whole)) => take(core, (table, record.physical_offset), &whole)?,
    }
    Ok(())
}

/// Table, part, parts and text of a record's body.
fn head_of(body: &[u8]) -> Option<(&str, usize, usize, &[u8])> {
    let end = body.iter().position(|byte| *byte == b'\n')?;
    let head = std::str::from_utf8(body.get(..end)?).ok()?;
    let mut words = head.split(' ');
    let (table, index, count) = (words.next()?, words.next()?, words.next()?);
    Some((
        table,
        index.parse().ok()?,
        count.parse().ok()?,
        body.get(end + 1..)?,
    ))
}

fn take(core: &Core, (table, at): (&str, i64), text: &[u8]) -> Result<(), TakeOverError> {
    match table {
        OFFSETS => core.offsets.follow(ConsumerOffsets::from_json(text)?),
        DELAYS => core.delays.take_over(DelayOffsets::from_json(text)?),
        TOPICS_SNAPSHOT => core.topics.follow_whole(text)?,
        GROUPS_SNAPSHOT => core.groups.follow_whole(text)?,
        POP_MARKS => {
            let at = CommitLogOffset::new(at.unsigned_abs());
            core.pops.group_marks.follow(text, at)?;
        }
        REQUEST_MODES_FILE => core
            .modes
            .take_over(MessageRequestModes::from_json(text)?)?,
        _ if table == ConfigTable::<TopicConfig>::FILE => {
            for topic in core.topics.follow(text)? {
                delete_queues(core, &topic, at);
            }
        }
        _ if table == ConfigTable::<SubscriptionGroupConfig>::FILE => {
            core.groups.follow(text)?;
        }
        other => tracing::warn!(
            table = other,
            "skipping a metadata change for an unknown table"
        ),
    }
    Ok(())
}

/// The master deleted a topic with a change at `at` of the log. Whole tables do not say so: they may
/// have another topic of the same name.
fn delete_queues(core: &Core, topic: &str, at: i64) {
    let at = CommitLogOffset::new(at.unsigned_abs());
    if let Some(replication) = &core.replication
        && let Err(error) = replication
            .metadata
            .old_queues
            .keep(|old, _, _| old != topic)
    {
        tracing::warn!(
            topic, %error,
            "cannot remove the saved end offsets of a deleted topic's queues"
        );
    }
    match core.store.delete_topic_below(topic, at) {
        Ok(true) => core.stats.forget(topic),
        Ok(false) => {}
        Err(error) => tracing::warn!(topic, %error, "cannot remove the queues of a deleted topic"),
    }
}

/// On becoming master: everything that the log holds counts, and what follows is of the new epoch. On
/// the replication thread, with nobody served and no bound on reads.
pub(super) fn lead(
    core: &Core,
    replication: &Replication,
    epoch: MasterEpoch,
) -> Result<(), PersistError> {
    let mut taking = lock(&replication.metadata.taking);
    let shared = &replication.metadata;
    take_changes(core, shared, &mut taking, OnDamage::Skip)?;
    // The first master of a group has nothing to lack.
    if core.store.max_offset().get() == 0 {
        shared.set_incomplete(false);
    } else if shared.is_incomplete() {
        tracing::error!(
            "this master's metadata tables are incomplete; until the other members supply the \
             missing changes, it creates no topics or groups automatically and starts no new \
             consumers"
        );
    }
    *lock(&shared.snapshot) = None;
    taking.parts = Parts::default();
    taking.whole_of = None;
    drop(taking);
    replication.metadata.changes.clear();
    let now = core.now();
    core.topics.begin_state(i64::from(epoch.get()), now)?;
    core.groups.begin_state(i64::from(epoch.get()), now)?;
    let settings = core.settings.get();
    add_system_topics(&core.topics, &settings, now)?;
    align_template(&core.topics, &settings, now)?;
    crate::stranded::warn(core);
    begin_old_queues(core, &replication.metadata.old_queues);
    core.take_progress_back();
    Ok(())
}

/// Queues whose last message was deleted before this broker began to copy the log have nothing here.
/// Each goes on where a master said that it ended. A Java master does not say, so also not before the
/// group that has read most of it: new messages must not lie before anybody.
fn begin_old_queues(core: &Core, old: &OldQueues) {
    let store = &core.store;
    let known = |topic: &str, queue: i32| {
        let queue = u32::try_from(queue).ok();
        queue.is_none_or(|queue| store.next_queue_offset(topic, queue) > Some(0))
            || !core.topics.contains(topic)
    };
    let begin = |topic: &str, queue: u32, place: i64| {
        if let Err(error) = store.begin_queue(topic, queue, place) {
            tracing::warn!(
                topic, queue, place, %error,
                "cannot start a queue at the master's offset"
            );
        }
    };
    for (topic, queue, place) in core.offsets.furthest(known) {
        // Known to be a number of a queue.
        begin(&topic, queue.unsigned_abs(), place);
    }
    for (level, place) in core.delays.snapshot().offset_table {
        if let Some(queue) = queue_of(level) {
            begin(system::SCHEDULE_TOPIC, queue, place);
        }
    }
    // Of two beginnings the greater one counts.
    for (topic, queues) in old.all() {
        for (queue, end) in queues {
            begin(&topic, queue, end);
        }
    }
}

/// Up to where the tables have the changes of the log; taken before they are written.
pub(crate) fn mark(core: &Core) -> Option<i64> {
    let replication = core.replication.as_ref()?;
    let shared = &replication.metadata;
    let mut taking = lock(&shared.taking);
    if replication.is_master() {
        // In its next role it need not take over what it changed itself.
        taking.next = core.store.max_queue_offset(&shared.topic, 0)?;
    }
    Some(taking.next)
}

/// The tables are written: changes before `mark` are not needed at the next start.
pub(crate) fn store_mark(core: &Core, mark: i64) -> Result<(), PersistError> {
    let Some(replication) = &core.replication else {
        return Ok(());
    };
    let shared = &replication.metadata;
    let stamps = Stamps::of(core, mark, shared.is_incomplete());
    let mut marked = lock(&shared.marked);
    if *marked == Some(stamps) {
        keep_log(core, shared, mark);
        return Ok(());
    }
    if replication.is_master() {
        // It began every old queue: one that is shorter now was deleted with its topic.
        let next = |topic: &str, queue| core.store.next_queue_offset(topic, queue);
        shared
            .old_queues
            .keep(|topic, queue, end| next(topic, queue) >= Some(end))?;
    }
    stamps.store(&shared.folder)?;
    write_json(&shared.folder.join(MARK_FILE), mark.to_string().as_bytes())?;
    *marked = Some(stamps);
    keep_log(core, shared, mark);
    Ok(())
}

/// Keeps log files from expiring that hold changes from `mark` on: the tables on the disk lack those.
fn keep_log(core: &Core, shared: &Shared, mark: i64) {
    // Taken first: a change that is appended meanwhile lies behind it.
    let end = core.store.max_offset();
    let first = core.store.min_queue_offset(&shared.topic, 0).unwrap_or(0);
    if let Ok(at) = core.store.log_offset_of(&shared.topic, 0, mark.max(first)) {
        core.store.keep_log_from(Some(at.unwrap_or(end)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_whole_with_its_last_part_again_and_again_but_never_without_its_first() {
        let mut parts = Parts::default();
        assert_eq!(parts.add((1, 3), b"y"), None);
        assert_eq!(parts.add((2, 3), b"z"), None);
        assert_eq!(parts.add((0, 2), b"a"), None);
        for _ in 0..2 {
            assert_eq!(parts.add((1, 2), b"b").unwrap(), b"ab");
        }
        assert_eq!(parts.add((0, 1), b"c").unwrap(), b"c");
    }

    #[test]
    fn a_record_names_its_table_and_its_place_among_the_parts() {
        let head = head_of(b"topics.json 1 3\n{\n}").unwrap();
        assert_eq!(head, ("topics.json", 1, 3, &b"{\n}"[..]));
        for torn in [&b""[..], b"\n", b"t 1\n", b"t 1 x\n", b"t 1 2"] {
            assert!(head_of(torn).is_none());
        }
    }
}
