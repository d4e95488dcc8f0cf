//! The broker groups that a NameServer expects, whether they are registered or not.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::json_body;

/// What a NameServer stores about a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RosterEntry {
    /// The group's cluster.
    pub cluster: String,
    /// The address that last registered under each broker id.
    pub members: BTreeMap<i64, String>,
}

/// An expected group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RosterGroup {
    /// What is stored about it.
    pub entry: RosterEntry,
    /// Whether it has the topic that the request named. Absent if the NameServer does not know.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_topic: Option<bool>,
    /// Whether any member is registered now.
    pub registered: bool,
}

/// The response to `GET_ROSTER`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Roster {
    /// By name.
    pub groups: BTreeMap<String, RosterGroup>,
}

json_body!(Roster, RosterEntry);
