//! Rows as replicas and the file get them: batches, each of which is one line of JSON.
//!
//! **Invariant:** an entry is the whole state of its row, so applying it again changes nothing.

use std::sync::atomic::Ordering;

use rmq_store::NameMap;
use serde::{Deserialize, Serialize};

use super::{LightOffsets, Row, SHARDS};
use crate::metadata::Changes;

/// A batch takes no further shard once it has this many rows.
const ROWS_USUAL: usize = 2000;

/// A queue, a group, and the two numbers of their row unless it was removed.
type Entry = (String, String, Option<(i64, u64)>);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Batch {
    /// In the file: the number of the write that it belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) write: Option<i64>,
    pub(super) rows: Vec<Entry>,
}

impl Batch {
    pub(super) fn to_json(&self) -> Vec<u8> {
        // Texts and numbers can always be written.
        serde_json::to_vec(self).unwrap_or_default()
    }
}

impl LightOffsets {
    /// Its name in the log.
    pub(crate) const NAME: &str = "lightOffsets";

    fn add_entry(&self, batch: &mut Batch, key: &str, row: Option<Row>) {
        let numbers = row.map(|it| (it.mark, it.as_of));
        let names = self.keys.names(key);
        (batch.rows).extend(names.map(|(queue, group)| (queue, group, numbers)));
    }

    /// Takes the keys out of `changed`, and yields their rows as they are then.
    pub(super) fn drain<'a>(&'a self, changed: &'a NameMap<()>) -> impl Iterator<Item = Batch> {
        let mut shards = 0..if changed.is_empty() {
            0
        } else {
            changed.shards()
        };
        std::iter::from_fn(move || {
            let mut keys = Vec::new();
            while keys.len() < ROWS_USUAL
                && let Some(shard) = shards.next()
            {
                changed.retain(shard, |key, ()| {
                    keys.push(key.to_owned());
                    false
                });
            }
            let mut batch = Batch::default();
            for key in &keys {
                self.add_entry(&mut batch, key, self.rows.get(key));
            }
            (!keys.is_empty()).then_some(batch)
        })
    }

    /// The rows from the shard `first` on, and the shard at which the next batch begins.
    fn batch_from(&self, first: usize) -> (Batch, Option<usize>) {
        let mut batch = Batch::default();
        for shard in first..SHARDS {
            if batch.rows.len() >= ROWS_USUAL {
                return (batch, Some(shard));
            }
            for (key, row) in self.rows_in(shard, |_| true) {
                self.add_entry(&mut batch, &key, Some(row));
            }
        }
        (batch, None)
    }

    /// Every row, in at least one batch.
    pub(super) fn batches(&self) -> impl Iterator<Item = Batch> {
        let mut next = Some(0);
        std::iter::from_fn(move || {
            let batch;
            (batch, next) = self.batch_from(next?);
            Some(batch)
        })
    }

    /// A line of the whole table, and the number of the next page. The first page has the number 0.
    pub(crate) fn page(&self, number: usize) -> (Vec<u8>, Option<usize>) {
        let (batch, next) = self.batch_from(number);
        let mut line = batch.to_json();
        line.push(b'\n');
        (line, next)
    }

    /// Remembers from now on what replicas have not heard of.
    pub(crate) fn note_changes(&self) {
        self.has_replicas.store(true, Ordering::Release);
    }

    /// Queues that.
    pub(crate) fn queue_changes(&self, out: &Changes) {
        for batch in self.drain(&self.untold) {
            out.push(Self::NAME, batch.to_json());
        }
    }

    /// Queues every row.
    pub(crate) fn queue_whole(&self, out: &Changes) {
        for batch in self.batches().filter(|it| !it.rows.is_empty()) {
            out.push(Self::NAME, batch.to_json());
        }
    }

    /// The rows of a batch under their keys.
    pub(super) fn keyed(&self, batch: Batch) -> impl Iterator<Item = (String, Option<Row>)> {
        batch
            .rows
            .into_iter()
            .filter_map(|(queue, group, numbers)| {
                let row = numbers.map(|(mark, as_of)| Row { mark, as_of });
                Some((self.keys.make(&queue, &group)?, row))
            })
    }

    /// Sets the rows of a batch, and reports each key.
    fn apply(&self, batch: Batch, mut applied: impl FnMut(&str)) {
        for (key, row) in self.keyed(batch) {
            self.rows.update(&key, |current| *current = row);
            applied(&key);
        }
    }

    /// Takes over a change that a master has queued.
    pub(crate) fn follow(&self, change: &[u8]) -> serde_json::Result<()> {
        self.apply(serde_json::from_slice(change)?, |key| {
            self.unsaved.insert(key, ());
        });
        Ok(())
    }

    /// Replaces the table by the pages of a master's.
    pub(crate) fn take_over(&self, pages: &[u8]) -> serde_json::Result<()> {
        // The file must not be written from half of them.
        let mut file = self.file.lock();
        let had_rows = !self.rows.is_empty();
        (0..SHARDS).for_each(|shard| self.rows.retain(shard, |_, _| false));
        let mut batches = serde_json::Deserializer::from_slice(pages).into_iter::<Batch>();
        let outcome = batches.try_for_each(|batch| batch.map(|it| self.apply(it, |_| {})));
        file.is_outdated |= had_rows || !self.rows.is_empty();
        outcome
    }

    /// Takes those rows from the pages of another member's table that are missing or older here.
    pub(crate) fn merge(&self, pages: &[u8]) -> serde_json::Result<()> {
        for batch in serde_json::Deserializer::from_slice(pages).into_iter::<Batch>() {
            let mut batch = batch?;
            batch.rows.retain(|(queue, group, theirs)| {
                self.row(queue, group).map(|it| it.as_of) < theirs.map(|(_, as_of)| as_of)
            });
            self.apply(batch, |key| self.note(key));
        }
        Ok(())
    }
}
