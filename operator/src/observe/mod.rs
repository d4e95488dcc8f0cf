//! What is there, as plain values.
//!
//! **Invariant:** nothing here asks anybody: shells fill these in, and what nobody answered is
//! [`Answer::Unknown`], never a guess or an empty list.

pub mod model;
mod model_archive;
mod model_backlog;
mod model_health;
mod model_migration;
mod model_move;
pub mod model_pod;
mod model_security;
pub mod model_volume;

pub use model::{
    Answer, BrokerSeen, ClusterSeen, ControllersSeen, DISK_FULL_PERMILLE, ElectionSeen, GroupSeen,
    MemberKnown, NO_ID, NameServerView, NameServersSeen, ObjectsState, Observed, ProxiesSeen,
    SetSeen, SyncStateSeen,
};
pub use model_archive::ArchiveSeen;
pub use model_backlog::Backlog;
pub use model_migration::{GroupMigrationSeen, MigrationSeen};
pub use model_move::{Storage, Temporary, TemporaryPhase};
pub use model_pod::{LostNode, PodSeen, RoleLabels, Stuck, StuckReason};
pub use model_security::{Obstacle, SecuritySeen};
pub use model_volume::{VolumePhase, VolumeSeen};
pub use rmq_admin::Risk;
