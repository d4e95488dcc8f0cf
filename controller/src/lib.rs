//! A controller: which broker of each group is master, decided by a majority of controllers.
//!
//! `config` reads Java's `controller.conf`; `server` is the port; `lead` is what a leader does by
//! itself; `handler` has one function a request code. The replicated state and every decision are in
//! `rmq-controller-fsm`, the consensus in `rmq-raft`.
//!
//! A leadership ends when no majority has confirmed it for a moment, as after a pause, and when the leader's volume
//! hangs (`rmq-raft`) or it hears no broker (`hearing`). Each leadership has a new detector, whose timers start again.
//!
//! The leader's detector (`controller/fsm/src/detector`) gives a master up and asks the members to fence its epoch.
//! Each member ends its role, stores the fence (`Membership` in `broker/replica`) and reports its log. `choose.rs`
//! picks the winner or names what the group waits for; `enroll.rs` rebuilds a lost state from the claims that members
//! register with. The values that they exchange are in `rmq-types` (`member.rs`). `detector/evidence.rs` weighs the
//! reports before the leader proposes an election, and notices a record that is behind them.
//! `docs/internals/elections.md` states the rules.
//!
//! The controllers' log holds commands, so a command must have the same effect on every controller. A leader
//! commits `Command::Upgrade` before anything else (`format.rs`), and `format1.rs` in `rmq-controller-fsm` replays the
//! entries that are stored before it.
//!
//! Every request code of a controller or NameServer has a class: open, administrative or for servers only. Raft
//! messages are requests of the last class. `crates/net/src/admission.rs` checks the class before a request is queued.
//!
//! **Invariant:** a heartbeat is answered with a lease only after a majority showed, in a round that
//! began after its receipt, that this controller leads; and only by the detector that heard it.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod answer;
mod closures;
mod config;
mod core;
mod format;
mod handler;
mod hearing;
mod lead;
mod notice;
mod peers;
mod server;
mod tasks;
#[cfg(test)]
mod tests;

pub use config::{ConfigError, ControllerOptions, Parsed, Peer};
pub use server::{Controller, Figures, Probe, StartError};
