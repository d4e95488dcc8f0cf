//! The messages that wait in the delay levels, counted by topic.
//!
//! **Invariant:** only a record names its topic. The counts of full blocks are remembered, so a list that could not read
//! everything is completed by later ones.

use std::collections::BTreeMap;

use rmq_protocol::{
    body::{DelayOffsets, HoldingKind},
    message::properties::{self, names},
};
use rmq_types::system::{RETRY_PREFIX, SCHEDULE_TOPIC};

use super::Delays;
use crate::shared::{Tally, copy};

const BLOCK_RECORDS: i64 = 1024;
/// Bounds the memory. Later blocks are read every time.
const BLOCKS_MAX: usize = 65_536;

/// What earlier lists have read.
#[derive(Debug, Default)]
pub(super) struct Counted {
    /// The store's count of deleted topics, whose messages are left out.
    deletions: u64,
    /// By queue and first offset.
    blocks: BTreeMap<(u32, i64), BTreeMap<String, i64>>,
}

impl Delays {
    /// Adds the messages that were not delivered as of `progress`. Waits for the disk.
    pub(crate) fn add_holdings(&self, progress: &DelayOffsets, tally: &mut Tally<'_>) {
        let (store, mut counted) = (&self.shared.store, self.counted.lock());
        let (deletions, mut known) = (store.deletions(), std::mem::take(&mut counted.blocks));
        if std::mem::replace(&mut counted.deletions, deletions) != deletions {
            known.clear();
        }
        for queue in store.queues(SCHEDULE_TOPIC) {
            let bounds = store
                .queue_bounds(SCHEDULE_TOPIC, queue)
                .unwrap_or_default();
            let delivered = progress.offset_table.get(&(queue as i32 + 1));
            let mut from = delivered.copied().unwrap_or(0).max(bounds.min);
            while from < bounds.max {
                let to = (from - from % BLOCK_RECORDS + BLOCK_RECORDS).min(bounds.max);
                let counts = known.remove(&(queue, from));
                let Some(counts) = counts.or_else(|| self.count((queue, from, to), tally)) else {
                    break;
                };
                for (topic, count) in &counts {
                    let group = topic.strip_prefix(RETRY_PREFIX);
                    let kind = group.map_or(HoldingKind::Delayed, |_| HoldingKind::Retry);
                    tally.add(kind, topic, group, *count);
                }
                if to - from == BLOCK_RECORDS && counted.blocks.len() < BLOCKS_MAX {
                    counted.blocks.insert((queue, from), counts);
                }
                from = to;
            }
        }
    }

    fn count(
        &self,
        (queue, from, to): (u32, i64, i64),
        tally: &mut Tally<'_>,
    ) -> Option<BTreeMap<String, i64>> {
        let (shared, mut counts) = (&*self.shared, BTreeMap::new());
        let block = (SCHEDULE_TOPIC, queue, from..to);
        let is_whole = tally.read(shared, HoldingKind::Delayed, block, |_, record| {
            if let Some(topic) = properties::get_str(record.properties, names::REAL_TOPIC)
                && copy::target_queue(shared, record, topic, 0).is_some()
            {
                *counts.entry(topic.to_owned()).or_default() += 1;
            }
        });
        is_whole.then_some(counts)
    }
}
