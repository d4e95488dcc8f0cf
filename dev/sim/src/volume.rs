//! The volume of a broker: its log, the files beside it, and what faults leave of them.
//!
//! **Invariant:** what was flushed survives a power cut; what was only written survives the end of a
//! process, and any prefix of it survives a power cut.

use rmq_testing::Chance;
use std::collections::BTreeMap;

use rmq_replica::{EpochStart, Epochs, Record};
use rmq_types::{
    BrokerId, CommitLogOffset, MasterEpoch,
    member::{Discard, GroupVersion, HistoryId, VolumeId},
};

use crate::{
    faults::Part,
    tables::{Kind, Tables},
};

/// Bytes of every record.
pub(crate) const RECORD_BYTES: u64 = 10;
/// The most records that are deleted from the beginning of a log at one time.
const DELETED_MAX: u64 = 20;
/// Records that another cluster wrote have ids from here on.
const FOREIGN_IDS: u64 = 1 << 40;

pub(crate) fn offset_of(index: usize) -> CommitLogOffset {
    CommitLogOffset::new(index as u64 * RECORD_BYTES)
}

pub(crate) fn index_of(offset: CommitLogOffset) -> usize {
    (offset.get() / RECORD_BYTES) as usize
}

/// One record of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) id: u64,
    /// For the checker: the record behind which its master wrote it.
    pub(crate) previous: u64,
    pub(crate) kind: Kind,
    /// Its checksum fails.
    pub(crate) damaged: bool,
}

