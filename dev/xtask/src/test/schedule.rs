//! Which steps run at the same time.
//!
//! **Invariant:** steps begin in their order. Most suites wait more than they compute, so they run side by
//! side, and work that only computes takes the processor time that they leave.

use crate::lanes::side_by_side;
use std::thread;

/// What may run beside a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// Nothing: it needs the whole computer, or the steps before it.
    Exclusive,
    /// The background: it has leases that must not run out.
    Alone,
    /// Its neighbours of the same kind too.
    Together,
    /// Whatever comes before the next exclusive step; it has a low priority.
    Background,
}

/// Cuts steps into stages, each of which ends before the next begins.
pub(super) fn stages<T>(steps: &[T], turn: fn(&T) -> Turn) -> impl Iterator<Item = &[T]> {
    steps.chunk_by(move |a, b| turn(a) != Turn::Exclusive && turn(b) != Turn::Exclusive)
}

/// Runs each step of a stage once.
pub(super) fn run_stage<T: Sync>(stage: &[T], turn: fn(&T) -> Turn, run: impl Fn(&T) + Sync) {
    let (background, others): (Vec<&T>, Vec<&T>) = stage
        .iter()
        .partition(|step| turn(step) == Turn::Background);
    thread::scope(|scope| {
        scope.spawn(|| background.into_iter().for_each(&run));
        let together = |step: &T| turn(step) == Turn::Together;
        for neighbours in others.chunk_by(|a, b| together(a) && together(b)) {
            side_by_side(neighbours, |step| run(step));
        }
    });
}

#[cfg(test)]
mod tests {
    use super::Turn::{Alone, Background, Exclusive, Together};
    use super::*;
    use std::sync::{Barrier, Mutex};

    #[test]
    fn an_exclusive_step_is_a_stage_of_its_own() {
        let steps = [Exclusive, Exclusive, Background, Alone, Together, Exclusive];
        let lengths: Vec<_> = stages(&steps, |turn| *turn).map(<[_]>::len).collect();
        assert_eq!(lengths, [1, 1, 3, 1]);
    }

    #[test]
    fn neighbours_meet_each_other_and_the_background_between_steps_that_are_alone() {
        let steps = [Background, Alone, Together, Together, Alone];
        let (meeting, ended) = (Barrier::new(3), Mutex::new(Vec::new()));
        let run = |turn: &Turn| {
            if *turn != Alone {
                meeting.wait();
            }
            if *turn != Background {
                ended.lock().unwrap().push(*turn);
            }
        };
        run_stage(&steps, |turn| *turn, run);
        assert_eq!(*ended.lock().unwrap(), steps[1..]);
    }
}
