//! The values that the stages of a reconcile exchange: the [`Observed`] state, the [`Desired`] state and the [`Step`]s
//! between them.
//!
//! **Invariant:** nothing here does I/O. What a server did not report is [`Answer::Unknown`], never a guess or an
//! empty list.

mod archive;
mod backlog;
mod believed;
mod claim_settings;
mod claims;
pub(crate) mod consent;
mod cut_off;
pub mod desired;
mod displaced;
mod health;
mod hold;
pub mod logs;
mod marks;
mod members;
mod migration;
mod minimum;
mod moves;
mod needs;
pub mod observed;
pub mod pod;
mod security;
mod servers;
pub mod state_format;
pub mod step;
mod team_mark;
pub mod units;
mod upkeep;
pub mod volume;
pub mod window;

pub use archive::ArchiveSeen;
pub use backlog::Backlog;
pub use claim_settings::{ClaimEdit, ClaimSettingsSeen};
pub use claims::ProvisionError;
pub(crate) use claims::{NODE_WITHIN_MINUTES, Reach, Resize};
pub(crate) use consent::Change;
pub use consent::Consent;
pub use desired::{
    ControllersWanted, Desired, ExpandWanted, GroupWanted, NameServersWanted, ReadsWanted,
    ScaleInWanted, UpdateWanted,
};
pub use hold::OldServer;
pub(crate) use hold::{held, too_old};
pub(crate) use marks::Marks;
pub use marks::VolumeMark;
pub use members::{candidates_now, members_now};
pub use migration::{GroupMigrationSeen, MigrationSeen};
pub use moves::{Storage, Temporary, TemporaryPhase};
pub(crate) use needs::Needs;
pub use needs::{Lack, Needed, NeededKind};
pub use observed::{
    Answer, BrokerSeen, ClusterSeen, ControllersSeen, DISK_FULL_PERMILLE, ElectionSeen, GroupSeen,
    MemberKnown, NO_ID, NameServerView, NameServersSeen, ObjectsState, Observed, ProxiesSeen,
    SetSeen, SyncStateSeen,
};
pub use pod::{LostNode, PodSeen, RoleLabels, Stuck, StuckReason};
pub use rmq_admin::Risk;
pub use security::{Obstacle, SecuritySeen};
pub(crate) use servers::Servers;
pub use step::{Component, ObjectId, RestartReason, Step, SwitchReason, Wait, WaitKind};
pub use team_mark::{MarkKind, TeamMark};
pub use upkeep::{DefaultQuotaSeen, MasterQuota, ScratchVolumes, Upkeep, UpkeepSeen};
pub use volume::{DefaultClass, Expansion, VolumePhase, VolumeSeen};
