//! Timer messages: which are pending, and what a master appends to its log when they are due.
//!
//! The commit log is the only source of truth. It holds the timer records and, behind each batch of
//! deliveries, the master's [`Progress`]. Every member of a group derives an index from the confirmed
//! part of its log ([`Timers::follow`]). The master also acts on that index ([`Timers::lead`]), and learns
//! of its own actions from the log, as its replicas do.
//!
//! Layer 1: pure. The log, the index files and the time are supplied by the caller. Times are
//! milliseconds since the Unix epoch, and offsets are commit log offsets.
//!
//! **Invariant:** a timer is never delivered before it is due, and is delivered again only if the log
//! has its delivery but lost the progress record behind it.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod files;
mod index;
mod log;
mod progress;
#[cfg(test)]
mod tests;
mod timers;

pub use files::{Files, MemoryFiles};
pub use index::{IndexError, TopicTimers};
pub use log::{Anchor, Chunk, Destination, Log, Record, Timer, TimerKind, Unavailable};
pub use progress::Progress;
pub use timers::{Lead, Limits, Next, TimerError, Timers};
