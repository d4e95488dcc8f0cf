//! What the reconcilers of all kinds run on: watches, queues, leader election, events and metrics.
//!
//! **Invariant:** nothing here decides what a cluster should look like, and a restart may lose all of its state.

pub(crate) mod admin;
pub(crate) mod backoff;
pub(crate) mod context;
pub(crate) mod control;
pub(crate) mod events;
pub(crate) mod figures;
pub(crate) mod guarded;
pub(crate) mod health;
pub(crate) mod lease;
pub(crate) mod memory;
pub(crate) mod metrics;
pub(crate) mod monitors;
pub(crate) mod nodes;
pub(crate) mod options;
pub(crate) mod queue;
pub(crate) mod scope;
pub(crate) mod store;
pub(crate) mod time_limit;
mod turns;
mod watch;
mod watch_waits;
