//! What holds for steps that can lock a server or a client out.

use super::{Case, Invariant, Refusal};
use crate::model::{MarkKind, Upkeep};
use rmq_operator_api::{LinkStage, SecurityStage};

impl Case<'_> {
    pub(super) fn security_stage(&self, next: SecurityStage) -> Result<(), Refusal> {
        let seen = &self.observed.security;
        let current = seen.status.stage;
        if next == current || seen.is_new {
            return Ok(());
        }
        let is_adjacent = |running: &SecurityStage| {
            (running.links as u8).abs_diff(next.links as u8) <= 1
                && (running.access_control as u8).abs_diff(next.access_control as u8) <= 1
        };
        self.ensure(
            seen.running.iter().all(is_adjacent),
            Invariant::Access,
            "a pod runs at a stage that does not work with this one",
        )?;
        if next.links <= current.links && next.access_control <= current.access_control {
            return Ok(());
        }
        if let Some(obstacle) = &seen.obstacle {
            return self.refuse(Invariant::Access, obstacle.message());
        }
        self.ensure(
            seen.status.verified || next.links < LinkStage::Dial,
            Invariant::Access,
            "no server has completed a TLS handshake",
        )
    }

    pub(super) fn upkeep(&self, upkeep: &Upkeep) -> Result<(), Refusal> {
        match upkeep {
            Upkeep::DisableTeamUsers { prefix } => self.disable_team(prefix),
            Upkeep::EnableTeamUsers { prefix } => self.enable_team(prefix),
            Upkeep::RecordStateFormats(_)
            | Upkeep::UpdateRoster { .. }
            | Upkeep::EditClaim(_)
            | Upkeep::StoreManifest { .. }
            | Upkeep::SetDefaultQuota { .. }
            | Upkeep::MarkScratchVolumes(_) => Ok(()),
        }
    }

    fn enable_team(&self, prefix: &str) -> Result<(), Refusal> {
        let mut grants = self.desired.teams.iter().flatten();
        self.ensure(
            grants.any(|grant| grant.prefix == prefix),
            Invariant::Access,
            "no valid grant has this prefix",
        )
    }

    fn disable_team(&self, prefix: &str) -> Result<(), Refusal> {
        let Some(grants) = &self.desired.teams else {
            return self.refuse(Invariant::Manifest, "spec.teams is invalid");
        };
        let grant = grants.iter().find(|grant| grant.prefix == prefix);
        let accepted = self.observed.upkeep.accepted_teams.iter();
        let has_lost_access =
            accepted
                .filter(|team| team.prefix == prefix)
                .any(|team| match grant {
                    Some(grant) => team
                        .namespaces
                        .iter()
                        .any(|namespace| !grant.namespaces.contains(namespace)),
                    None => true,
                });
        let has_outlived_grant = self.observed.upkeep.team_marks.iter().any(|mark| {
            mark.prefix == prefix
                && mark.kind != MarkKind::Suspended
                && grant.is_none_or(|grant| !grant.namespaces.contains(&mark.namespace))
        });
        self.ensure(
            has_lost_access || has_outlived_grant,
            Invariant::Access,
            "no grant with this prefix was withdrawn",
        )
    }
}
