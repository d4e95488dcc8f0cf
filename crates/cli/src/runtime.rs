//! The async runtime of a sub-command.

use anyhow::Context as _;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// A runtime on the calling thread.
pub(crate) fn single() -> anyhow::Result<Runtime> {
    named("worker", 1)
}

/// One thread runs its tasks in the order in which they were woken: a connection's task comes after all
/// that have something for it, and sends that in one write. Each of several threads goes on with the task
/// that was woken last, which is a write for every message.
pub(crate) fn named(name: &str, threads: usize) -> anyhow::Result<Runtime> {
    let mut builder = if threads == 1 {
        Builder::new_current_thread()
    } else {
        Builder::new_multi_thread()
    };
    builder
        .worker_threads(threads)
        .thread_name(name)
        // A worker's heap keeps what other threads have freed in it until the worker ends. With a longer time, periodic
        // jobs would keep the workers of a burst alive.
        .thread_keep_alive(Duration::from_secs(2))
        .enable_all()
        .build()
        .context("cannot start the async runtime")
}
