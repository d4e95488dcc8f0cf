//! Topics, subscription groups and consumer offsets, as tables that derive from records of the log.
//!
//! **Invariant:** the rows are what the first `applied` records of the log make of empty tables.

use crate::volume::Entry;
use rmq_testing::Chance;

const KEYS: usize = 4;

/// What a record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Message,
    Topic(u8),
    Group(u8),
    Offset(u8),
}

impl Kind {
    pub(crate) fn random(rng: &mut Chance) -> Self {
        let key = rng.between(0, KEYS as u64 - 1) as u8;
        match rng.between(0, 31) {
            0 => Self::Topic(key),
            1 => Self::Group(key),
            2..=7 => Self::Offset(key),
            _ => Self::Message,
        }
    }
}

/// Each row holds the id of the record that set it last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tables {
    topics: [u64; KEYS],
    groups: [u64; KEYS],
    offsets: [u64; KEYS],
    pub(crate) applied: usize,
}

impl Tables {
    /// Applies the records that are new. A damaged one stops that until it is repaired.
    pub(crate) fn catch_up(&mut self, log: &[Entry]) {
        let new = log.iter().skip(self.applied);
        for entry in new.take_while(|entry| !entry.damaged) {
            self.apply(entry);
        }
    }

    fn apply(&mut self, entry: &Entry) {
        match entry.kind {
            Kind::Message => {}
            Kind::Topic(key) => self.topics[usize::from(key)] = entry.id,
            Kind::Group(key) => self.groups[usize::from(key)] = entry.id,
            Kind::Offset(key) => self.offsets[usize::from(key)] = entry.id,
        }
        self.applied += 1;
    }

    pub(crate) fn derive_from(&self, log: &[Entry]) -> bool {
        let mut expected = Self::default();
        for entry in log.iter().take(self.applied) {
            expected.apply(entry);
        }
        expected == *self
    }
}
