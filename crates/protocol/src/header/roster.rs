//! The request for the broker groups that a NameServer expects.

use std::borrow::Cow;

use super::field::headers;

/// Anyone to NameServer: the broker groups that it expects. Java NameServers do not support it.
pub const GET_ROSTER: i32 = 10_930;

/// The KV namespace of the roster. A key is a group's name, and its value a `RosterEntry`.
pub const ROSTER_NAMESPACE: &str = "EXPECTED_BROKER_GROUPS";

headers! {
    /// [`GET_ROSTER`].
    pub struct GetRoster<'a> {
        topic: Option<Cow<'a, str>> = "topic",
    }
}
