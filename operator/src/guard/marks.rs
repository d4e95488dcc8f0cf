//! What holds when a volume loses the mark that protects it.
//!
//! **Invariant:** a volume becomes deletable only while its broker runs under a master of the same history.

use super::{Case, Invariant, Refusal};
use crate::model::{GroupSeen, ObjectId, VolumeMark, VolumePhase};
use rmq_protocol::body::LogTrust;

impl Case<'_> {
    pub(super) fn mark_volume(
        &self,
        index: i32,
        claim: &ObjectId,
        mark: Option<VolumeMark>,
    ) -> Result<(), Refusal> {
        let group = self.group(index)?;
        let mut volumes = group.volumes.iter();
        let Some((&ordinal, volume)) = volumes.find(|(_, it)| ObjectId::from(*it) == *claim) else {
            return self.refuse(
                Invariant::I7,
                "the volume has been replaced since it was observed",
            );
        };
        if mark.is_some_and(VolumeMark::is_in_use) {
            return Ok(());
        }
        let wanted = self.desired.groups.get(&index);
        let members = wanted.map_or(ordinal, |wanted| wanted.members);
        self.ensure(
            ordinal >= members && group.temporary_ordinal() != Some(ordinal),
            Invariant::I9,
            "the group still has this member",
        )?;
        let has_quorum = group.sync.as_ref().is_some_and(|sync| sync.quorum);
        self.ensure(
            has_quorum && group.master().is_some_and(|master| master < members),
            Invariant::I2,
            "a member that remains must become master first",
        )?;
        if group.in_sync(ordinal) {
            self.enough_remain(index, group, members)?;
        }
        self.ensure(
            mark.is_some() || volume.phase == VolumePhase::Lost || follows_master(group, ordinal),
            Invariant::I18,
            "the member may hold messages that the master lacks",
        )
    }
}

/// A member that is merely behind has nothing of its own, unless an election has passed over it.
fn follows_master(group: &GroupSeen, ordinal: i32) -> bool {
    let Some((sync, broker)) = group.sync.as_ref().zip(group.broker(ordinal)) else {
        return false;
    };
    let Some(member) = sync.members.get(&broker.broker_id) else {
        return false;
    };
    let is_trusted = member.log.is_some_and(|log| log.trust == LogTrust::Trusted);
    member.alive
        && !group.stays_out(ordinal)
        && (group.in_sync(ordinal) || is_trusted || sync.lossy_epoch.is_none())
}
