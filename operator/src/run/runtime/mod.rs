//! What the reconcilers of all kinds run on: watches, queues, leader election, events and metrics.
//!
//! **Invariant:** nothing here decides what a cluster should look like, and a restart may lose all of its state.

pub(super) mod admin;
pub(super) mod backoff;
pub(super) mod context;
pub(super) mod control;
pub(super) mod events;
pub(super) mod figures;
pub(super) mod guarded;
pub(super) mod health;
pub(super) mod lease;
pub(super) mod metrics;
pub(super) mod monitors;
pub(super) mod nodes;
pub(super) mod options;
pub(super) mod queue;
pub(super) mod scope;
pub(super) mod store;
pub(super) mod time_limit;
mod turns;
mod watch_waits;
