//! What may still be done to a cluster that is paused, or whose manifest is on hold.
//!
//! **Invariant:** each rule lists what it allows, so it refuses a new kind of step.

use super::{Case, Invariant, Refusal};
use crate::model::{GroupSeen, Step, SwitchReason, Upkeep, held};

impl Case<'_> {
    pub(super) fn pause(&self) -> Result<(), Refusal> {
        let is_exempt = match self.step {
            // A pause must not leave a cluster half deleted for ever.
            Step::RemoveFinalizer => true,
            Step::DeleteVolume { .. } | Step::DeleteOwnVolume { .. } => self.desired.is_let_go(),
            // This only restores a status that was lost.
            Step::SetSecurityStage(stage) => *stage == self.observed.security.status.stage,
            _ => false,
        };
        self.ensure(
            !self.desired.paused || is_exempt,
            Invariant::Paused,
            "the cluster is paused",
        )
    }

    /// While its manifest is on hold, a cluster is only kept in service or deleted, or stopped if it is too old.
    pub(super) fn manifest(&self) -> Result<(), Refusal> {
        if self.desired.is_let_go() || self.is_allowed_on_hold() {
            return Ok(());
        }
        match held(self.observed, self.desired) {
            Some(why) => self.refuse(Invariant::Manifest, why),
            None => Ok(()),
        }
    }

    fn is_allowed_on_hold(&self) -> bool {
        let security = &self.observed.security.status;
        // A valid manifest is on hold for its version, which says nothing against its other fields.
        let is_valid = !self.desired.faulty;
        let is_too_old = self.desired.old_server.is_some();
        match self.step {
            Step::LabelPod { .. }
            | Step::RemoveFinalizer
            | Step::Upkeep(
                Upkeep::RecordStateFormats(_)
                | Upkeep::DisableTeamUsers { .. }
                | Upkeep::EnableTeamUsers { .. }
                | Upkeep::MarkScratchVolumes(_),
            ) => true,
            Step::SwitchOver { why, .. } => {
                !is_too_old && matches!(why, SwitchReason::NodeCloses | SwitchReason::DiskGoes)
            }
            Step::Apply { .. } => self.desired.stops_old_servers(),
            Step::OpenGroup { group, ordinal } => {
                let master = self.observed.groups.get(group).and_then(GroupSeen::master);
                master.is_some_and(|master| master != *ordinal)
            }
            Step::Upkeep(Upkeep::UpdateRoster { .. }) => is_valid,
            // The certificate of a running cluster must not expire.
            Step::ApplySecrets => is_valid || security.verified,
            Step::SetSecurityStage(stage) => (is_valid && !is_too_old) || *stage == security.stage,
            _ => false,
        }
    }
}
