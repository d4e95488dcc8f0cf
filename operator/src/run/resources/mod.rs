//! Kinds that describe something inside a cluster's brokers, such as a topic.
//!
//! **Invariant:** every such kind is reconciled by [`lifecycle`], so they all treat pauses, name conflicts and
//! deletions alike.

mod acl_policy;
pub(super) mod broker_object;
pub(super) mod consumer_group;
pub(crate) mod copied;
pub(super) mod group_tables;
pub(super) mod lifecycle;
pub(super) mod lite;
pub(super) mod owners;
pub(super) mod quota;
pub(super) mod retention;
pub(super) mod teams;
pub(super) mod topic;
pub(super) mod user;
