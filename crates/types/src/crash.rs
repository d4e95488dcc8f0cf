//! Telling a process that has crashed from one that somebody has ended.

const SIGILL: i32 = 4;
const SIGTRAP: i32 = 5;
const SIGABRT: i32 = 6;
const SIGBUS: i32 = if cfg!(target_os = "linux") { 7 } else { 10 };
const SIGFPE: i32 = 8;
const SIGSEGV: i32 = 11;

/// Whether a process that ends by this signal has ended through its own fault.
#[must_use]
pub const fn is_crash_signal(signal: i32) -> bool {
    matches!(
        signal,
        SIGILL | SIGTRAP | SIGABRT | SIGBUS | SIGFPE | SIGSEGV
    )
}
