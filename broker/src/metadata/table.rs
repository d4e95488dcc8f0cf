//! A table of named settings (topics, or groups) with its version, kept on disk.
//!
//! **Invariant:** in a group only the master steps the version. A replica tells by it which of the master's
//! changes it has: after a step of its own it would take the next one for known, and never have it.

mod file;
mod quotas;
mod rows;
mod users;

use std::{
    collections::BTreeMap,
    io,
    marker::PhantomData,
    ops::Bound,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use rmq_locks::{Mutex, RwLock, rank};
use rmq_protocol::{
    body::{
        DataVersion, SubscriptionGroupConfig, SubscriptionGroupWrapper, TopicConfig,
        TopicConfigFile,
    },
    json::JsonError,
};
use rmq_types::{Timestamp, limits};
use rustc_hash::FxHashMap;
use serde::{Serialize, de::DeserializeOwned};

use super::{
    changes::Changes,
    forbidden::Bits,
    health::WriteHealth,
    journal::{Entry, Journal},
};
use crate::files::{self, LoadError, PersistError};

pub(crate) use quotas::StoredQuota;
pub(crate) use rows::{Row, RowValue};

/// How a whole table begins, and a single change does not.
const FILE_START: &[u8] = br#"{"dataVersion""#;

/// What a table holds and how its file looks.
pub(crate) trait Kind: 'static {
    /// The settings of one name.
    type Value: Clone + PartialEq + Serialize + DeserializeOwned + Send + Sync;
    /// What the file holds beside them.
    type Extra: Clone + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync;
    /// File name under `config/`.
    const FILE: &'static str;
    /// Most bytes of all settings as JSON; without a bound they are not counted.
    const BYTES_MAX: Option<usize> = None;
    /// The name that settings carry.
    fn name(value: &Self::Value) -> &str;
    /// Reads the file.
    fn parse(text: &[u8]) -> Result<Content<Self>, JsonError>;
    /// Writes the file.
    fn render(version: DataVersion, values: &[Arc<Self::Value>], extra: &Self::Extra) -> Vec<u8>;
}

/// What a file holds.
pub(crate) struct Content<K: Kind + ?Sized> {
    version: DataVersion,
    values: Vec<K::Value>,
    extra: K::Extra,
}

impl<K: Kind> Default for Content<K> {
    fn default() -> Self {
        Self {
            version: DataVersion::default(),
            values: Vec::new(),
            extra: K::Extra::default(),
        }
    }
}

impl<K: Kind> Content<K> {
    fn into_state(self) -> State<K::Value, K::Extra> {
        let named = |value| (K::name(&value).into(), Arc::new(value));
        let bytes = self.values.iter().map(bytes_of::<K>).sum();
        let sorted: BTreeMap<Box<str>, _> = self.values.into_iter().map(named).collect();
        State {
            bytes,
            map: sorted.clone().into_iter().collect(),
            sorted,
            version: self.version,
            extra: self.extra,
            copy: false,
        }
    }
}

impl Kind for TopicConfig {
    type Value = Self;
    type Extra = ();
    const FILE: &'static str = "topics.json";
    /// Only a registration in one frame tells NameServers which topics are gone.
    const BYTES_MAX: Option<usize> = Some(limits::FRAME_BYTES_MAX - 1024 * 1024);
    fn name(value: &Self) -> &str {
        &value.topic_name
    }
    fn parse(text: &[u8]) -> Result<Content<Self>, JsonError> {
        let file = TopicConfigFile::from_json(text)?;
        Ok(Content {
            version: file.data_version,
            values: file.topic_config_table.into_values().collect(),
            extra: (),
        })
    }
    fn render(data_version: DataVersion, values: &[Arc<Self>], (): &()) -> Vec<u8> {
        let table = values
            .iter()
            .map(|v| (v.topic_name.clone(), Self::clone(v)))
            .collect();
        TopicConfigFile {
            data_version,
            topic_config_table: table,
        }
        .to_json_pretty()
    }
}

