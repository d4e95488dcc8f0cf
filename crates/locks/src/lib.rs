//! Locks with a rank, and the rule of which code may wait for the disk.
//!
//! Debug builds check three rules:
//!
//! 1. A thread takes locks in the order of [`rank`], and at most one of each rank.
//! 2. A thread calls [`disk_access`] only under locks whose rank may be held across the disk.
//! 3. Code inside [`without_disk`] neither accesses the disk nor waits for a lock of such a rank.
//!
//! A violation prints both places and aborts the process, because a background thread or a task would swallow a panic.
//! The report is also appended to the file that `ROCKETMQ_TEST_CRASHES` names, for tests that restart processes.
//!
//! If `ROCKETMQ_TEST_LOCK_SURVEY` names a file, nothing aborts. Every violation and every nesting of locks is appended to
//! that file instead, so that one run of the tests shows which rank a new lock needs.
//!
//! **Invariant:** in a release build the checks are empty, and each type has the size and the code of its `parking_lot`
//! original.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[cfg_attr(not(debug_assertions), path = "unchecked.rs")]
mod check;
mod mutex;
pub mod rank;
mod rw_lock;
#[cfg(test)]
#[cfg(debug_assertions)]
mod tests;

pub use mutex::{Condvar, Mutex, MutexGuard};
pub use rw_lock::{RwLock, RwLockReadGuard, RwLockWriteGuard};

/// Declares that the caller is about to read, write or sync a file.
#[inline]
#[cfg_attr(debug_assertions, track_caller)]
pub fn disk_access() {
    check::disk_access();
}

/// Runs `work`, which must go on while the disk hangs. `name` identifies it in the report of a violation.
#[inline]
pub fn without_disk<T>(name: &'static str, work: impl FnOnce() -> T) -> T {
    let _scope = check::DiskBan::set(Some(name));
    work()
}

/// Runs every step of `task` inside [`without_disk`]. The tasks that it spawns are not covered.
#[cfg(debug_assertions)]
pub fn task_without_disk<F: Future>(
    name: &'static str,
    task: F,
) -> impl Future<Output = F::Output> {
    let mut task = Box::pin(task);
    std::future::poll_fn(move |cx| without_disk(name, || task.as_mut().poll(cx)))
}

/// Returns `task`: a release build checks nothing.
#[cfg(not(debug_assertions))]
pub fn task_without_disk<F: Future>(
    _name: &'static str,
    task: F,
) -> impl Future<Output = F::Output> {
    task
}

/// Suspends [`without_disk`] for `work`. The caller must have moved the other tasks of this thread elsewhere.
#[inline]
pub fn allow_disk<T>(work: impl FnOnce() -> T) -> T {
    let _scope = check::DiskBan::set(None);
    work()
}

/// Checks, before a callback, that this thread holds no lock of rank `R` or of a later rank.
#[inline]
#[cfg_attr(debug_assertions, track_caller)]
pub fn assert_none_held_from<R: rank::Rank>() {
    check::none_held_from(R::LEVEL);
}
