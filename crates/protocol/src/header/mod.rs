//! Typed headers: the fields of each request and response, as in the Java header classes.
//!
//! Read from the pairs of a frame in one pass, without a map. A missing required field or a number
//! that is none becomes a [`FieldError`] naming the field; servers answer it with code 1.

mod archive;
mod auth;
mod client;
mod controller;
#[cfg(test)]
mod controller_tests;
mod delivery;
mod field;
mod group;
mod holdings;
mod integrity;
mod lite;
mod migration;
mod namesrv;
mod offset;
mod page;
mod pop;
mod pull;
mod quota;
mod retention;
mod roster;
mod send;
mod stats;
mod timer;
mod topic;
mod transaction;

pub use crate::order::{CHANGE_ORDER, GET_ORDER, SYNC_ORDER};
pub use archive::*;
pub use auth::*;
pub use client::*;
pub use controller::*;
pub use delivery::*;
pub use field::{DecodeHeader, EncodeHeader, FieldError};
pub use group::*;
pub use holdings::*;
pub use integrity::*;
pub use lite::*;
pub use migration::*;
pub use namesrv::*;
pub use offset::*;
pub use page::*;
pub use pop::*;
pub use pull::*;
pub use quota::*;
pub use retention::*;
pub use roster::*;
pub use send::*;
pub use stats::*;
pub use timer::*;
pub use topic::*;
pub use transaction::*;

#[cfg(test)]
mod tests;