impl Kind for SubscriptionGroupConfig {
    type Value = Self;
    /// Topics forbidden to groups; see [`super::forbidden`].
    type Extra = Bits;
    const FILE: &'static str = "subscriptionGroup.json";
    fn name(value: &Self) -> &str {
        &value.group_name
    }
    fn parse(text: &[u8]) -> Result<Content<Self>, JsonError> {
        let file = SubscriptionGroupWrapper::from_json(text)?;
        Ok(Content {
            version: file.data_version,
            values: file.subscription_group_table.into_values().collect(),
            extra: file.forbidden_table,
        })
    }
    fn render(data_version: DataVersion, values: &[Arc<Self>], forbidden: &Bits) -> Vec<u8> {
        let table = values
            .iter()
            .map(|v| (v.group_name.clone(), Self::clone(v)))
            .collect();
        SubscriptionGroupWrapper {
            data_version,
            forbidden_table: forbidden.clone(),
            subscription_group_table: table,
        }
        .to_json_pretty()
    }
}

#[derive(Debug, PartialEq)]
struct State<V, X> {
    map: FxHashMap<Box<str>, Arc<V>>,
    /// The same entries, for listings. Sends and pulls use `map`, which is faster.
    sorted: BTreeMap<Box<str>, Arc<V>>,
    version: DataVersion,
    extra: X,
    /// Of `map` as JSON, if there is a bound.
    bytes: usize,
    /// It is a master's, or may be: this broker changes nothing in it.
    copy: bool,
}

/// What a change of a table did.
#[derive(Clone, Debug)]
pub(crate) struct Changed {
    /// Names whose settings are other than before.
    pub names: Vec<String>,
    /// Version of the table with the change.
    pub version: DataVersion,
}

/// The table. Readers never wait for a disk; writers are one at a time.
#[derive(Debug)]
pub(crate) struct ConfigTable<K: Kind> {
    path: PathBuf,
    state: RwLock<State<K::Value, K::Extra>, rank::Inner>,
    journal: Mutex<Journal, rank::File>,
    file: Mutex<file::FileWrites, rank::Snapshot>,
    /// Where changes are noted for replicas.
    changes: OnceLock<Arc<Changes>>,
    /// Where failed writes are reported.
    health: OnceLock<Arc<WriteHealth>>,
    /// The last version before changes that neither the file nor its journal had at the start.
    gap: Option<DataVersion>,
    kind: PhantomData<fn() -> K>,
}

