//! Topics, consumer groups, users and their settings on the brokers. The operator and `rocketmq up` share it.
//!
//! **Invariant:** nothing here uses the API server. The caller says where the masters are.

pub mod brokers;
pub mod consumer_group;
pub mod copied;
pub mod default_retention;
pub mod lite;
pub mod outcome;
pub mod quota;
pub mod recent_tables;
pub(crate) mod retention;
pub mod topic;
pub mod user;
