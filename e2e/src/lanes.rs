//! Tests that mostly wait, some at a time. `xtask` has this file as a module too, for whole suites.
//!
//! **Invariant:** they begin in their order, and their results come in that order too.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// As many as two cores carry.
pub(crate) const LANES: usize = 3;

fn lanes(usual: usize) -> usize {
    // Unit tests have items that wait for each other.
    let given = std::env::var("E2E_LANES").ok().filter(|_| !cfg!(test));
    given.unwrap_or_default().parse().unwrap_or(usual).max(1)
}

/// What `run` makes of each item; `E2E_LANES` says how many run at a time.
pub(crate) fn side_by_side<T: Sync, R: Send + Sync>(
    items: &[T],
    run: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    side_by_side_in(LANES, items, run)
}

/// The same with another number of lanes, unless `E2E_LANES` is set.
pub(crate) fn side_by_side_in<T: Sync, R: Send + Sync>(
    usual: usize,
    items: &[T],
    run: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let lanes = lanes(usual);
    let work: Vec<_> = items.iter().map(|item| (item, OnceLock::new())).collect();
    let next = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..lanes.min(items.len()) {
            scope.spawn(|| {
                while let Some((item, result)) = work.get(next.fetch_add(1, Ordering::Relaxed)) {
                    result.get_or_init(|| run(item));
                }
            });
        }
    });
    work.into_iter()
        .filter_map(|(_, result)| result.into_inner())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_item_has_its_result_in_its_place() {
        let items: Vec<u32> = (0..100).collect();
        assert_eq!(side_by_side(&items, |item| *item), items);
    }
}
