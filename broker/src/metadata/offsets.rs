//! Progress of groups: what they committed, where they pulled, resets that no pull has taken yet.
//!
//! **Invariant:** a pending reset wins over every commit until a pull has taken it.
//!
//! The offsets in light queues are in [`LightOffsets`]. Methods that name a topic lead there; lists leave them out.

mod by_group;
mod copy;
mod file;
mod java;
mod new_queues;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use rmq_locks::{Mutex, MutexGuard, rank};
use rmq_protocol::body::{ConsumerOffsets, DataVersion};
use rmq_types::{light, system};
use rustc_hash::{FxHashMap, FxHashSet};

use super::{Changes, Extents, LightOffsets, light::Position};
use crate::files::{LoadError, PersistError};
use file::OffsetFile;
use java::split_key;

pub(crate) use java::committed_in;
pub(crate) use new_queues::UNKNOWN_READERS;

/// How many commits make one step of the table's version (`consumerOffsetUpdateVersionStep`).
const VERSION_STEP: u64 = 500;
/// Groups whose offsets go in one change.
const GROUPS_MAX: usize = 1000;

#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    committed: Option<i64>,
    pulled: Option<i64>,
    /// The lowest offset of a pull since the start.
    pulled_from: Option<i64>,
    reset: Option<i64>,
}

impl Progress {
    /// A pending reset counts over the committed offset.
    fn offset(self) -> Option<i64> {
        self.reset.or(self.committed)
    }
}

type Queues = BTreeMap<i32, Progress>;
/// Groups by topic.
type Subscriptions = FxHashMap<Box<str>, FxHashSet<Box<str>>>;

/// How far a group has come in a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct QueueProgress {
    /// What it committed, or where it was reset to.
    pub committed: Option<i64>,
    /// Where it goes on pulling.
    pub pulled: Option<i64>,
}

/// Progress by queue.
pub(crate) type QueuesProgress = Vec<(i32, QueueProgress)>;

#[derive(Debug, Default)]
struct State {
    /// Topic, then group, then queue.
    topics: FxHashMap<Box<str>, FxHashMap<Box<str>, Queues>>,
    by_group: by_group::ByGroup,
    version: DataVersion,
    commits: u64,
    /// Those whose progress the disk lacks.
    unsaved: Subscriptions,
    /// The disk may differ in any row.
    is_replaced: bool,
    /// A group has got its first offset in a queue since the last write began.
    has_new_start: bool,
    /// The time of the last write; 0 without a file.
    written_at: i64,
    /// Groups whose progress replicas have not heard of, as `topic@group`; none without replicas.
    news: Option<BTreeSet<String>>,
    /// Room for one key of `news`, so that a repeated commit allocates nothing under the lock.
    key: String,
}

/// What became of a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pending {
    /// Stored.
    None,
    /// Stored as the group's first offset in the queue, which waits for [`OffsetTable::save_starts`].
    Start,
    /// Ignored: a reset is pending.
    Reset,
}

/// The table.
#[derive(Debug)]
pub(crate) struct OffsetTable {
    /// Locked while the file is written; before `state`.
    file: Mutex<OffsetFile, rank::Snapshot>,
    state: Mutex<State, rank::Middle>,
    light: LightOffsets,
}

#[inline]
fn is_light(topic: &str, queue: i32) -> bool {
    light::is_light(topic) && queue == 0
}

impl OffsetTable {
    /// Its file under `config/`.
    pub(crate) const FILE: &str = "consumerOffset.json";

    /// Reads the table from `folder`.
    pub(crate) fn open(folder: &Path, store: Box<dyn Extents>) -> Result<Self, LoadError> {
        let (on_disk, saved) = OffsetFile::open(folder)?;
        let mut file = saved.whole;
        let state = State {
            written_at: saved.written_at,
            ..State::default()
        };
        let table = Self {
            file: Mutex::new(on_disk),
            state: Mutex::new(state),
            light: LightOffsets::open(folder, store)?,
        };
        let newer = java::newer_offsets(folder, &file)?;
        let is_imported =
            newer.is_some() || file.offset_table.keys().any(|key| light::is_light(key));
        let pulled = std::mem::take(&mut file.pull_offset_table);
        let changes = newer.is_none().then_some(saved.changes);
        table.take_over(newer.unwrap_or(file));
        for change in changes.unwrap_or_default() {
            table.follow(change);
        }
        fill(&mut table.lock(), pulled, |it| &mut it.pulled);
        table.lock().is_replaced = is_imported;
        if is_imported {
            // A second import would undo the commits that were made since.
            let saved = table.export_for_java();
            saved.map_err(|PersistError { path, source }| LoadError::Io { path, source })?;
        }
        Ok(table)
    }