impl Entry {
    pub(crate) fn is_foreign(&self) -> bool {
        self.id >= FOREIGN_IDS
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Volume {
    pub(crate) log: Vec<Entry>,
    pub(crate) flushed: usize,
    /// So many of the oldest records were deleted. They stay in `log` as damaged ones until they are fetched again.
    pub(crate) deleted: usize,
    /// The checkpoint: how many records the log had, and its confirm offset.
    pub(crate) checkpointed: usize,
    pub(crate) confirmed: CommitLogOffset,
    /// The log may lack acknowledged records.
    pub(crate) lacking: bool,
    /// The last process did not shut down in order.
    pub(crate) in_use: bool,
    pub(crate) epochs: Epochs,
    pub(crate) membership: Option<Record>,
    pub(crate) id: Option<BrokerId>,
    /// The id that the broker is applying for, with its check code.
    pub(crate) asked_id: Option<(BrokerId, String)>,
    pub(crate) tables: Tables,
    /// How many records the tables had applied, kept in a file of its own.
    pub(crate) tables_mark: usize,
    pub(crate) read_only: bool,
    /// It has no room for the whole log.
    pub(crate) filled: bool,
    /// For the checker: the volume went back in time, and nothing on it says so.
    pub(crate) restored: bool,
    /// For the checker: its list of epochs was deleted, so its log may be beyond comparison.
    pub(crate) lost_epochs: bool,
    /// The log before a truncation that a planted bug did not make durable.
    pub(crate) untruncated: Vec<Entry>,
}

impl Volume {
    /// A volume of a group with the same name in another cluster.
    pub(crate) fn foreign(rng: &mut Chance) -> Self {
        let mut volume = Self::default();
        let first = FOREIGN_IDS + (rng.number() >> 30);
        let records = rng.between(1, 800);
        for id in first..first + records {
            volume.write(id, Kind::Message);
        }
        let epochs = rng.between(1, 6);
        let entries = (0..epochs).map(|index| EpochStart {
            epoch: MasterEpoch::new(index as i32 + 1),
            start: offset_of((records * index / epochs) as usize),
        });
        volume.epochs = Epochs::from_entries(entries).expect("the entries are in order");
        volume.flush(volume.end(), Tables::default());
        let id = BrokerId::new(rng.between(1, 3));
        let address = |id: u64| format!("elsewhere{id}");
        let members: BTreeMap<_, _> = (1..=3).map(|id| (BrokerId::new(id), address(id))).collect();
        volume.id = Some(id);
        volume.membership = Some(Record {
            volume: VolumeId(rng.number()),
            history: Some(HistoryId(rng.number())),
            fenced: MasterEpoch::new(epochs as i32 - 1),
            discard: Discard::default(),
            address: address(id.get()),
            members,
            known: GroupVersion::default(),
            left_at: None,
        });
        volume
    }

    pub(crate) fn is_foreign(&self) -> bool {
        self.log.first().is_some_and(Entry::is_foreign)
    }

    pub(crate) fn has_run_alone(&self) -> bool {
        let record = self.membership.as_ref();
        record.is_some_and(|record| record.left_at.is_some())
    }

    /// Whether this is a snapshot from when the record at `index`, which its broker took alone, was not the group's yet.
    pub(crate) fn has_forgotten_sharing(&self, index: usize) -> bool {
        let left_at = self.membership.as_ref().and_then(|record| record.left_at);
        self.restored && left_at.is_some_and(|left_at| left_at <= offset_of(index).get())
    }

    /// How many records lie before the beginning of the log.
    pub(crate) fn start(&self) -> usize {
        let oldest = &self.log[..self.deleted.min(self.log.len())];
        let last_gone = oldest.iter().rposition(|entry| entry.damaged);
        last_gone.map_or(0, |index| index + 1)
    }

    pub(crate) fn end(&self) -> CommitLogOffset {
        offset_of(self.log.len())
    }

    pub(crate) fn last_id(&self) -> u64 {
        self.log.last().map_or(0, |last| last.id)
    }

    pub(crate) fn write(&mut self, id: u64, kind: Kind) {
        self.log.push(Entry {
            id,
            previous: self.last_id(),
            kind,
            damaged: false,
        });
    }

    pub(crate) fn flush(&mut self, confirmed: CommitLogOffset, tables: Tables) {
        if self.read_only {
            return;
        }
        self.flushed = self.log.len();
        self.checkpointed = self.flushed;
        self.confirmed = confirmed;
        self.tables = tables;
        self.tables_mark = tables.applied;
    }

    /// The log ends here, durably. Returns what was removed.
    pub(crate) fn truncate(&mut self, end: CommitLogOffset) -> Vec<Entry> {
        let removed = self.log.split_off(index_of(end));
        self.fit_checkpoint();
        removed
    }

    fn fit_checkpoint(&mut self) {
        self.flushed = self.log.len();
        self.checkpointed = self.flushed;
        self.confirmed = self.confirmed.min(self.end());
        if self.tables.applied > self.log.len() {
            self.tables = Tables::default();
            self.tables_mark = 0;
        }
    }

    /// What the store does when it opens.
    pub(crate) fn recover(&mut self) {
        let tail = std::mem::take(&mut self.untruncated);
        self.log.extend(tail.into_iter().skip(self.log.len()));
        self.lacking |= self.log.len() < self.checkpointed;
        self.fit_checkpoint();
        self.in_use = true;
    }

    pub(crate) fn lose_power(&mut self, rng: &mut Chance, sync_flush: bool) {
        let kept = rng.between(self.flushed as u64, self.log.len() as u64);
        self.log.truncate(kept as usize);
        self.flushed = self.log.len();
        self.lacking |= self.in_use && !sync_flush;
    }

    pub(crate) fn delete(&mut self, part: Part, rng: &mut Chance) {
        match part {
            Part::Log => self.log.clear(),
            Part::LogTail => {
                let kept = rng.between(0, self.flushed as u64) as usize;
                // The checkpoint may be older than the records that are gone.
                self.restored |= kept >= self.checkpointed;
                self.log.truncate(kept);
            }
            Part::LogHead => {
                let gone = rng.between(0, DELETED_MAX.min(self.flushed as u64 / 2)) as usize;
                self.deleted = self.deleted.max(gone);
                for entry in &mut self.log[..gone] {
                    entry.damaged = true;
                }
            }
            Part::Epochs => {
                self.epochs = Epochs::default();
                self.lost_epochs = true;
            }
            Part::Membership => self.membership = None,
            Part::BrokerId => self.id = None,
            Part::Tables => self.tables = Tables::default(),
        }
        self.flushed = self.flushed.min(self.log.len());
    }

    /// Damages a record that is on the disk, more often a recent one.
    pub(crate) fn flip_bit(&mut self, rng: &mut Chance) {
        let Some(last) = (self.flushed as u64).checked_sub(1) else {
            return;
        };
        let first = if rng.one_in(2) {
            0
        } else {
            last.saturating_sub(10)
        };
        self.log[rng.between(first, last) as usize].damaged = true;
    }
}
