//! Reduces a life that fails to the steps that it needs.
//!
//! **Invariant:** the result is a life that was seen to fail.

use super::step::{Life, Step};

/// Removes ever shorter runs of steps. `fails` plays a life, and returns the position of the step that failed.
pub(super) fn shrink(
    life: &Life,
    failed: usize,
    mut fails: impl FnMut(&Life) -> Option<usize>,
) -> Life {
    let up_to =
        |life: &Life, last: usize| Life::of(life.steps().iter().copied().take(last + 1).collect());
    let mut life = up_to(life, failed);
    let mut length = life.steps().len();
    while length > 1 {
        length = length.min(life.steps().len()).div_ceil(2);
        // From the end, because a later step may need an earlier one.
        let mut end = life.steps().len();
        while end > 0 {
            let removed = end.saturating_sub(length)..end;
            let steps = life.steps().iter().copied().enumerate();
            let kept =
                steps.filter(|(index, step)| *step == Step::Start || !removed.contains(index));
            let shorter = Life::of(kept.map(|(_, step)| step).collect());
            if shorter != life
                && let Some(failed) = fails(&shorter)
            {
                life = up_to(&shorter, failed);
            }
            end = removed.start.min(life.steps().len());
        }
    }
    life
}
