//! The operator: what turns a manifest into a running cluster.
//!
//! Each kind has its reconciler in `reconcile`. That of a cluster has five stages: `observe` reads its state, [`plan`]
//! chooses steps, [`guard`] checks each of them, `execute` takes them, and [`status`] reports. They exchange the values
//! of [`model`].
//!
//! **Invariant:** the operator decides what runs where, and the controllers decide who is master. [`plan`], [`guard`],
//! [`status`] and [`build`] do no I/O.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod apply;
pub mod build;
mod execute;
pub mod guard;
mod live;
pub mod model;
mod observe;
pub mod plan;
mod reconcile;
pub mod resources;
pub mod run;
mod runtime;
pub mod security;
pub mod spec;
pub mod status;
pub mod teams;
