//! The controllers' consensus: openraft over a redb file, spoken over the project's own frames.
//!
//! Layer 2, adapter. [`Node`] is one controller: what it proposes is applied to
//! [`rmq_controller_fsm::State`] on every controller in the same order.
//!
//! **Invariant:** a vote, an entry and a snapshot are on the disk before anybody is told of them. A
//! controller whose disk was emptied does not stand for election until it holds all that it may have
//! promised before, and votes only for a candidate that holds it (`standing`).
//!
//! `election` decides when a controller stands and how long it may say that it leads; `office` carries that out.
//! openraft does nothing else while it waits for a flush, so the signs of life that elections depend on are sent
//! (`rounds`) and answered (`serve`) beside it.
//!
//! It knows no request of brokers and no clock of theirs: that is `rmq-controller`.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod disk;
mod election;
mod handover;
mod joining;
mod log;
mod machine;
mod members;
mod network;
mod node;
mod office;
mod rounds;
mod runtime;
mod serve;
mod standing;
mod types;
mod volume;
mod wire;

pub use disk::DiskError;
pub use members::{BEHIND_MAX, Member, MemberError};
pub use node::{Leadership, Node, NodeOptions, OpenError, ProposeError, StartError};
pub use rounds::NotConfirmed;
pub use types::NodeId;
pub use volume::WriteHook;
pub use wire::{RAFT_APPEND, RAFT_PRE_VOTE, RAFT_SNAPSHOT, RAFT_STANDING, RAFT_VOTE, is_raft_code};

#[cfg(test)]
mod suite;
