//! Queues whose messages are all older than this broker's log: where each of them ended.
//!
//! A replica whose log does not begin at 0 asks its master, with question 10905 and that beginning. The
//! answer's body and the file are JSON: topic, then queue, then the offset behind its last message.
//!
//! **Invariant:** an end counts only messages before the log's beginning, which no election cuts; so a
//! queue that goes on there neither gives an offset twice nor leaves one out.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
};

use rmq_locks::{Mutex, rank};
use rmq_store::MessageStore;
use rmq_types::CommitLogOffset;

use crate::files::{self, Checksum, PersistError, read_json};

const FILE: &str = "oldQueues.json";

/// By topic and queue.
pub(crate) type Ends = BTreeMap<String, BTreeMap<u32, i64>>;

/// The ends that a master told.
#[derive(Debug)]
pub(crate) struct OldQueues {
    file: PathBuf,
    ends: Mutex<Ends, rank::Middle>,
    /// Held while the file is written, for which no pull waits.
    writing: Mutex<(), rank::Delivery>,
    complete: AtomicBool,
}

/// Where the queues ended when the log ended at `at`.
pub(crate) fn ends_at(store: &MessageStore, at: CommitLogOffset) -> Ends {
    let mut ends = Ends::new();
    for topic in store.topics_on_disk() {
        let queues = ends_of(store, &topic, at);
        if !queues.is_empty() {
            ends.insert(topic, queues);
        }
    }
    ends
}

/// The same for one topic.
pub(crate) fn ends_of(
    store: &MessageStore,
    topic: &str,
    at: CommitLogOffset,
) -> BTreeMap<u32, i64> {
    let queues = store.queues(topic).into_iter();
    let ends = queues.filter_map(|id| Some((id, store.queue_end_at(topic, id, at)?)));
    ends.filter(|(_, end)| *end > 0).collect()
}

fn retain(ends: &mut Ends, keep: impl Fn(&str, u32, i64) -> bool) {
    ends.retain(|topic, queues| {
        queues.retain(|queue, end| keep(topic, *queue, *end));
        !queues.is_empty()
    });
}

impl OldQueues {
    /// With its file in `folder`.
    pub(crate) fn open(folder: &Path) -> Self {
        let file = folder.join(FILE);
        let parse = |text: &[u8]| serde_json::from_slice::<Ends>(text);
        // Without it, the next master tells them again.
        let ends = read_json(&file, parse).ok().flatten().unwrap_or_default();
        Self {
            file,
            ends: Mutex::new(ends),
            writing: Mutex::default(),
            complete: AtomicBool::new(false),
        }
    }

    /// Whether this process has made sure that it lacks no end. After a start it has not: files may have been lost.
    pub(crate) fn is_complete(&self) -> bool {
        self.complete.load(Ordering::Acquire)
    }

    pub(crate) fn set_complete(&self, complete: bool) {
        self.complete.store(complete, Ordering::Release);
    }

    /// Where a queue ended; 0 if nobody said.
    pub(crate) fn end_of(&self, topic: &str, queue: u32) -> i64 {
        let ends = self.ends.lock();
        let end = ends.get(topic).and_then(|queues| queues.get(&queue));
        end.copied().unwrap_or(0)
    }

    /// All of them.
    pub(crate) fn all(&self) -> Ends {
        self.ends.lock().clone()
    }

    /// The topic, queue and end of those that the store has not reached.
    pub(crate) fn not_begun(&self, store: &MessageStore) -> Vec<(Box<str>, u32, i64)> {
        let mut found = Vec::new();
        for (topic, queues) in self.ends.lock().iter() {
            let next = store.next_queue_offsets(topic);
            let short = queues
                .iter()
                .filter(|(id, end)| next.get(**id as usize) < Some(*end));
            found.extend(short.map(|(id, end)| (topic.as_str().into(), *id, *end)));
        }
        found
    }

    /// Takes what a master told, as far as the store does not know it.
    pub(crate) fn take_over(
        &self,
        store: &MessageStore,
        mut told: Ends,
    ) -> Result<(), PersistError> {
        retain(&mut told, |topic, queue, end| {
            // A queue that was only begun is not on the disk.
            store.next_queue_offset(topic, queue) < Some(end) || self.end_of(topic, queue) > 0
        });
        self.change(|ends| *ends = told)
    }

    /// On a former member that now runs alone: its queues go on where they ended, as they would on a master.
    pub(crate) fn begin_alone(&self, store: &MessageStore) -> std::io::Result<()> {
        let kept = self.keep(|topic, _, _| store.deleted_below(topic).get() == 0);
        kept.map_err(|error| error.source)?;
        for (topic, queues) in self.all() {
            for (queue, end) in queues {
                store.begin_queue(&topic, queue, end)?;
            }
        }
        Ok(())
    }

    /// Forgets all but those to `keep`, which is asked with topic, queue and end.
    pub(crate) fn keep(&self, keep: impl Fn(&str, u32, i64) -> bool) -> Result<(), PersistError> {
        self.change(|ends| retain(ends, keep))
    }

    fn change(&self, change: impl FnOnce(&mut Ends)) -> Result<(), PersistError> {
        let _one = self.writing.lock();
        let mut ends = self.all();
        change(&mut ends);
        if ends != *self.ends.lock() {
            // Every member of the object is a topic, so there is no checksum. Every start asks the master again.
            let text = serde_json::json!(ends).to_string();
            files::write(&self.file, text.as_bytes(), Checksum::None)?;
            *self.ends.lock() = ends;
        }
        Ok(())
    }
}
