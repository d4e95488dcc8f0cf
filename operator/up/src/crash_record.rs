//! The file in which the processes of an end-to-end test record their crashes.
//!
//! `up` restarts a role that crashes, so a test could pass all the same. Its runner therefore names a file in
//! `ROCKETMQ_TEST_CRASHES`, and fails if that has a line.
//!
//! **Invariant:** only a debug build writes to it.

use std::fmt::Arguments;
use std::fs::File;
use std::io::Write as _;

/// Appends a line to that file, if there is one.
pub fn record_crash(what: Arguments<'_>) {
    if cfg!(debug_assertions)
        && let Some(path) = std::env::var_os("ROCKETMQ_TEST_CRASHES")
        && let Ok(mut file) = File::options().create(true).append(true).open(path)
    {
        // In one write, because other processes append too.
        let _ = file.write_all(format!("{what}\n").as_bytes());
    }
}
