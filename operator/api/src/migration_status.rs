//! What the status of a cluster says about its migration from a Java cluster.
//!
//! **Invariant:** figures that move by themselves are as of `updatedAt`. No field holds a credential.

use crate::words::words;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// State of the migration.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterMigrationStatus {
    /// The groups that migrate.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    pub groups: Vec<GroupMigrationStatus>,
    /// Which NameServers the consumers of the groups that have taken over use. Producers do not
    /// report theirs.
    pub consumers: Option<MigrationConsumers>,
    /// The Secret that the brokers mount. It stays mounted without `migrateFrom`, so that removing
    /// that section restarts no pod, and it can be deleted then.
    pub credentials_secret: Option<String>,
    /// When the figures were read. If nothing else changes, they are updated every 15 seconds.
    pub updated_at: Option<Time>,
}

words! {
    /// How far the migration of a group is.
    GroupMigrationPhase {
        /// Its master does not respond.
        Unknown,
        /// Its brokers do not migrate.
        NotMigrating,
        /// It copies the old master's log.
        Copying,
        /// It has caught up, and can cut over.
        Following,
        /// A cut-over is being undone.
        Aborting,
        /// The old group is out of the write routes, and clients refresh theirs.
        Draining,
        /// The old master's writes are being stopped.
        Fencing,
        /// It takes the routes. The cut-over can no longer be aborted.
        Promoting,
        /// It serves, and merges the offsets that clients still commit to the old master.
        Merging,
        /// The cut-over is over.
        Completed,
    }
}

/// State of the migration of one group.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupMigrationStatus {
    /// Broker name of the group.
    pub name: String,
    /// `Copying`, then `Following` once it can cut over. A cut-over goes through `Draining`,
    /// `Fencing`, `Promoting` and `Merging` to `Completed`, or back through `Aborting`. `Unknown`:
    /// its master does not respond.
    pub phase: GroupMigrationPhase,
    /// Address of the old master.
    pub source: Option<String>,
    /// Bytes of the old master's log that are not copied yet, rounded.
    pub behind_bytes: Option<i64>,
    /// What the phase waits for.
    pub detail: Option<String>,
    /// Why the group cannot go on, or why it does not respond.
    pub problem: Option<String>,
    /// When the group took over.
    pub promoted_at: Option<Time>,
    /// Bytes that the old master has stored since then, and that this group lacks.
    pub stray_bytes: Option<i64>,
    /// Offset IDs of the first messages among those bytes, at most 20.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20))]
    pub stray_messages: Vec<String>,
    /// What you should know or do, at most 10.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10))]
    pub notes: Vec<String>,
}

/// Which NameServers the connected consumers use.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationConsumers {
    /// Number of consumers that name one of `migrateFrom.nameServers`.
    pub on_old_count: i32,
    /// The first 50 of them, each as its consumer group and client ID.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50))]
    pub on_old: Vec<String>,
    /// The first 20 addresses that the others name. One may be another name of an old NameServer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20))]
    pub other_addresses: Vec<String>,
    /// Number of groups and consumers that could not be asked.
    pub unknown_count: i32,
    /// The first 20 of them, each with the reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20))]
    pub unknown: Vec<String>,
    /// When they were asked, which happens every two minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checked_at: Option<Time>,
}

impl GroupMigrationPhase {
    /// Whether a cut-over has begun, and is neither over nor undone.
    #[must_use]
    pub fn is_cutting_over(self) -> bool {
        (Self::Aborting..=Self::Merging).contains(&self)
    }
}

impl GroupMigrationStatus {
    /// Whether the group serves nobody yet, as far as is known.
    #[must_use]
    pub fn follows(&self) -> bool {
        match self.phase {
            GroupMigrationPhase::Unknown => self.promoted_at.is_none(),
            GroupMigrationPhase::NotMigrating => false,
            phase => phase < GroupMigrationPhase::Promoting,
        }
    }
}

impl ClusterMigrationStatus {
    /// The entry of a group.
    #[must_use]
    pub fn group(&self, name: &str) -> Option<&GroupMigrationStatus> {
        self.groups.iter().find(|group| group.name == name)
    }
}
