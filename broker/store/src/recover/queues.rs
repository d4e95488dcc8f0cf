//! Finds the queues of a folder, and where each begins and ends.
//!
//! **Invariant:** changes no file. The threads only read; the table is filled when all of them have succeeded.

use std::{fs, io, panic::resume_unwind, thread};

use rmq_types::{TopicName, light};
use rustc_hash::{FxHashMap, FxHashSet};

use super::Recovery;
use crate::{
    platform,
    queue::{
        files::QueueName,
        load::{self, Loaded},
        table::{QUEUES_MAX, Table},
    },
    tails::{QueueTail, Tails},
};

/// With a cold cache each queue costs two reads, and a volume serves many at once. So this does not follow the cores.
const THREADS_MAX: usize = 16;
const TOPICS_PER_THREAD_MIN: usize = 64;

struct Found<'a> {
    topic: &'a str,
    queue_id: u32,
    loaded: Loaded,
}

/// What the threads share.
struct Loader<'a> {
    table: &'a Table,
    hints: FxHashMap<(&'a str, u32), &'a QueueTail>,
    /// No log file has expired since the hints were saved, so no queue should have lost its first files.
    has_same_start: bool,
    log_min: u64,
    trusted: u64,
}

impl Recovery<'_> {
    /// `imported` says that Java's folders of lite topics were read at an earlier start.
    pub(super) fn load_queues(&mut self, tails: Option<&Tails>, imported: bool) -> io::Result<()> {
        let listed = tails.iter().flat_map(|tails| &tails.queues);
        let loader = Loader {
            table: &self.table,
            hints: listed.map(|tail| ((&*tail.topic, tail.id), tail)).collect(),
            has_same_start: tails.is_some_and(|tails| tails.log_min == self.log_min()),
            log_min: self.log_min(),
            trusted: self.trusted,
        };
        let topics = loader.topics(imported)?;
        for found in loader.load_in_parallel(&topics)? {
            let queue = self.table.insert(found.topic, found.queue_id, found.loaded);
            if found.loaded.stale {
                self.stale.push(queue);
            }
        }
        Ok(())
    }
}

impl Loader<'_> {
    fn topics(&self, imported: bool) -> io::Result<Vec<String>> {
        let listed: FxHashSet<&str> = self.hints.keys().map(|(topic, _)| *topic).collect();
        let mut topics = Vec::new();
        for folder in fs::read_dir(self.table.files.dir())? {
            let folder = folder?;
            let Ok(name) = folder.file_name().into_string() else {
                continue;
            };
            let is_legal = TopicName::check(&name).is_ok() || light::check(&name).is_ok();
            let is_left_over = imported && light::is_light(&name) && !listed.contains(&*name);
            if is_legal && !is_left_over && folder.file_type()?.is_dir() {
                topics.push(name);
            }
        }
        Ok(topics)
    }

    fn load_in_parallel<'t>(&self, topics: &'t [String]) -> io::Result<Vec<Found<'t>>> {
        let share = TOPICS_PER_THREAD_MIN.max(topics.len().div_ceil(THREADS_MAX));
        let mut shares = topics.chunks(share);
        let own = shares.next().unwrap_or_default();
        thread::scope(|scope| {
            let mut others = Vec::new();
            for topics in shares {
                let builder = thread::Builder::new().name("store-open".to_owned());
                others.push(builder.spawn_scoped(scope, || {
                    // With a warm cache these threads never wait, and would starve other servers on the host.
                    platform::lower_thread_priority();
                    self.load_topics(topics)
                })?);
            }
            let mut found = self.load_topics(own)?;
            for other in others {
                found.extend(other.join().unwrap_or_else(|panic| resume_unwind(panic))?);
            }
            Ok(found)
        })
    }

    fn load_topics<'t>(&self, topics: &'t [String]) -> io::Result<Vec<Found<'t>>> {
        let mut found = Vec::new();
        for topic in topics {
            for folder in fs::read_dir(self.table.files.dir().join(topic))? {
                let number = folder?.file_name().to_str().and_then(|it| it.parse().ok());
                if let Some(queue_id) = number.filter(|id| *id < QUEUES_MAX) {
                    found.push(Found {
                        topic,
                        queue_id,
                        loaded: self.load_queue(topic, queue_id)?,
                    });
                }
            }
        }
        Ok(found)
    }

    fn load_queue(&self, topic: &str, queue_id: u32) -> io::Result<Loaded> {
        let files = &self.table.files;
        let hint = self.hints.get(&(topic, queue_id));
        let name = QueueName {
            topic,
            queue_id,
            serial: self.table.next_serial(),
        };
        let mut loaded = load::load(files, name, self.trusted, hint.map(|hint| hint.next))?;
        if let Some(hint) = hint.filter(|_| self.has_same_start && loaded.last_offset.is_some()) {
            // If its first files are gone, their entries are rebuilt when they are needed.
            loaded.min = loaded.min.min(hint.min);
        }
        loaded.skip_expired(files, name, self.log_min);
        files.close(name.serial);
        Ok(loaded)
    }
}
