//! A master with retained topics, and a store that counts and fails requests.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use rmq_protocol::message::{Record, body_crc};
use rmq_protocol::retention::AgreedTime;
use rmq_testing::Chance;

use super::fixture::{HOUR, POLICY, done, place};
use crate::*;

#[derive(Default)]
pub(super) struct Metered {
    pub(super) memory: MemoryStorage,
    pub(super) requests: AtomicU64,
    pub(super) fetched: AtomicU64,
    /// The request with this number takes effect, and its response is lost.
    pub(super) fails_at: AtomicU64,
}

impl Metered {
    fn count<T>(&self, response: Result<T, StorageError>) -> Result<T, StorageError> {
        if self.requests.fetch_add(1, Relaxed) + 1 == self.fails_at.load(Relaxed) {
            return Err(StorageError {
                fault: StorageFault::Unreachable,
                message: "lost".into(),
            });
        }
        response
    }

    fn weigh(&self, bytes: Option<Bytes>) -> Result<Option<Bytes>, StorageError> {
        let length = bytes.as_ref().map_or(0, Bytes::len);
        self.fetched.fetch_add(length as u64, Relaxed);
        self.count(Ok(bytes))
    }

    /// The requests and the fetched bytes since the last call.
    pub(super) fn take(&self) -> (u64, u64) {
        (
            self.requests.swap(0, Relaxed),
            self.fetched.swap(0, Relaxed),
        )
    }

    pub(super) fn flip(&self, key: &str, at: usize) {
        let mut objects = self.memory.objects();
        let mut bytes = objects[key].to_vec();
        bytes[at] ^= 1;
        objects.insert(key.to_owned(), bytes.into());
    }
}

impl Storage for Metered {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StorageError> {
        assert!(!self.memory.objects().contains_key(key), "{key}");
        self.count(self.memory.put(key, bytes).await)
    }

    async fn get(&self, key: &str) -> Result<Option<Bytes>, StorageError> {
        self.weigh(self.memory.get(key).await?)
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Option<Bytes>, StorageError> {
        self.weigh(self.memory.get_range(key, range).await?)
    }

    async fn list(&self, folder: &str, limit: usize) -> Result<Vec<String>, StorageError> {
        self.count(self.memory.list(folder, limit).await)
    }

    async fn folders(&self, folder: &str) -> Result<Vec<String>, StorageError> {
        self.count(self.memory.folders(folder).await)
    }

    async fn delete(&self, key: &str) -> Result<(), StorageError> {
        self.count(self.memory.delete(key).await)
    }
}

pub(super) struct Group<'a> {
    pub(super) storage: &'a Metered,
    pub(super) writer: Writer,
    pub(super) retention: Retention,
    pub(super) now: i64,
    pub(super) log: Vec<u8>,
    /// What each queue holds.
    pub(super) queues: BTreeMap<(String, u32), Vec<Archived>>,
    pub(super) place: Place,
    pub(super) lineage: Lineage,
    chance: Chance,
}

impl<'a> Group<'a> {
    /// With the hours for which each topic is retained, and sizes that give a tree of several levels.
    pub(super) fn new(storage: &'a Metered, hours: &[(&str, i64)]) -> Self {
        let topics = hours.iter().map(|(it, hours)| ((*it).into(), hours * HOUR));
        let retention = Retention {
            topics: topics.collect(),
            sizes: Sizes {
                segment_bytes: 4000,
                block_bytes: 500,
                fanout: 3,
            },
            ..Retention::default()
        };
        let mut lineage = Lineage::default();
        Self {
            storage,
            writer: open(storage, place("i"), &mut lineage, 0..0, HOUR),
            retention,
            now: HOUR,
            log: Vec::new(),
            queues: BTreeMap::new(),
            place: place("i"),
            lineage,
            chance: Chance(1),
        }
    }

    /// A new master takes over with this range of the log on its volume.
    pub(super) fn fail_over(&mut self, log: Range<u64>) -> Writer {
        self.log.truncate(log.end as usize);
        for records in self.queues.values_mut() {
            records.retain(|it| it.log_offset < log.end);
        }
        self.retention.volume_start = log.start;
        let place = self.place.clone();
        let next = open(self.storage, place, &mut self.lineage, log, self.now);
        std::mem::replace(&mut self.writer, next)
    }

    pub(super) fn end(&self) -> u64 {
        self.log.len() as u64
    }

    /// Stores a record whose body compresses to about a half.
    pub(super) fn send(&mut self, topic: &str, id: u32, body_bytes: usize) {
        let mut body = vec![0; body_bytes];
        for byte in &mut body[..body_bytes / 2] {
            *byte = self.chance.number() as u8;
        }
        let (host, at) = ("127.0.0.1:1".parse().unwrap(), self.log.len());
        let queue = self.queues.entry((topic.into(), id)).or_default();
        let record = Record {
            body_crc: body_crc(&body),
            queue_id: id as i32,
            flag: 0,
            queue_offset: queue.len() as i64,
            physical_offset: at as i64,
            sys_flag: 0,
            born_at: self.now,
            born_host: host,
            stored_at: self.now,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: &body,
            topic,
            properties: b"",
        };
        self.log.resize(at + record.encoded_len(), 0);
        record.encode_into(&mut self.log[at..]).unwrap();
        queue.push(Archived {
            queue_offset: queue.len() as u64,
            log_offset: at as u64,
            stored_at: self.now,
            bytes: Bytes::copy_from_slice(&self.log[at..]),
        });
    }

