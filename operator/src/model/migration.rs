//! What the groups say of their migration.
//!
//! **Invariant:** a group that does not respond counts as a follower unless it is known to have taken over.

use super::GroupSeen;
use rmq_admin::{OldConsumers, Report};
use rmq_protocol::body::{MigrationPhase, MigrationStatus};

/// What concerns the migration of the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MigrationSeen {
    /// Why the Secret of `spec.migrateFrom` cannot be used.
    pub secret_lack: Option<String>,
    /// The consumers, if they were asked this time.
    pub consumers: Option<OldConsumers>,
}

/// The migration of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMigrationSeen {
    /// What its master reports.
    pub report: Report<MigrationStatus>,
    /// Whether the cluster's status says that it has taken over.
    pub was_promoted: bool,
}

impl GroupSeen {
    /// What its master says of the migration.
    #[must_use]
    pub fn migration_status(&self) -> Option<&MigrationStatus> {
        self.migration.as_ref()?.report.status()
    }

    /// Whether it copies a Java master, and is in no route on purpose.
    #[must_use]
    pub fn follows(&self) -> bool {
        self.migration.as_ref().is_some_and(|it| match &it.report {
            Report::Given(status) => status.phase < MigrationPhase::Promoting,
            Report::Absent => false,
            Report::Silent(_) => !it.was_promoted,
        })
    }

    /// Whether a cut-over has begun, and is neither over nor undone.
    #[must_use]
    pub fn is_cutting_over(&self) -> bool {
        let phases = MigrationPhase::Aborting..=MigrationPhase::Merging;
        self.migration_status()
            .is_some_and(|it| phases.contains(&it.phase))
    }
}
