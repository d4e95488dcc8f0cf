//! Which timer records are finished, in a few numbers.
//!
//! A time alone would not do: a record may reach the log after delivery has passed its due time, because
//! the clock stepped back or a new master's clock is behind. So each step names an offset as well.
//!
//! **Invariant:** progress only grows, and no step is contained in another.

use serde::{Deserialize, Serialize};

use crate::index::Key;

/// Every record that starts below `below` and sorts at or before `through` is finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Step {
    below: u64,
    through: Key,
}

impl Step {
    fn contains(&self, other: &Self) -> bool {
        other.below <= self.below && other.through <= self.through
    }
}

/// The timer records that were delivered, recalled or rolled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    steps: Vec<Step>,
}

impl Progress {
    /// The records below an offset that were due at `time` or before.
    pub fn until(time: i64, below: u64) -> Self {
        let mut progress = Self::default();
        progress.finish(below, Key::last_at(time));
        progress
    }

    pub(crate) fn finish(&mut self, below: u64, through: Key) {
        let step = Step { below, through };
        if !self.has(&step) {
            self.steps.retain(|old| !step.contains(old));
            self.steps.push(step);
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        for step in &other.steps {
            self.finish(step.below, step.through);
        }
    }

    pub(crate) fn includes(&self, other: &Self) -> bool {
        other.steps.iter().all(|step| self.has(step))
    }

    pub(crate) fn is_finished(&self, key: Key) -> bool {
        let mut steps = self.steps.iter();
        steps.any(|step| key.offset < step.below && key <= step.through)
    }

    /// Every record below this offset is finished, whenever it is due.
    pub(crate) fn floor(&self) -> u64 {
        let floor = self.steps.iter().find(|step| step.through == Key::MAX);
        floor.map_or(0, |step| step.below)
    }

    /// The latest due time that a delivery has passed.
    pub(crate) fn delivered_through(&self) -> i64 {
        let timed = self.steps.iter().filter(|step| step.through != Key::MAX);
        timed.map(|step| step.through.due).fold(i64::MIN, i64::max)
    }

    fn has(&self, step: &Step) -> bool {
        step.below == 0 || self.steps.iter().any(|old| old.contains(step))
    }
}
