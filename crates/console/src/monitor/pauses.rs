//! How long writes paused at each change of master.
//!
//! Controllers record when they elect, but not when writes stop and resume. A switchover from the
//! console measures its pause. For any other change, the time between two surveys that found the
//! group writable is an upper bound.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Range,
};

use serde::Serialize;

const EPOCHS_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Pause {
    millis: i64,
    /// False for an upper bound.
    exact: bool,
}

#[derive(Default)]
pub(crate) struct Pauses(HashMap<String, GroupPauses>);

#[derive(Default)]
struct GroupPauses {
    /// The epoch and the time at which the group was last seen writable.
    writable: Option<(i32, i64)>,
    by_epoch: BTreeMap<i32, Pause>,
}

impl Pauses {
    /// Notes that a group was writable at some time during `survey`.
    pub(super) fn saw_writable(&mut self, broker: &str, epoch: i32, survey: &Range<i64>) {
        let group = self.0.entry(broker.to_owned()).or_default();
        if let Some((previous, since)) = group.writable.replace((epoch, survey.start))
            && previous < epoch
        {
            group.by_epoch.entry(epoch).or_insert(Pause {
                millis: survey.end - since,
                exact: false,
            });
        }
        if group.by_epoch.len() > EPOCHS_MAX {
            group.by_epoch.pop_first();
        }
    }

    /// Surveys have stopped, so the next one bounds no pause.
    pub(super) fn interrupt(&mut self) {
        for group in self.0.values_mut() {
            group.writable = None;
        }
    }

    pub(crate) fn measured(&mut self, broker: &str, epoch: i32, millis: i64) {
        self.0
            .entry(broker.to_owned())
            .or_default()
            .by_epoch
            .insert(
                epoch,
                Pause {
                    millis,
                    exact: true,
                },
            );
    }

    pub(super) fn before(&self, broker: &str, epoch: i32) -> Option<Pause> {
        self.0.get(broker)?.by_epoch.get(&epoch).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_bounded_by_two_surveys_unless_it_was_measured() {
        let mut pauses = Pauses::default();
        pauses.saw_writable("a", 1, &(0..10));
        pauses.saw_writable("a", 1, &(1000..1010));
        pauses.saw_writable("a", 2, &(4000..4010));
        pauses.measured("a", 3, 40);
        pauses.saw_writable("a", 3, &(5000..5010));
        assert_eq!(pauses.before("a", 1), None);
        assert_eq!(
            pauses.before("a", 2),
            Some(Pause {
                millis: 3010,
                exact: false
            })
        );
        assert_eq!(
            pauses.before("a", 3),
            Some(Pause {
                millis: 40,
                exact: true
            })
        );
    }
}
