//! A guard against re-entry.

use std::{cell::Cell, thread::LocalKey};

/// Does `work` unless this thread is at it already, which `busy` remembers: the call that is under way sees
/// to what is new as well. A panic ends it like a return, for its thread may serve others.
pub(crate) fn unless_nested(busy: &'static LocalKey<Cell<bool>>, work: impl FnOnce()) {
    struct Ends(&'static LocalKey<Cell<bool>>);
    impl Drop for Ends {
        fn drop(&mut self) {
            self.0.set(false);
        }
    }
    if !busy.replace(true) {
        let _ends = Ends(busy);
        work();
    }
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;

    use super::*;

    thread_local! {
        static BUSY: Cell<bool> = const { Cell::new(false) };
    }

    #[test]
    fn work_within_the_same_work_is_left_to_it_and_a_panic_ends_it() {
        let panicked = catch_unwind(|| unless_nested(&BUSY, || panic!("on purpose")));
        assert!(panicked.is_err());
        let (outer, inner) = (Cell::new(0), Cell::new(0));
        unless_nested(&BUSY, || {
            outer.set(outer.get() + 1);
            unless_nested(&BUSY, || inner.set(inner.get() + 1));
        });
        assert_eq!((outer.get(), inner.get()), (1, 0));
    }
}