    /// The offsets in light queues.
    pub(crate) fn light(&self) -> &LightOffsets {
        &self.light
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// What a group committed; a pending reset counts as its place.
    #[must_use]
    pub(crate) fn committed(&self, topic: &str, group: &str, queue: i32) -> Option<i64> {
        self.reset_pending(topic, group, queue).1
    }

    /// Whether a group has any progress in a queue.
    pub(crate) fn contains(&self, topic: &str, group: &str, queue: i32) -> bool {
        if is_light(topic, queue) {
            return self.light.contains(topic, group);
        }
        self.lock().find(topic, group, queue).is_some()
    }

    /// Makes an empty row, except in a light queue.
    pub(crate) fn reserve(&self, topic: &str, group: &str, queue: i32) {
        if !is_light(topic, queue) {
            self.lock().progress(topic, group, queue);
        }
    }

    /// Each group with any progress in a topic, and in how many queues.
    pub(crate) fn sizes_in(&self, topic: &str) -> Vec<(Box<str>, usize)> {
        let state = self.lock();
        let groups = state.topics.get(topic).into_iter().flatten();
        groups.map(|it| (it.0.clone(), it.1.len())).collect()
    }

    /// Where a group last pulled.
    #[must_use]
    pub(crate) fn pulled(&self, topic: &str, group: &str, queue: i32) -> Option<i64> {
        self.lock().find(topic, group, queue)?.pulled
    }

    /// Commits `offset`, unless a reset is pending.
    pub(crate) fn commit(&self, topic: &str, group: &str, queue: i32, offset: i64) -> Pending {
        if is_light(topic, queue) {
            let is_reset = |position: Option<Position>| position.is_some_and(|it| it.is_reset);
            let commit = |before| (!is_reset(before)).then_some(Position::committed(offset));
            let before = self.light.update((topic, group), commit);
            if before.is_none() {
                // Only its offset shows that a group reads the queue, so without one no loss would be recorded. There
                // may be millions of such starts, and no response waits for their write.
                self.lock().has_new_start = true;
            }
            return if is_reset(before) {
                Pending::Reset
            } else {
                Pending::None
            };
        }
        let mut state = self.lock();
        let progress = state.progress(topic, group, queue);
        if progress.reset.is_some() {
            return Pending::Reset;
        }
        let before = progress.committed.replace(offset);
        if before != Some(offset) {
            state.note(topic, group);
            state.step();
        }
        if before.is_none() && !system::is_system_group(group) {
            state.has_new_start = true;
            return Pending::Start;
        }
        Pending::None
    }

    /// Remembers where a group goes on pulling. Returns `false` if it lacks the row for that: see [`Self::reserve`].
    pub(crate) fn note_pull(
        &self,
        topic: &str,
        group: &str,
        queue: i32,
        (from, next): (i64, i64),
    ) -> bool {
        if is_light(topic, queue) {
            return true;
        }
        let mut state = self.lock();
        let groups = state.topics.get_mut(topic);
        let Some(progress) = groups.and_then(|it| it.get_mut(group)?.get_mut(&queue)) else {
            return false;
        };
        progress.pulled = Some(next);
        progress.pulled_from = Some(progress.pulled_from.map_or(from, |it| it.min(from)));
        true
    }

    /// Sets a reset that the next pull takes.
    pub(crate) fn set_reset(&self, topic: &str, group: &str, queue: i32, offset: i64) {
        if is_light(topic, queue) {
            let is_reset = true;
            self.light
                .update((topic, group), |_| Some(Position { offset, is_reset }));
            return;
        }
        let mut state = self.lock();
        state.progress(topic, group, queue).reset = Some(offset);
        state.note(topic, group);
        state.step();
    }

    /// Takes the pending reset of a queue; from then on it is the committed offset.
    #[must_use]
    pub(crate) fn take_reset(&self, topic: &str, group: &str, queue: i32) -> Option<i64> {
        self.place_for_pop(topic, group, queue).0
    }

    /// For a pop: the pending reset, which is taken, and what is committed now.
    #[must_use]
    pub(crate) fn place_for_pop(
        &self,
        topic: &str,
        group: &str,
        queue: i32,
    ) -> (Option<i64>, Option<i64>) {
        if is_light(topic, queue) {
            let mut position = self.light.get(topic, group);
            if position.is_some_and(|it| it.is_reset) {
                let take = |before: Option<Position>| Some(Position::committed(before?.offset));
                position = self.light.update((topic, group), take);
            }
            let reset = position.filter(|it| it.is_reset);
            return (reset.map(|it| it.offset), position.map(|it| it.offset));
        }
        let mut state = self.lock();
        let found = state.topics.get_mut(topic);
        let found = found.and_then(|groups| groups.get_mut(group));
        let Some(progress) = found.and_then(|queues| queues.get_mut(&queue)) else {
            return (None, None);
        };
        let reset = progress.reset.take();
        progress.committed = reset.or(progress.committed);
        let committed = progress.committed;
        if reset.is_some() {
            state.note(topic, group);
            state.step();
        }
        (reset, committed)
    }

    /// Whether a reset is pending, and the group's place.
    #[must_use]
    pub(crate) fn reset_pending(
        &self,
        topic: &str,
        group: &str,
        queue: i32,
    ) -> (bool, Option<i64>) {
        if is_light(topic, queue) {
            let position = self.light.get(topic, group);
            return position.map_or((false, None), |it| (it.is_reset, Some(it.offset)));
        }
        let progress = self.lock().find(topic, group, queue).unwrap_or_default();
        (progress.reset.is_some(), progress.offset())
    }

    /// All committed offsets of a group in a topic.
    #[must_use]
    pub(crate) fn of_group(&self, topic: &str, group: &str) -> BTreeMap<i32, i64> {
        let light = self.light.get(topic, group).map(|it| (0, it.offset));
        let state = self.lock();
        let queues = state.topics.get(topic).and_then(|groups| groups.get(group));
        queues
            .into_iter()
            .flatten()
            .filter_map(|(id, p)| Some((*id, p.offset()?)))
            .chain(light)
            .collect()
    }

    /// Topics in which a group has progress.
    #[must_use]
    pub(crate) fn topics_of(&self, group: &str) -> Vec<String> {
        let state = self.lock();
        let queues = |topic: &str| state.topics.get(topic)?.get(group);
        let topics = state.by_group.topics_of(group);
        let topics = topics.filter(|topic| queues(topic).is_some_and(has_offset));
        topics.map(str::to_owned).collect()
    }

    /// Topics in which any group has progress, sorted.
    #[must_use]
    pub(crate) fn topics(&self) -> Vec<Box<str>> {
        let mut topics: Vec<_> = self.lock().topics.keys().cloned().collect();
        topics.sort();
        topics
    }

    /// How far each group has come in a topic, by queue, sorted by group.
    #[must_use]
    pub(crate) fn progress_in(&self, topic: &str) -> Vec<(Box<str>, QueuesProgress)> {
        let state = self.lock();
        let groups = state.topics.get(topic).into_iter().flatten();
        let mut found: Vec<_> = groups
            .filter(|(_, queues)| has_offset(queues))
            .map(|(group, queues)| {
                let each = queues.iter().map(|(id, p)| {
                    let (committed, pulled) = (p.offset(), p.pulled);
                    (*id, QueueProgress { committed, pulled })
                });
                (group.clone(), each.collect::<QueuesProgress>())
            })
            .collect();
        drop(state);
        found.sort_by(|one, other| one.0.cmp(&other.0));
        found
    }

    /// Groups with progress in a topic.
    #[must_use]
    pub(crate) fn groups_of(&self, topic: &str) -> Vec<String> {
        let light: Vec<_> = self.light.groups_in(topic).map(String::from).collect();
        let state = self.lock();
        let groups = state.topics.get(topic).into_iter().flatten();
        groups
            .filter(|(group, queues)| has_offset(queues) && ***group != *UNKNOWN_READERS)
            .map(|(group, _)| group.to_string())
            .chain(light)
            .collect()
    }

    /// Forgets a topic: its offsets mean nothing for a later topic of the same name.
    pub(crate) fn remove_topic(&self, topic: &str) {
        self.light.remove_parent(topic);
        let mut state = self.lock();
        if let Some(groups) = state.topics.remove(topic) {
            for group in groups.keys() {
                state.by_group.remove(topic, group);
                state.note(topic, group);
            }
            state.step();
        }
    }

    /// Forgets a group everywhere.
    pub(crate) fn remove_group(&self, group: &str) {
        self.light.remove_all(|_, owner| owner == group);
        let mut state = self.lock();
        let mut removed = Vec::new();
        for (topic, groups) in &mut state.topics {
            if groups.remove(group).is_some() {
                removed.push(topic.clone());
            }
        }
        for topic in &removed {
            state.by_group.remove(topic, group);
            state.note(topic, group);
        }
        if !removed.is_empty() {
            state.topics.retain(|_, groups| !groups.is_empty());
            state.step();
        }
    }

    /// The table as the file has it.
    #[cfg(test)]
    pub(crate) fn snapshot(&self) -> ConsumerOffsets {
        self.lock().whole()
    }

    /// The topics behind `after`, until `is_full` says so of a topic and its number of groups. Pulls get the lock
    /// between two topics.
    pub(crate) fn page(
        &self,
        after: &str,
        mut is_full: impl FnMut(&str, usize) -> bool,
    ) -> ConsumerOffsets {
        let mut out = ConsumerOffsets {
            data_version: self.lock().version,
            ..ConsumerOffsets::default()
        };
        for topic in self.topics().iter().filter(|topic| ***topic > *after) {
            let state = self.lock();
            let mut rows = state.change_of(state.keys_in(topic));
            drop(state);
            let count = rows.offset_table.len();
            rows.offset_table.retain(|_, queues| !queues.is_empty());
            out.offset_table.extend(rows.offset_table);
            out.reset_offset_table.extend(rows.reset_offset_table);
            if is_full(topic, count) {
                break;
            }
        }
        out
    }

    /// Remembers from now on what replicas have not heard of.
    pub(crate) fn note_changes(&self) {
        self.lock().news.get_or_insert_default();
        self.light.note_changes();
    }

    /// Queues the progress that replicas have not heard of. The caller holds the change log's `noting`.
    pub(crate) fn queue_changes(&self, out: &Changes) {
        while let Some(news) = self.take_news(GROUPS_MAX) {
            out.push(Self::FILE, news.to_json());
        }
        self.light.queue_changes(out);
    }

    /// Queues the progress of every group.
    pub(crate) fn queue_whole(&self, out: &Changes) {
        let mut slice = self.lock().by_group.after(None, GROUPS_MAX);
        while !slice.is_empty() {
            let keys = slice
                .iter()
                .map(|(group, topic)| format!("{topic}@{group}"));
            let change = self.lock().change_of(keys);
            out.push(Self::FILE, change.to_json());
            slice = self.lock().by_group.after(slice.last(), GROUPS_MAX);
        }
    }

    /// Takes the offsets of another member that are missing here or further on.
    pub(crate) fn merge(&self, theirs: ConsumerOffsets) {
        for (key, queues) in committed_in(theirs) {
            let Some((topic, group)) = split_key(&key) else {
                continue;
            };
            for (queue, offset) in queues {
                if self.committed(topic, group, queue) < Some(offset) {
                    self.commit(topic, group, queue, offset);
                }
            }
        }
    }

    /// The time of the last write; 0 without a file.
    #[must_use]
    pub(crate) fn written_at(&self) -> i64 {
        self.lock().written_at
    }

    /// The progress of at most `max` groups that replicas have not heard of.
    fn take_news(&self, max: usize) -> Option<ConsumerOffsets> {
        let mut state = self.lock();
        let news = state.news.as_mut().filter(|news| !news.is_empty())?;
        let later = news.iter().nth(max).cloned();
        let later = later.map(|first| news.split_off(&first));
        let now = std::mem::replace(news, later.unwrap_or_default());
        Some(state.change_of(now))
    }

    /// Takes over what [`OffsetTable::queue_changes`] queued on a master.
    pub(crate) fn follow(&self, mut news: ConsumerOffsets) {
        // Stored changes may be about an ordinary topic with the name of a light queue.
        self.move_light(&mut news.offset_table, false);
        self.move_light(&mut news.reset_offset_table, true);
        let mut state = self.lock();
        let mut resets = news.reset_offset_table;
        for (key, committed) in news.offset_table {
            let Some((topic, group)) = key.split_once('@') else {
                continue;
            };
            let resets = resets.remove(&key).unwrap_or_default();
            state.note_unsaved(topic, group);
            // Queues that are not named went with a topic or group of the same name.
            if let Some(groups) = state.topics.get_mut(topic)
                && let Some(queues) = groups.get_mut(group)
            {
                queues.retain(|id, _| committed.contains_key(id) || resets.contains_key(id));
                if queues.is_empty() {
                    groups.remove(group);
                    state.by_group.remove(topic, group);
                }
            }
            for queue in committed.keys().chain(resets.keys()) {
                let progress = state.progress(topic, group, *queue);
                progress.committed = committed.get(queue).copied();
                progress.reset = resets.get(queue).copied();
            }
        }
        state.version = news.data_version;
    }

    /// Takes a master's whole table in place of this one. Only Java's has offsets in light queues, which are added.
    pub(crate) fn take_over(&self, mut whole: ConsumerOffsets) {
        let (version, mut resets) = (
            whole.data_version,
            std::mem::take(&mut whole.reset_offset_table),
        );
        let mut committed = committed_in(whole);
        self.move_light(&mut committed, false);
        self.move_light(&mut resets, true);
        // The rows are built and dropped outside the lock, which every pull needs.
        let mut other = State::default();
        fill(&mut other, committed, |it| &mut it.committed);
        fill(&mut other, resets, |it| &mut it.reset);
        let mut state = self.lock();
        std::mem::swap(&mut state.topics, &mut other.topics);
        std::mem::swap(&mut state.by_group, &mut other.by_group);
        state.version = version;
        state.is_replaced = true;
    }

    fn move_light(&self, table: &mut BTreeMap<String, BTreeMap<i32, i64>>, is_reset: bool) {
        for (key, queues) in table.iter_mut().filter(|(key, _)| light::is_light(key)) {
            if let (Some(names), Some(offset)) = (split_key(key), queues.remove(&0)) {
                self.light
                    .update(names, |_| Some(Position { offset, is_reset }));
            }
        }
    }

    /// The furthest offset of any group in each queue that the predicate of its topic wants.
    #[must_use]
    pub(crate) fn furthest<F: Fn(u32) -> bool>(
        &self,
        wanted_in: impl Fn(&str) -> F,
    ) -> Vec<(Box<str>, u32, i64)> {
        let state = self.lock();
        let mut found = Vec::new();
        for (topic, groups) in &state.topics {
            let is_wanted = wanted_in(topic);
            let mut places: BTreeMap<u32, i64> = BTreeMap::new();
            for (queue, progress) in groups.values().flatten() {
                if let Ok(queue) = u32::try_from(*queue)
                    && is_wanted(queue)
                    && let Some(place @ 1..) = progress.committed
                {
                    let furthest = places.entry(queue).or_default();
                    *furthest = place.max(*furthest);
                }
            }
            let places = places.into_iter();
            found.extend(places.map(|(queue, place)| (topic.clone(), queue, place)));
        }
        found
    }

    /// Whether [`Self::clip`] would change anything.
    pub(crate) fn exceeds<F: Fn(u32) -> i64>(&self, ends_in: impl Fn(&str) -> F) -> bool {
        self.lock().topics.iter().any(|(topic, groups)| {
            let end_of = ends_in(topic);
            groups.values().flatten().any(|(queue, progress)| {
                let furthest = progress.committed.max(progress.reset);
                u32::try_from(*queue).is_ok_and(|queue| furthest > Some(end_of(queue)))
            })
        })
    }

    /// Takes offsets back that lie behind the end of their queue, which `ends_in` gives: the log was cut, and
    /// what will stand there are other messages.
    pub(crate) fn clip<F: Fn(u32) -> i64>(&self, ends_in: impl Fn(&str) -> F) {
        let mut state = self.lock();
        let mut clipped = Vec::new();
        for (topic, groups) in &mut state.topics {
            let end_of = ends_in(topic);
            for (group, queues) in groups {
                for (queue, progress) in queues {
                    let Ok(end) = u32::try_from(*queue).map(&end_of) else {
                        continue;
                    };
                    let places = [&mut progress.committed, &mut progress.reset];
                    for place in places.into_iter().flatten() {
                        if *place > end {
                            *place = end;
                            clipped.push((topic.clone(), group.clone()));
                        }
                    }
                }
            }
        }
        for (topic, group) in &clipped {
            state.note(topic, group);
            state.step();
        }
    }
}

impl State {
    fn keys_in(&self, topic: &str) -> impl Iterator<Item = String> {
        let groups = self.topics.get(topic).into_iter().flat_map(FxHashMap::keys);
        groups.map(move |group| format!("{topic}@{group}"))
    }

