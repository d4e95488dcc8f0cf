//! Topics, consumer groups, users and their settings on the brokers. The operator and `rocketmq up` share it.
//!
//! **Invariant:** nothing here uses the API server. The caller says where the masters are.

pub(crate) mod copied;
pub(crate) mod group_tables;
pub(crate) mod lite;
pub(crate) mod outcome;
pub(crate) mod quota;
pub(crate) mod retention;
pub(crate) mod user;
