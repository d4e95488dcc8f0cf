//! What has been fetched from the archive or is being fetched, and what to read ahead.
//!
//! **Invariant:** parts that have arrived take no more than the cache's size, apart from the newest one. Read-ahead
//! takes at most half of it, in equal shares for the queues that are being read.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    hash::Hash,
    ops::Range,
    sync::Arc,
};

use rmq_protocol::{message::Record, retention::Retention};

use crate::shared::elsewhere::{ArchivedQueue, Chunk, Pending, Position};

/// Parts that are read ahead in one queue, however small they are.
const PARTS_AHEAD_MAX: usize = 32;
/// Entries of each table of small answers.
const ANSWERS_MAX: usize = 16_384;
/// What a part takes besides its messages.
const PART_BYTES: usize = 256;

/// A queue. Its topic gets a new number after the cache was cleared, so jobs from before that reach nobody.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Key {
    topic: u64,
    pub(super) id: u32,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Limits {
    pub(super) bytes: usize,
    pub(super) ahead_bytes: usize,
}

/// Where a queue began at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Start {
    pub(super) offset: i64,
    pub(super) retention: Retention,
    pub(super) cutoff: i64,
    pub(super) found_at: i64,
}

#[derive(Debug)]
struct Part {
    start: i64,
    bytes: usize,
    /// The queue's next message does not lie before this log offset.
    log_end: u64,
    content: Content,
}

#[derive(Debug)]
enum Content {
    Fetching(Pending),
    Ready { chunk: Arc<Chunk>, used: u64 },
}

/// The first offset that read-ahead lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Missing {
    pub(super) offset: i64,
    pub(super) log_from: u64,
}

#[derive(Debug, Default)]
pub(super) struct Cache {
    limits: Limits,
    topics: HashMap<Box<str>, u64>,
    last_topic: u64,
    deletions: u64,
    /// By the end of their range.
    parts: BTreeMap<(Key, i64), Part>,
    by_use: BTreeMap<u64, (Key, i64)>,
    uses: u64,
    bytes: usize,
    active: HashSet<Key>,
    active_before: usize,
    pub(super) starts: HashMap<Key, Start>,
    pub(super) times: Answers<(Key, i64), Option<i64>>,
    pub(super) offsets: Answers<(Key, i64), i64>,
    pub(super) positions: Answers<u64, Option<Position>>,
}

/// A table that starts over when it is full.
#[derive(Debug)]
pub(super) struct Answers<K, V>(HashMap<K, V>);

impl<K, V> Default for Answers<K, V> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<K: Eq + Hash, V: Clone> Answers<K, V> {
    pub(super) fn get(&self, key: &K) -> Option<V> {
        self.0.get(key).cloned()
    }

    pub(super) fn put(&mut self, key: K, value: V) {
        if self.0.len() >= ANSWERS_MAX {
            self.0.clear();
        }
        self.0.insert(key, value);
    }
}

/// Where a record says that it belongs.
pub(super) fn position_of(bytes: &[u8]) -> Option<Position> {
    let (record, _) = Record::decode(bytes).ok()?;
    Some(Position {
        topic: record.topic.to_owned(),
        id: record.queue_id as u32,
        offset: record.queue_offset,
    })
}