    /// All rows, as the file has them.
    fn whole(&self) -> ConsumerOffsets {
        let mut rows = self.change_of(self.topics.keys().flat_map(|topic| self.keys_in(topic)));
        rows.offset_table.retain(|_, queues| !queues.is_empty());
        rows
    }

    /// The whole progress of each `topic@group`, as the file has it. One without queues is gone.
    fn change_of(&self, keys: impl IntoIterator<Item = String>) -> ConsumerOffsets {
        let mut out = ConsumerOffsets {
            data_version: self.version,
            ..ConsumerOffsets::default()
        };
        for key in keys {
            let Some((topic, group)) = key.split_once('@') else {
                continue;
            };
            let queues = self.topics.get(topic).and_then(|groups| groups.get(group));
            let of = |what: fn(&Progress) -> Option<i64>| -> BTreeMap<i32, i64> {
                let queues = queues.into_iter().flatten();
                queues
                    .filter_map(|(queue, progress)| Some((*queue, what(progress)?)))
                    .collect()
            };
            let resets = of(|progress| progress.reset);
            if !resets.is_empty() {
                out.reset_offset_table.insert(key.clone(), resets);
            }
            out.offset_table
                .insert(key, of(|progress| progress.committed));
        }
        out
    }

    fn find(&self, topic: &str, group: &str, queue: i32) -> Option<Progress> {
        self.topics.get(topic)?.get(group)?.get(&queue).copied()
    }

