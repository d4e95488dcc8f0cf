//! Where each queue began and ended at the last checkpoint: lets the next start notice lost queue files.
//!
//! | field | bytes |
//! |---|---|
//! | magic `RMQT` + version 2 | 8 |
//! | end of the log then | 8 |
//! | start of the log then (not in version 1) | 8 |
//! | number of queues | 4 |
//! | per queue: topic length u8, topic, queue id u32, next index u64, first index u64 (not in version 1) | |
//! | CRC-32 of all before | 4 |
//!
//! **Invariant:** the file is whole or ignored. No message is ever made from it: it says which queues must
//! be rebuilt from the log, and which offsets were given out. Java does not know it.

use std::{fs, io, path::Path, sync::Arc};

use crate::{folder, queue::table::Table, storage::is_full};

const MAGIC_V1: u64 = 0x524D_5154_0000_0001;
const MAGIC: u64 = 0x524D_5154_0000_0002;
const NAME: &str = "queuetails";

/// The file's content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tails {
    pub(crate) log_end: u64,
    pub(crate) log_min: u64,
    pub(crate) queues: Vec<QueueTail>,
}

/// The entries that one queue had in its files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QueueTail {
    pub(crate) topic: Arc<str>,
    pub(crate) id: u32,
    /// `u64::MAX` if it is not known.
    pub(crate) min: u64,
    pub(crate) next: u64,
}

impl Tails {
    /// What the queue files hold, once all entries of the records in `log` are written.
    pub(crate) fn of(table: &Table, log: std::ops::Range<u64>) -> Self {
        let all = table.all();
        let queues = all.iter().filter_map(|queue| {
            let written = queue.written()?;
            Some(QueueTail {
                topic: Arc::clone(&queue.topic),
                id: queue.id,
                min: written.start,
                next: written.end,
            })
        });
        Self {
            log_end: log.end,
            log_min: log.start,
            queues: queues.collect(),
        }
    }

    pub(crate) fn load(root: &Path) -> Option<Self> {
        Self::decode(&fs::read(root.join(NAME)).ok()?)
    }

    pub(crate) fn save(&self, root: &Path) -> io::Result<()> {
        folder::replace(&root.join(NAME), &self.encode())
    }

    /// The same, but a full disk keeps the hint it has, as after a crash.
    pub(crate) fn save_if_room(&self, root: &Path) -> io::Result<()> {
        match self.save(root) {
            Err(error) if is_full(&error) => {
                tracing::warn!(
                    %error,
                    "not enough disk space to record the end offsets of the queues"
                );
                Self::forget_behind(root, self.log_end)
            }
            saved => saved,
        }
    }

    /// Removes a hint that speaks of more log than there is: other records will stand there.
    pub(crate) fn forget_behind(root: &Path, log_end: u64) -> io::Result<()> {
        if Self::load(root).is_none_or(|old| old.log_end <= log_end) {
            return Ok(());
        }
        fs::remove_file(root.join(NAME))?;
        fs::File::open(root)?.sync_all()
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(24 + self.queues.len() * 40);
        bytes.extend_from_slice(&MAGIC.to_be_bytes());
        bytes.extend_from_slice(&self.log_end.to_be_bytes());
        bytes.extend_from_slice(&self.log_min.to_be_bytes());
        bytes.extend_from_slice(&(self.queues.len() as u32).to_be_bytes());
        for QueueTail {
            topic,
            id,
            min,
            next,
        } in &self.queues
        {
            let topic = &topic.as_bytes()[..topic.len().min(255)];
            bytes.push(topic.len() as u8);
            bytes.extend_from_slice(topic);
            bytes.extend_from_slice(&id.to_be_bytes());
            bytes.extend_from_slice(&next.to_be_bytes());
            bytes.extend_from_slice(&min.to_be_bytes());
        }
        let crc = crc32fast::hash(&bytes);
        bytes.extend_from_slice(&crc.to_be_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (body, crc) = bytes.split_at_checked(bytes.len().checked_sub(4)?)?;
        if crc32fast::hash(body).to_be_bytes() != crc {
            return None;
        }
        let mut rest = body;
        let mut take = |count: usize| -> Option<&[u8]> {
            let (part, later) = rest.split_at_checked(count)?;
            rest = later;
            Some(part)
        };
        let has_min = match u64::from_be_bytes(take(8)?.try_into().ok()?) {
            MAGIC => true,
            MAGIC_V1 => false,
            _ => return None,
        };
        let word = |bytes: &[u8]| bytes.try_into().map_or(u64::MAX, u64::from_be_bytes);
        let min_bytes = if has_min { 8 } else { 0 };
        let log_end = word(take(8)?);
        let log_min = word(take(min_bytes)?);
        let count = u32::from_be_bytes(take(4)?.try_into().ok()?);
        let mut queues = Vec::new();
        for _ in 0..count {
            let length = usize::from(*take(1)?.first()?);
            let topic = std::str::from_utf8(take(length)?).ok()?.into();
            let id = u32::from_be_bytes(take(4)?.try_into().ok()?);
            let next = u64::from_be_bytes(take(8)?.try_into().ok()?);
            let min = word(take(min_bytes)?);
            queues.push(QueueTail {
                topic,
                id,
                min,
                next,
            });
        }
        Some(Self {
            log_end,
            log_min,
            queues,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tail(topic: &str, id: u32, min: u64, next: u64) -> QueueTail {
        let topic = topic.into();
        QueueTail {
            topic,
            id,
            min,
            next,
        }
    }

    #[test]
    fn a_file_of_version_1_is_read() {
        let mut bytes = b"RMQT\0\0\0\x01\0\0\0\0\0\0\0\x09\0\0\0\x01\x01T\0\0\0\x07".to_vec();
        bytes.extend(4u64.to_be_bytes());
        bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
        let tails = Tails::decode(&bytes).unwrap();
        assert_eq!(tails.log_end, 9);
        assert_eq!(tails.queues, [tail("T", 7, u64::MAX, 4)]);
    }

    #[test]
    fn saved_tails_are_read_back_and_any_damage_ignores_them() {
        let dir = tempfile::tempdir().unwrap();
        let tails = Tails {
            log_end: 9,
            log_min: 2,
            queues: vec![tail("T", 0, 1, 4), tail("%RETRY%g", 7, 0, 5)],
        };
        tails.save(dir.path()).unwrap();
        assert_eq!(Tails::load(dir.path()), Some(tails.clone()));
        let bytes = tails.encode();
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert_eq!(Tails::decode(&flipped), None);
            assert_eq!(Tails::decode(&bytes[..at]), None);
        }
    }
}