impl Cache {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            limits,
            ..Self::default()
        }
    }

    pub(super) fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
        self.evict();
    }

    pub(super) fn clear(&mut self) {
        *self = Self {
            last_topic: self.last_topic,
            deletions: self.deletions,
            ..Self::new(self.limits)
        };
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Forgets everything first if a topic has been deleted since the last call.
    pub(super) fn key_of(&mut self, queue: &ArchivedQueue<'_>) -> Key {
        if queue.deletions > self.deletions {
            self.deletions = queue.deletions;
            self.clear();
        }
        self.key(queue.topic, queue.id)
    }

    fn key(&mut self, topic: &str, id: u32) -> Key {
        if let Some(&topic) = self.topics.get(topic) {
            return Key { topic, id };
        }
        self.last_topic += 1;
        self.topics.insert(topic.into(), self.last_topic);
        let topic = self.last_topic;
        Key { topic, id }
    }

    /// Counts a queue among those that share the read-ahead.
    pub(super) fn note_active(&mut self, key: Key) {
        self.active.insert(key);
    }

    pub(super) fn count_active_again(&mut self) {
        self.active_before = std::mem::take(&mut self.active).len();
    }

    /// The part that holds an offset, with its end. It counts as used.
    fn touch(&mut self, key: Key, offset: i64) -> Option<(i64, &Part)> {
        let (&(found, end), part) = self.parts.range_mut((key, offset + 1)..).next()?;
        if found != key || part.start > offset {
            return None;
        }
        if let Content::Ready { used, .. } = &mut part.content {
            self.uses += 1;
            self.by_use.remove(used);
            *used = self.uses;
            self.by_use.insert(self.uses, (key, end));
        }
        Some((end, part))
    }

    /// `None` if nobody is fetching it.
    pub(super) fn get(&mut self, key: Key, offset: i64) -> Option<Result<Arc<Chunk>, Pending>> {
        Some(match &self.touch(key, offset)?.1.content {
            Content::Ready { chunk, .. } => Ok(Arc::clone(chunk)),
            Content::Fetching(pending) => Err(pending.clone()),
        })
    }

    /// What a reader at the start of `wanted` should have fetched next. What lies before that is kept from eviction.
    pub(super) fn missing(&mut self, key: Key, wanted: Range<i64>) -> Option<Missing> {
        self.missing_within(key, wanted, self.window())
    }

    /// The same once half of the read-ahead is used up, so that one request brings several blocks.
    pub(super) fn due(&mut self, key: Key, wanted: Range<i64>) -> Option<Missing> {
        self.missing_within(key, wanted, self.window() / 2)
    }

    fn window(&self) -> usize {
        let active = self.active.len().max(self.active_before).max(1);
        self.limits.ahead_bytes.min(self.limits.bytes / 2 / active)
    }

    fn missing_within(&mut self, key: Key, wanted: Range<i64>, window: usize) -> Option<Missing> {
        let (mut offset, mut log_from, mut bytes) = (wanted.start, 0, 0);
        for _ in 0..=PARTS_AHEAD_MAX {
            if offset >= wanted.end {
                break;
            }
            let Some((end, part)) = self.touch(key, offset) else {
                return Some(Missing { offset, log_from });
            };
            (offset, log_from, bytes) = (end, part.log_end, bytes + part.bytes);
            // The next part is probably as large as this one, and the reader's own counts too.
            if bytes > window {
                break;
            }
        }
        None
    }

    /// Makes room for a part that is about to be fetched; `false` if it is there already.
    pub(super) fn reserve(
        &mut self,
        key: Key,
        offsets: &Range<i64>,
        (bytes, log_end): (usize, u64),
        pending: Pending,
    ) -> bool {
        let known = self.parts.get(&(key, offsets.end));
        if offsets.is_empty() || known.is_some_and(|it| it.start <= offsets.start) {
            return false;
        }
        // They were cut short at the start of the volume, or come from an object that has been replaced.
        let covered = self
            .parts
            .range((key, offsets.start + 1)..=(key, offsets.end));
        for place in covered.map(|(place, _)| *place).collect::<Vec<_>>() {
            self.remove(place);
        }
        let part = Part {
            start: offsets.start,
            bytes: bytes + PART_BYTES,
            log_end,
            content: Content::Fetching(pending),
        };
        self.bytes += part.bytes;
        self.parts.insert((key, offsets.end), part);
        self.evict();
        true
    }

    fn is_reserved(&self, key: Key, offsets: &Range<i64>) -> bool {
        self.parts.get(&(key, offsets.end)).is_some_and(|part| {
            part.start == offsets.start && matches!(part.content, Content::Fetching(_))
        })
    }

    /// A reserved part has arrived, and takes `bytes`.
    pub(super) fn fill(&mut self, key: Key, chunk: Chunk, bytes: usize) {
        let (place, is_reserved) = (
            (key, chunk.offsets.end),
            self.is_reserved(key, &chunk.offsets),
        );
        let Some(part) = self.parts.get_mut(&place).filter(|_| is_reserved) else {
            return;
        };
        self.uses += 1;
        self.bytes = self.bytes - part.bytes + bytes + PART_BYTES;
        part.bytes = bytes + PART_BYTES;
        part.content = Content::Ready {
            chunk: Arc::new(chunk),
            used: self.uses,
        };
        self.by_use.insert(self.uses, place);
        self.evict();
    }

    /// A reserved part will not arrive.
    pub(super) fn release(&mut self, key: Key, offsets: &Range<i64>) {
        if self.is_reserved(key, offsets) {
            self.remove((key, offsets.end));
        }
    }

    /// A consumer that sends a message back has read it a moment ago, so this usually needs no request.
    pub(super) fn find(&self, log_offset: u64) -> Option<Position> {
        self.parts.values().find_map(|part| {
            let Content::Ready { chunk, .. } = &part.content else {
                return None;
            };
            let messages = &chunk.messages;
            if !(messages.first()?.log_offset..=messages.last()?.log_offset).contains(&log_offset) {
                return None;
            }
            let at = messages.binary_search_by_key(&log_offset, |it| it.log_offset);
            position_of(&messages[at.ok()?].record)
        })
    }

    fn remove(&mut self, place: (Key, i64)) {
        if let Some(part) = self.parts.remove(&place) {
            self.bytes -= part.bytes;
            if let Content::Ready { used, .. } = part.content {
                self.by_use.remove(&used);
            }
        }
    }

    /// The newest part stays, or one that is larger than the cache could never be read.
    fn evict(&mut self) {
        while self.bytes > self.limits.bytes
            && self.by_use.len() > 1
            && let Some((_, oldest)) = self.by_use.pop_first()
        {
            self.remove(oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PART: usize = 1000;

    fn cache(parts: usize, ahead: usize) -> (Cache, Key) {
        let mut cache = Cache::new(Limits {
            bytes: parts * PART,
            ahead_bytes: ahead * PART,
        });
        let key = cache.key("T", 0);
        (cache, key)
    }

    fn add(cache: &mut Cache, key: Key, offsets: Range<i64>) {
        let bytes = PART - PART_BYTES;
        assert!(cache.reserve(key, &offsets, (bytes, 7), Pending::default()));
        let messages = Vec::new();
        cache.fill(key, Chunk { offsets, messages }, bytes);
    }

    fn read_ahead(cache: &mut Cache, key: Key) -> i64 {
        let mut end = 0;
        while let Some(Missing { offset, .. }) = cache.missing(key, 0..1000) {
            end = offset + 10;
            add(cache, key, offset..end);
        }
        end
    }

    #[test]
    fn the_part_that_was_used_longest_ago_makes_room() {
        let (mut cache, key) = cache(2, 0);
        add(&mut cache, key, 0..10);
        add(&mut cache, key, 10..20);
        assert!(cache.get(key, 9).is_some());
        add(&mut cache, key, 20..30);
        let kept = [0, 10, 29, 30].map(|offset| cache.get(key, offset).is_some());
        assert_eq!(
            (kept, cache.bytes()),
            ([true, false, true, false], 2 * PART)
        );
    }

    #[test]
    fn read_ahead_ends_at_its_size_and_is_shared_by_the_queues_that_are_read() {
        let (mut cache, key) = cache(20, 8);
        assert_eq!(read_ahead(&mut cache, key), 90);
        for id in 1..=5 {
            cache.note_active(Key { id, ..key });
        }
        assert_eq!(read_ahead(&mut cache, Key { id: 1, ..key }), 30);
        assert_eq!(cache.missing(key, 85..90), None);
        let next = cache.missing(key, 85..91).unwrap();
        assert_eq!((next.offset, next.log_from), (90, 7));
    }

    #[test]
    fn a_part_is_fetched_once_and_replaces_the_shorter_ones_in_its_range() {
        let (mut cache, key) = cache(20, 0);
        add(&mut cache, key, 5..8);
        add(&mut cache, key, 0..10);
        assert!(!cache.reserve(key, &(0..10), (1, 0), Pending::default()));
        assert_eq!(cache.get(key, 2).unwrap().unwrap().offsets, 0..10);
        assert_eq!(cache.bytes(), PART);
    }

    #[test]
    fn a_fetch_from_before_a_clearing_reaches_no_reader() {
        let (mut cache, old) = cache(20, 0);
        cache.clear();
        add(&mut cache, old, 0..10);
        let new = cache.key("T", 0);
        assert!(cache.get(new, 0).is_none());
    }
}