/// Why another broker's table was not taken over.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TakeOverError {
    /// It is no such table.
    #[error("cannot parse the table sent by the master: {0}")]
    Text(#[from] JsonError),
    /// It is no such change.
    #[error("cannot parse a metadata change from the master: {0}")]
    Change(#[from] serde_json::Error),
    /// It could not be written.
    #[error(transparent)]
    Persist(#[from] PersistError),
}

impl<K: Kind> ConfigTable<K> {
    /// Its file under `config/`, by which replicas know the table.
    pub(crate) const FILE: &'static str = K::FILE;

    /// Reads the table from `folder` and applies its journal.
    pub(crate) fn open(folder: &Path) -> Result<Self, LoadError> {
        let path = folder.join(K::FILE);
        let content: Content<K> = files::read_json(&path, K::parse)?.unwrap_or_default();
        let (journal, entries) = Journal::open::<K::Value, K::Extra>(&path)?;
        let mut state = content.into_state();
        let mut gap = None;
        for entry in entries {
            if entry.version.compare(&state.version).is_gt() {
                if entry.version.counter > state.version.counter.saturating_add(1) {
                    gap.get_or_insert(state.version);
                }
                apply::<K>(&mut state, entry);
            }
        }
        Ok(Self {
            path,
            state: RwLock::new(state),
            journal: Mutex::new(journal),
            file: Mutex::default(),
            changes: OnceLock::new(),
            health: OnceLock::new(),
            gap,
            kind: PhantomData,
        })
    }

    /// Reports failed writes to `health` from now on.
    pub(crate) fn report_to(&self, health: &Arc<WriteHealth>) {
        let _ = self.health.set(Arc::clone(health));
    }

    fn failed(&self, error: &PersistError) {
        if let Some(health) = self.health.get() {
            health.note(error);
        }
    }

    /// The time up to which the table had every change when it was opened. Ask before any new change.
    pub(crate) fn known_until(&self) -> Timestamp {
        Timestamp::from_millis(self.gap.unwrap_or_else(|| self.version()).timestamp)
    }

    /// If the file was older than its journal assumes, goes back to the file's version, so that the
    /// changes since are taken from the log again. Says whether it did.
    pub(crate) fn rewind(&self) -> bool {
        let rewound = self.gap.map(|version| self.state.write().version = version);
        rewound.is_some()
    }

    /// Queues the whole table as a change called `name`.
    pub(crate) fn queue_whole(&self, name: &'static str, out: &Changes) {
        let _in_order = self.journal.lock();
        out.push(name, self.whole());
    }

    /// The text of the file.
    pub(crate) fn whole(&self) -> Vec<u8> {
        let (version, values) = self.snapshot();
        // Not under the lock, where a waiting change would make every send wait too.
        K::render(version, &values, &self.with_extra(Clone::clone))
    }

    /// Takes over what [`Self::queue_whole`] queued, unless this table is newer; waits for the disk.
    pub(crate) fn follow_whole(&self, text: &[u8]) -> Result<(), TakeOverError> {
        let content = K::parse(text)?;
        if content.version.compare(&self.version()).is_ge() {
            self.replace(content)?;
        }
        Ok(())
    }

    /// Adds the entries of another member's table that this one lacks; with `prefer_theirs` also those that
    /// differ. Waits for the disk.
    pub(crate) fn merge(
        &self,
        text: &[u8],
        prefer_theirs: bool,
        now: Timestamp,
    ) -> Result<(), TakeOverError> {
        let Content {
            mut values, extra, ..
        } = K::parse(text)?;
        values.retain(|value| prefer_theirs || !self.contains(K::name(value)));
        self.put_own(values, now)?;
        if prefer_theirs {
            self.change_extra(|own| *own = extra, now)?;
        }
        Ok(())
    }

    /// Makes it the table of a group: a copy until [`Self::begin_state`], after which every change is noted
    /// for replicas.
    pub(crate) fn note_changes(&self, changes: &Arc<Changes>) {
        self.note_own_changes(changes);
        self.state.write().copy = true;
    }

    /// Notes every change of a single broker's table from now on.
    pub(crate) fn note_own_changes(&self, changes: &Arc<Changes>) {
        let _ = self.changes.set(Arc::clone(changes));
    }

    /// Makes [`Self::follow_whole`] take the next table, whatever its version.
    pub(crate) fn forget_version(&self) {
        let _in_order = self.journal.lock();
        self.state.write().version = DataVersion::default();
    }

    /// Writes a change down, notes it and lets it count.
    fn commit(
        &self,
        journal: &mut Journal,
        entry: Entry<K::Value, K::Extra>,
    ) -> Result<(), PersistError> {
        // Of a request that was let in while this broker was master.
        if self.state.read().copy {
            return Err(self.refusal("this broker is no longer master; try again"));
        }
        journal
            .append(&entry)
            .inspect_err(|error| self.failed(error))?;
        if let Some(changes) = self.changes.get() {
            // What was just written as JSON can be written again.
            changes.push(K::FILE, serde_json::to_vec(&entry).unwrap_or_default());
        }
        apply::<K>(&mut self.state.write(), entry);
        Ok(())
    }

    /// Takes a change over that a master noted; waits for the disk. Gives the names that went with it,
    /// also if it is known already and changes nothing.
    pub(crate) fn follow(&self, text: &[u8]) -> Result<Vec<String>, TakeOverError> {
        let entry: Entry<K::Value, K::Extra> = serde_json::from_slice(text)?;
        let mut journal = self.journal.lock();
        if entry.version.compare(&self.version()).is_le() {
            return Ok(entry.remove);
        }
        journal
            .append(&entry)
            .inspect_err(|error| self.failed(error))?;
        let gone = entry.remove.clone();
        let mut state = self.state.write();
        state.copy = true;
        apply::<K>(&mut state, entry);
        Ok(gone)
    }

    /// Takes a master's whole table in place of this one, unless it is the same; waits for the disk.
    ///
    /// The same version is not enough: who followed the last change has it, whatever it missed before.
    pub(crate) fn take_over(&self, text: &[u8]) -> Result<bool, TakeOverError> {
        Ok(self.replace(K::parse(text)?)?)
    }

    fn replace(&self, content: Content<K>) -> Result<bool, PersistError> {
        let whole = State {
            copy: true,
            ..content.into_state()
        };
        let _no_other_write = self.file.lock();
        let mut journal = self.journal.lock();
        if *self.state.read() == whole {
            return Ok(false);
        }
        let values: Vec<_> = whole.sorted.values().cloned().collect();
        let rendered = K::render(whole.version, &values, &whole.extra);
        self.write_whole(&mut journal, &rendered)?;
        *self.state.write() = whole;
        Ok(true)
    }

    /// Steps the version into the state of a new master, above all versions of earlier ones.
    pub(crate) fn begin_state(&self, state: i64, now: Timestamp) -> Result<(), PersistError> {
        let mut journal = self.journal.lock();
        self.state.write().copy = false;
        let version = self.version().next(state, now.millis());
        self.commit(&mut journal, Entry::empty(version))
    }

    /// Applies a record of the log, which holds one change or a snapshot.
    pub(crate) fn follow_record(&self, text: &[u8]) -> Result<(), TakeOverError> {
        if text.starts_with(FILE_START) {
            return self.follow_whole(text);
        }
        self.follow(text).map(drop)
    }

    /// Prepares a master's first change. It is put off until then, so that a table that is not used logs nothing.
    pub(crate) fn lead(&self, epoch: i64, now: Timestamp) -> Result<(), PersistError> {
        let is_copy = self.state.read().copy;
        if is_copy || self.version().state_version != epoch {
            self.begin_state(epoch, now)?;
        }
        Ok(())
    }

    /// The settings of `name`.
    #[must_use]
    pub(crate) fn get(&self, name: &str) -> Option<Arc<K::Value>> {
        self.state.read().map.get(name).cloned()
    }

    /// Whether `name` is known.
    #[must_use]
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.state.read().map.contains_key(name)
    }

    /// Looks at what is kept beside the settings.
    pub(super) fn with_extra<T>(&self, look: impl FnOnce(&K::Extra) -> T) -> T {
        look(&self.state.read().extra)
    }

    /// Number of names.
    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.state.read().map.len()
    }

    /// The version in force.
    #[must_use]
    pub(crate) fn version(&self) -> DataVersion {
        self.state.read().version
    }

    /// All settings sorted by name, with the version they belong to.
    #[must_use]
    pub(crate) fn snapshot(&self) -> (DataVersion, Vec<Arc<K::Value>>) {
        let state = self.state.read();
        (state.version, state.sorted.values().cloned().collect())
    }

    /// The settings after `name`, sorted. No lock is held between two of them.
    pub(crate) fn after(&self, name: &str) -> impl Iterator<Item = Arc<K::Value>> {
        let next = move |name: &str| {
            let state = self.state.read();
            let from = (Bound::Excluded(name), Bound::Unbounded);
            let first = state.sorted.range::<str, _>(from).next();
            first.map(|(_, value)| Arc::clone(value))
        };
        std::iter::successors(next(name), move |last| next(K::name(last)))
    }

    /// Whether any name begins with `prefix`.
    pub(crate) fn has_prefix(&self, prefix: &str) -> bool {
        let state = self.state.read();
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let first = state.sorted.range::<str, _>(from).next();
        first.is_some_and(|(name, _)| name.starts_with(prefix))
    }

    /// Puts settings; waits for the disk. Gives back what really changed, if anything.
    pub(crate) fn put(
        &self,
        values: Vec<K::Value>,
        now: Timestamp,
    ) -> Result<Option<Changed>, PersistError> {
        self.check_room(&values)?;
        self.put_own(values, now)
    }

    /// The same for settings that are made up where there are none: who came first keeps the name.
    pub(crate) fn put_if_absent(
        &self,
        value: K::Value,
        now: Timestamp,
    ) -> Result<Option<Changed>, PersistError> {
        let mut journal = self.journal.lock();
        if self.contains(K::name(&value)) {
            return Ok(None);
        }
        let values = vec![value];
        self.check_room(&values)?;
        self.put_locked(&mut journal, values, now)
    }

    /// The same for the few that the broker needs to start or to lead: also into a table that is full.
    pub(super) fn put_own(
        &self,
        values: Vec<K::Value>,
        now: Timestamp,
    ) -> Result<Option<Changed>, PersistError> {
        self.put_locked(&mut self.journal.lock(), values, now)
    }

    fn put_locked(
        &self,
        journal: &mut Journal,
        values: Vec<K::Value>,
        now: Timestamp,
    ) -> Result<Option<Changed>, PersistError> {
        let changed: Vec<K::Value> = {
            let state = self.state.read();
            let is_new = |value: &K::Value| {
                state
                    .map
                    .get(K::name(value))
                    .is_none_or(|old| **old != *value)
            };
            values.into_iter().filter(is_new).collect()
        };
        if changed.is_empty() {
            return Ok(None);
        }
        let entry = Entry {
            put: changed,
            ..Entry::empty(self.next_version(now))
        };
        let change = Changed {
            names: entry.put.iter().map(|v| K::name(v).to_owned()).collect(),
            version: entry.version,
        };
        self.commit(journal, entry)?;
        Ok(Some(change))
    }

    /// Names that are there may always be changed.
    fn check_room(&self, values: &[K::Value]) -> Result<(), PersistError> {
        let new = values.iter().filter(|value| !self.contains(K::name(value)));
        let more: usize = new.map(bytes_of::<K>).sum();
        let bytes = self.state.read().bytes + more;
        if let Some(max) = K::BYTES_MAX.filter(|max| more > 0 && bytes > *max) {
            return Err(self.refusal(&format!(
                "the table is full: it has {} entries and may take {} MiB; delete unused entries",
                self.len(),
                max >> 20
            )));
        }
        Ok(())
    }

    fn refusal(&self, why: &str) -> PersistError {
        PersistError {
            path: self.path.clone(),
            source: io::Error::other(why),
        }
    }

    /// Takes `name` out; waits for the disk. `false`: it was not there.
    pub(crate) fn remove(&self, name: &str, now: Timestamp) -> Result<bool, PersistError> {
        let mut journal = self.journal.lock();
        if !self.contains(name) {
            return Ok(false);
        }
        let entry = Entry {
            remove: vec![name.to_owned()],
            ..Entry::empty(self.next_version(now))
        };
        self.commit(&mut journal, entry)?;
        Ok(true)
    }

    /// Steps the version although no entry changed, so that NameServers take a registration as new.
    /// A copy is left as it is: they take no topics from a replica.
    pub(crate) fn touch(&self, now: Timestamp) -> Result<(), PersistError> {
        let mut journal = self.journal.lock();
        if self.state.read().copy {
            return Ok(());
        }
        self.commit(&mut journal, Entry::empty(self.next_version(now)))
    }

    /// Changes what is kept beside the settings; waits for the disk if it is other than before.
    pub(super) fn change_extra(
        &self,
        change: impl FnOnce(&mut K::Extra),
        now: Timestamp,
    ) -> Result<(), PersistError> {
        let mut journal = self.journal.lock();
        let mut next = self.state.read().extra.clone();
        change(&mut next);
        if next == self.state.read().extra {
            return Ok(());
        }
        let entry = Entry {
            extra: Some(next),
            ..Entry::empty(self.next_version(now))
        };
        self.commit(&mut journal, entry)
    }

    fn next_version(&self, now: Timestamp) -> DataVersion {
        let version = self.version();
        version.next(version.state_version, now.millis())
    }
}

/// What settings take of a table's bound: their JSON, where their name is the key.
fn bytes_of<K: Kind>(value: &K::Value) -> usize {
    if K::BYTES_MAX.is_none() {
        return 0;
    }
    let text = serde_json::to_vec(value).unwrap_or_default();
    text.len() + K::name(value).len() + r#""":,"#.len()
}

fn apply<K: Kind>(state: &mut State<K::Value, K::Extra>, entry: Entry<K::Value, K::Extra>) {
    // Removals come first: stored changes may both remove a deleted user and put its record.
    for name in entry.remove {
        state.sorted.remove(name.as_str());
        let old = state.map.remove(name.as_str());
        state.bytes -= old.map_or(0, |old| bytes_of::<K>(&old));
    }
    for value in entry.put {
        state.bytes += bytes_of::<K>(&value);
        let name: Box<str> = K::name(&value).into();
        let value = Arc::new(value);
        state.sorted.insert(name.clone(), Arc::clone(&value));
        let old = state.map.insert(name, value);
        state.bytes -= old.map_or(0, |old| bytes_of::<K>(&old));
    }
    if let Some(extra) = entry.extra {
        state.extra = extra;
    }
    state.version = entry.version;
}

#[cfg(test)]
mod tests;
