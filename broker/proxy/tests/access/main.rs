//! Authentication and authorization at both ports, in front of real brokers.
#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "helpers of tests fail the test"
)]

mod calls;
#[path = "../common/mod.rs"]
mod common;
mod groups;
mod grpc;
mod lite;
mod quotas;
mod remoting;
mod rig;
