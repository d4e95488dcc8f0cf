//! What Java leaves of light queues: a consume queue for each, or a RocksDB database for all.
//!
//! **Invariant:** Java's files are read and never changed, so that Java can still open a folder that took no message.

use std::{path::Path, sync::Arc};

use rmq_protocol::message::Record;
use rmq_types::light;

use crate::{log::Chain, queue::table::Table};

/// A consume queue whose entries lead to records of other topics.
#[derive(Debug)]
pub(crate) struct Borrowed {
    pub(super) name: Arc<str>,
    pub(super) next: u64,
    pub(super) last_record: u64,
}

impl Borrowed {
    /// Takes such queues out of the table. An ordinary topic that merely has the prefix stays.
    pub(crate) fn detach_all(table: &Table, chain: &Chain) -> Vec<Self> {
        let mut names = table.topics();
        names.retain(|name| light::check(name).is_ok() && table.ids(name) == [0]);
        let detach = |name: Arc<str>| {
            let queue = table.get(&name, 0)?;
            let (next, last_record) = (queue.next(), queue.last_offset().unwrap_or(0));
            let bytes = chain.record_at(last_record);
            if bytes.is_ok_and(|it| Record::decode(&it).is_ok_and(|(it, _)| *it.topic == *name)) {
                return None;
            }
            table.detach(&name);
            Some(Self {
                name,
                next,
                last_record,
            })
        };
        names.into_iter().filter_map(detach).collect()
    }
}

/// Whether Java kept queues in RocksDB, where light ones cannot be seen.
pub(super) fn had_rocksdb(root: &Path) -> bool {
    let signs = ["consumequeue_rocksdb", "consumequeue/CURRENT"];
    signs.iter().any(|sign| root.join(sign).exists())
}