    fn progress(&mut self, topic: &str, group: &str, queue: i32) -> &mut Progress {
        if !self.topics.contains_key(topic) {
            self.topics.insert(topic.into(), FxHashMap::default());
        }
        let groups = self.topics.get_mut(topic).expect("inserted above");
        if !groups.contains_key(group) {
            groups.insert(group.into(), Queues::new());
            self.by_group.add(topic, group);
        }
        groups
            .get_mut(group)
            .expect("inserted above")
            .entry(queue)
            .or_default()
    }

    fn note_unsaved(&mut self, topic: &str, group: &str) {
        if !self.unsaved.get(topic).is_some_and(|it| it.contains(group)) {
            let groups = self.unsaved.entry(topic.into()).or_default();
            groups.insert(group.into());
        }
    }

    /// The disk and the replicas are to get a group's progress in a topic.
    fn note(&mut self, topic: &str, group: &str) {
        self.note_unsaved(topic, group);
        if let Some(news) = &mut self.news {
            self.key.clear();
            self.key.extend([topic, "@", group]);
            if !news.contains(&self.key) {
                news.insert(self.key.clone());
            }
        }
    }

    fn step(&mut self) {
        self.commits += 1;
        if self.commits % VERSION_STEP == 1 {
            self.version.counter += 1;
        }
    }
}

/// A group that only pulls, as monitoring tools do, is not a consumer of the topic.
fn has_offset(queues: &Queues) -> bool {
    queues.values().any(|progress| progress.offset().is_some())
}

fn fill(
    state: &mut State,
    table: BTreeMap<String, BTreeMap<i32, i64>>,
    field: fn(&mut Progress) -> &mut Option<i64>,
) {
    for (key, queues) in table {
        let Some((topic, group)) = key.split_once('@') else {
            continue;
        };
        for (queue, offset) in queues {
            *field(state.progress(topic, group, queue)) = Some(offset);
        }
    }
}