    /// Uploads what is new as one object, which counts as a snapshot. The volume keeps only that.
    pub(super) fn upload(&mut self) {
        let from = self.writer.next();
        self.retention.volume_start = from;
        self.writer.note_base(Base {
            at: self.now,
            log_start: from,
            from,
            to: self.end(),
        });
        let rest = &self.log[from as usize..];
        done(self.writer.append(self.storage, rest, self.now)).unwrap();
        self.writer.note_complete(self.now);
        self.publish().unwrap();
        done(self.writer.sweep(self.storage)).unwrap();
    }

    pub(super) fn publish(&mut self) -> Result<(), ArchiveError> {
        self.writer.note_retention(self.retention.clone());
        done(
            self.writer
                .publish(self.storage, POLICY, AgreedTime::assumed(self.now)),
        )
    }

    pub(super) fn step(&mut self) -> Result<Next, ArchiveError> {
        self.writer.note_retention(self.retention.clone());
        let next = done(
            self.writer
                .compact(self.storage, AgreedTime::assumed(self.now)),
        )?
        .next;
        match next {
            Next::Publish => self.publish()?,
            Next::Delete => done(self.writer.delete_garbage(self.storage)).map(drop)?,
            Next::Copy => {
                let source = &self.storage.memory;
                done(self.writer.copy_origin(
                    self.storage,
                    &[source],
                    AgreedTime::assumed(self.now),
                ))?;
            }
            Next::Idle | Next::Continue => {}
        }
        Ok(next)
    }

    pub(super) fn compact(&mut self) {
        assert!((0..10_000).any(|_| self.step().unwrap() == Next::Idle));
    }

    /// Each hour, both queues of the topics `a`, `b` and `c` get two records.
    pub(super) fn load(&mut self, hours: usize) {
        for _ in 0..hours {
            self.now += HOUR;
            for at in 0..12 {
                self.send(["a", "b", "c"][at % 3], at as u32 % 2, 40);
            }
            self.upload();
        }
    }

    pub(super) fn run(&mut self, hours: usize) {
        for _ in 0..hours {
            self.load(1);
            self.compact();
        }
    }

    /// Lets the sweeps catch up.
    pub(super) fn rest(&mut self) {
        for _ in 0..4 {
            self.now += POLICY.grace_millis;
            self.compact();
        }
    }

    pub(super) fn reader(&self) -> Reader {
        let catalogue = done(Catalogue::open(self.storage, &self.place)).unwrap();
        let cache = Arc::new(IndexCache::new(1 << 20));
        Reader::new(self.place.clone(), catalogue.unwrap().head.line, cache)
    }

    pub(super) fn compacted(&self) -> &Compacted {
        self.writer.head().line.compacted.as_ref().unwrap()
    }

    pub(super) fn sent(&self, topic: &str, id: u32) -> &[Archived] {
        &self.queues[&(topic.to_owned(), id)]
    }

    #[track_caller]
    pub(super) fn assert_whole(&self, topic: &str) {
        for id in 0..2 {
            let read = read(&self.reader(), self.storage, topic, id).unwrap();
            assert_eq!(offsets(&read), offsets(self.sent(topic, id)));
            assert!(read == self.sent(topic, id));
        }
    }

    /// The size of all objects in the compacted part's folder.
    pub(super) fn folder_bytes(&self) -> u64 {
        let (objects, folder) = (self.storage.memory.objects(), self.place.compacted());
        let own = objects.iter().filter(|(key, _)| key.starts_with(&folder));
        own.map(|(_, bytes)| bytes.len() as u64).sum()
    }
}

fn open(
    storage: &Metered,
    place: Place,
    lineage: &mut Lineage,
    log: Range<u64>,
    now: i64,
) -> Writer {
    let epoch = lineage.epoch() + 1;
    lineage.push(Branch {
        epoch,
        name: 1,
        start: log.end,
    });
    let source = Source {
        history: 1,
        lineage: lineage.clone(),
        log,
        file_bytes: 1,
        restored_from: None,
    };
    let random = u64::from(epoch) << 32;
    done(Writer::open(storage, place, source, random, now)).unwrap()
}

pub(super) fn offsets(records: &[Archived]) -> Vec<u64> {
    records.iter().map(|it| it.queue_offset).collect()
}

/// A whole queue.
pub(super) fn read(
    reader: &Reader,
    storage: &Metered,
    topic: &str,
    id: u32,
) -> Result<Vec<Archived>, ArchiveError> {
    let (queue, mut records) = (Queue::new(topic, id), Vec::new());
    let mut next = done(reader.first_offset(storage, &queue))?;
    while let Some(offset) = next {
        let extents = done(reader.extents(storage, &queue, offset))?;
        for extent in &extents {
            let all = done(extent.fetch(storage))?.into_iter();
            records.extend(all.filter(|it| it.queue_offset >= offset));
        }
        next = extents.last().map(|it| it.offsets.end);
    }
    Ok(records)
}
