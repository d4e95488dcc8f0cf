//! Carries deletions of topics and consumer groups to a broker group that was away.
//!
//! A master records each deletion that a tool marks as meant for the whole cluster, and keeps its records at the
//! NameServers. A broker reads them there before it serves, so it need not wait for another group.
//!
//! **Invariant:** a group acts on a record once, and only if its folder was in the cluster at the time and nobody has
//! used the name here since. The absence of a name elsewhere deletes nothing.

use std::{
    collections::BTreeSet,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use rmq_locks::{Mutex, rank};
use rmq_protocol::{body::HoldingKind, header::DELETED_EVERYWHERE_AT, message::properties};
use rmq_requests::peer::GET_DELETION_TABLE;
use rmq_store::Boundary;
use rmq_types::Timestamp;
use rmq_types::system::{SCHEDULE_TOPIC, TIMER_TOPIC, TRANS_HALF_TOPIC};
use serde::{Deserialize, Serialize};
use tokio::{sync::Notify, time::timeout};

use super::{
    on_worker,
    record::{Record, Records, Subject, merged, namespace},
    servers::Server,
};
use crate::{
    files::{LoadError, PersistError, read_json, write_json},
    metadata::{ConfigTable, Row},
    shared::{
        Answer, Call, Failure, OptionalTable, Promotion, Shared, Subsystem, Tally, change_log,
        elsewhere::volume_reaches_back_to, success,
    },
};

const PAUSE: Duration = Duration::from_secs(10);
/// While a master waits for its right to write, or for its first NameServer.
const SOON: Duration = Duration::from_millis(100);
/// A serial that is further ahead would hide the later deletions of its name for too long.
const AHEAD_MILLIS_MAX: i64 = 86_400_000;
/// The time of a folder that has not joined.
const NEVER: i64 = i64::MAX;

/// Deletes on this master. Waits for the disk and the replicas.
pub(crate) type Delete = fn(&Arc<Shared>, Subject<'_>) -> Result<(), Failure>;

/// When a folder first served in a cluster. It is not replicated, so a restored folder begins again.
#[derive(Serialize, Deserialize)]
struct Joined {
    cluster: String,
    at: i64,
}

#[derive(Default)]
struct Heard {
    /// `None` until a NameServer has responded.
    records: Option<Records>,
    /// The keys of those that this group has yet to carry out.
    due: BTreeSet<String>,
}

/// The feature's state.
pub(crate) struct Deletions {
    shared: Arc<Shared>,
    /// The records that this group has dealt with.
    table: ConfigTable<Row<Record>>,
    delete: Delete,
    joined_file: PathBuf,
    joined_at: Mutex<i64>,
    /// The times of the deletions that a restore of this folder should have had.
    restored: Range<i64>,
    heard: Mutex<Heard, rank::File>,
    /// Held from a deletion until it is recorded.
    deleting: Mutex<(), rank::Operation>,
    woken: Notify,
}

impl Deletions {
    pub(crate) fn open(
        shared: Arc<Shared>,
        folder: &Path,
        delete: Delete,
    ) -> Result<Self, LoadError> {
        let (table, joined_file) = (ConfigTable::open(folder)?, folder.join("joined.json"));
        shared.attach_table(&table);
        // Without the file, earlier deletions are ignored, which loses nothing.
        let joined = read_json(&joined_file, |text| serde_json::from_slice::<Joined>(text));
        let joined = joined.ok().flatten().filter(|it| {
            it.cluster == shared.identity.cluster.as_str() && !shared.role.is_migrating()
        });
        Ok(Self {
            restored: crate::restore::missed_times(&shared.settings.get()),
            shared,
            table,
            delete,
            joined_file,
            joined_at: Mutex::new(joined.map_or(NEVER, |it| it.at)),
            heard: Mutex::default(),
            deleting: Mutex::default(),
            woken: Notify::new(),
        })
    }

    /// Serves a request to delete `subject`, and records it if it is meant for the whole cluster. Not on an io thread.
    pub(crate) fn serve(
        &self,
        call: &Call<'_>,
        subject: Subject<'_>,
        delete: impl FnOnce() -> Answer,
    ) -> Answer {
        let Some(serial) = call.header.ext.get(DELETED_EVERYWHERE_AT) else {
            return delete();
        };
        let (shared, at) = (&self.shared, self.shared.now().millis());
        let serial = serial
            .parse()
            .ok()
            .filter(|it: &i64| *it <= at + AHEAD_MILLIS_MAX);
        let serial = serial.ok_or_else(|| {
            Failure::parameter(format!(
                "{DELETED_EVERYWHERE_AT} must be a time at most a day ahead of the broker's; check the clocks"
            ))
        })?;
        let deleting = self.deleting.lock();
        let response = delete()?;
        let key = subject.key();
        let rows = merged(
            self.table.rows(),
            &[(key.clone(), Record { serial, at })].into(),
        );
        let value = rows.get(&key).map(|record| record.write(shared, &key));
        super::store(shared, &self.table, rows)?;
        self.judge();
        drop(deleting);
        // At once, because this group may stop before the other one returns. A later round repairs a failure.
        let (servers, namespace) = (Server::all(shared), namespace(&shared.identity));
        let puts = servers
            .iter()
            .map(|it| it.set(&namespace, &key, value.clone()));
        shared.process.block_on(join_all(puts));
        Ok(response)
    }

    /// Must end before the broker serves or runs its timers. Afterwards, what is due is deleted or withheld.
    pub(crate) async fn before_serving(self: &Arc<Self>) {
        if *self.joined_at.lock() != NEVER || !self.restored.is_empty() {
            self.hear().await;
        }
        on_worker(self, "catch up with deletions", Self::settle).await;
    }

    /// The feature's task.
    pub(crate) async fn run(self: Arc<Self>) {
        let (shared, mut retry) = (&self.shared, SOON);
        while !shared.role.is_stopping() {
            let listed = self.hear().await;
            let led = shared.role.leads();
            on_worker(&self, "catch up with deletions", Self::settle).await;
            if shared.role.follower().is_none() {
                join_all(listed.iter().map(|(server, has)| self.publish(server, has))).await;
            }
            let is_early = {
                let heard = crate::sync::may_block(|| self.heard.lock());
                heard.records.is_none() || (!heard.due.is_empty() && !led)
            };
            let pause = if is_early { retry } else { PAUSE };
            let is_woken = timeout(pause, self.woken.notified()).await.is_ok();
            retry = if is_woken {
                SOON
            } else {
                PAUSE.min(retry + retry / 4)
            };
        }
    }

    /// Reads the records of each NameServer that responds.
    async fn hear(&self) -> Vec<(Server<'_>, Records)> {
        let shared = &*self.shared;
        let (servers, namespace) = (Server::all(shared), namespace(&shared.identity));
        let responses = join_all(servers.iter().map(|it| it.list(&namespace))).await;
        let read =
            |(key, value): (String, String)| Record::read(shared, &key, &value).map(|it| (key, it));
        let listed: Vec<(_, Records)> = (servers.into_iter().zip(responses))
            .filter_map(|(server, entries)| {
                Some((server, entries?.into_iter().filter_map(read).collect()))
            })
            .collect();
        let mut heard = crate::sync::may_block(|| self.heard.lock());
        for (_, records) in &listed {
            heard.records = Some(merged(heard.records.take().unwrap_or_default(), records));
        }
        listed
    }

    /// Gives a NameServer the records that it lacks, and removes those beyond the limit.
    async fn publish(&self, server: &Server<'_>, has: &Records) -> Option<()> {
        let (all, namespace) = (
            merged(self.table.rows(), has),
            namespace(&self.shared.identity),
        );
        for key in has.keys() {
            if !all.contains_key(key) {
                server.set(&namespace, key, None).await?;
            }
        }
        for (key, record) in &all {
            if record.is_news_to(has, key) {
                server
                    .set(&namespace, key, Some(record.write(&self.shared, key)))
                    .await?;
            }
        }
        Some(())
    }

    /// On a master, carries out what is due and records all that was heard.
    fn settle(&self) -> Result<(), Failure> {
        let (shared, _deleting) = (&self.shared, self.deleting.lock());
        self.join()?;
        let (news, due) = self.judge();
        if news.is_empty() || !shared.role.is_in_office() {
            return Ok(());
        }
        let outcome = self.carry_out(&news, &due);
        self.judge();
        // Also after a failure, which must not keep the group's other topics out of the routes.
        shared.peers.registrar.hold(false);
        outcome
    }

    fn carry_out(&self, news: &Records, due: &BTreeSet<String>) -> Result<(), Failure> {
        self.shared.role.check_tables_complete()?;
        for (key, subject) in news.keys().filter_map(|key| Some((key, Subject::of(key)?))) {
            if due.contains(key) {
                tracing::info!(
                    ?subject,
                    "repeating a deletion that this broker group missed"
                );
                (self.delete)(&self.shared, subject)?;
            } else if self.holds(subject) {
                tracing::warn!(
                    ?subject,
                    "keeping what the cluster deleted, because it was restored or used here since; delete it again if it is not needed"
                );
            }
        }
        change_log::note_progress(&self.shared);
        super::store(&self.shared, &self.table, merged(self.table.rows(), news))
    }

    /// A Java master deletes without a record, so another group's record would delete the name's next use here.
    /// A folder therefore joins again when the last such member is gone.
    fn join(&self) -> Result<(), PersistError> {
        let (shared, has_joined) = (&self.shared, *self.joined_at.lock() != NEVER);
        let at = match (has_joined, shared.role.has_java_member()) {
            (true, true) => NEVER,
            (false, false) if !shared.role.is_migrating() && !Server::all(shared).is_empty() => {
                shared.now().millis()
            }
            _ => return Ok(()),
        };
        let cluster = shared.identity.cluster.to_string();
        let text = serde_json::json!(Joined { cluster, at }).to_string();
        write_json(&self.joined_file, text.as_bytes())?;
        *self.joined_at.lock() = at;
        self.heard.lock().due.clear();
        Ok(())
    }

    /// The records that the table lacks, and which of them are due. Withholds those topics from clients.
    fn judge(&self) -> (Records, BTreeSet<String>) {
        let mut heard = self.heard.lock();
        let known = self.table.rows();
        let mut news = merged(known.clone(), heard.records.as_ref().unwrap_or(&known));
        news.retain(|key, record| record.is_news_to(&known, key));
        // What was due stays so: only the deleted topic's own timers and retries can have added to it.
        let due = news
            .iter()
            .filter(|(key, record)| heard.due.contains(*key) || self.is_due(key, record.at));
        let due: BTreeSet<_> = due.map(|(key, _)| key.clone()).collect();
        let topics = due.iter().filter_map(|key| topic_of(key));
        self.shared
            .tables
            .withhold(topics.map(str::to_owned).collect());
        if due.is_empty() {
            self.shared.peers.registrar.hold(false);
        }
        heard.due.clone_from(&due);
        (news, due)
    }

    fn is_due(&self, key: &str, deleted_at: i64) -> bool {
        (*self.joined_at.lock() <= deleted_at || self.restored.contains(&deleted_at))
            && Subject::of(key).is_some_and(|it| self.holds(it) && !self.is_used(it, deleted_at))
    }

    fn holds(&self, subject: Subject<'_>) -> bool {
        let tables = &self.shared.tables;
        match subject {
            Subject::Topic(name) => tables.topics().contains(name),
            Subject::Group(name) => tables.groups().contains(name),
            Subject::GroupWithOffsets(name) => {
                tables.groups().contains(name) || !tables.offsets().topics_of(name).is_empty()
            }
        }
    }

    /// Whether retained messages that have left the volume may have been stored after `since`.
    fn may_have_archived(&self, topic: &str, since: i64) -> bool {
        let shared = &self.shared;
        let config = shared.tables.topics().get(topic);
        let count = config.map_or(0, |it| it.read_queue_nums.unsigned_abs());
        let mut queues = (0..count).chain(shared.store.queues(topic));
        shared.retention(topic).is_some()
            && queues.any(|id| shared.volume_bounds(topic, id).min > 0)
            && !volume_reaches_back_to(&shared.store, since)
    }

    /// The queues whose last message was stored after `since`, or cannot be read and so may have been.
    fn queues_used(&self, topic: &str, since: i64) -> Vec<(u32, Range<i64>)> {
        let (store, since) = (&self.shared.store, Timestamp::from_millis(since));
        let used = store.queues(topic).into_iter().filter_map(|id| {
            let end = store.next_queue_offset(topic, id)?;
            let last = store.store_time_of(topic, id, end - 1);
            let is_used = store.min_queue_offset(topic, id).unwrap_or(0) < end
                && last.is_none_or(|at| at > since);
            let first = || store.offset_by_time(topic, id, since, Boundary::Lower);
            is_used.then(|| (id, first().unwrap_or(0)..end))
        });
        used.collect()
    }

    /// Whether a message for `topic` was held back after `since`. A replica has no index of those, so they are read.
    fn has_waiting(&self, topic: &str, since: i64) -> bool {
        let (mut tally, kind) = (Tally::new(Some(topic), 0..0), HoldingKind::Other);
        for system in [SCHEDULE_TOPIC, TIMER_TOPIC, TRANS_HALF_TOPIC] {
            for (id, offsets) in self.queues_used(system, since) {
                tally.read(&self.shared, kind, (system, id, offsets), |tally, it| {
                    let real = properties::get_str(it.properties, properties::names::REAL_TOPIC);
                    let is_later = it.stored_at > since;
                    tally.add(kind, real.unwrap_or(""), None, is_later.into());
                });
            }
        }
        !tally.finish().items.is_empty()
    }

    fn is_used(&self, subject: Subject<'_>, since: i64) -> bool {
        match subject {
            Subject::Topic(name) if self.may_have_archived(name, since) => true,
            Subject::Topic(name) if !self.queues_used(name, since).is_empty() => true,
            Subject::Topic(name) => self.has_waiting(name, since),
            Subject::Group(name) | Subject::GroupWithOffsets(name) => {
                !self.shared.sessions.consumers().client_ids(name).is_empty()
            }
        }
    }
}

fn topic_of(key: &str) -> Option<&str> {
    match Subject::of(key)? {
        Subject::Topic(name) => Some(name),
        Subject::Group(_) | Subject::GroupWithOffsets(_) => None,
    }
}

/// [`GET_DELETION_TABLE`].
#[expect(clippy::unnecessary_wraps, reason = "the signature of a handler")]
pub(crate) fn table(deletions: &Arc<Deletions>, _call: &Call<'_>) -> Answer {
    Ok(success().with_body(deletions.table.whole()))
}

impl Subsystem for Deletions {
    fn promote(&self, _promotion: &Promotion) -> Result<(), LoadError> {
        // The last master may have taken messages that this member did not have when it judged.
        self.heard.lock().due.retain(|key| topic_of(key).is_none());
        let (_, due) = self.judge();
        // A tool that saw a deleted name in the routes would not create it again.
        self.shared
            .peers
            .registrar
            .hold(!due.is_empty() && !self.shared.role.is_sealed());
        self.woken.notify_one();
        Ok(())
    }

    fn members_changed(&self) {
        self.woken.notify_one();
    }

    fn demote(&self) {
        self.shared.peers.registrar.hold(false);
    }

    fn checkpoint(&self) -> Result<(), PersistError> {
        self.table.compact()
    }
}

impl OptionalTable for Deletions {
    type Row = Row<Record>;
    const REQUEST_CODE: i32 = GET_DELETION_TABLE;
    const STAMP: &'static str = "deletions";

    fn table(&self) -> &ConfigTable<Self::Row> {
        &self.table
    }

    fn refresh_after(&self, _change: Option<&[u8]>) {
        let has_due = !self.heard.lock().due.is_empty();
        if has_due {
            self.judge();
        }
    }
}
