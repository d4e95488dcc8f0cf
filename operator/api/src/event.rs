//! Reasons of Kubernetes Events that the operator writes.
//!
//! **Invariant:** an event marks a transition; it is written when something changed, never because
//! a state goes on.

use crate::words::words;

words! {
    /// Why an event is written.
    EventReason {
        /// The manifest cannot be carried out as it is.
        InvalidSpec,
        /// The version that the cluster runs or asks for is not supported.
        VersionRefused,
        /// An object that was missing or changed by somebody else was put right.
        DriftCorrected,
        /// Live keys were sent to a broker or NameServer and read back.
        ConfigPushed,
        /// A broker or NameServer did not take a key.
        ConfigRejected,
        /// A pod is restarted, and why.
        PodRestarted,
        /// A roll begins.
        RolloutStarted,
        /// A roll was stopped.
        RolloutHalted,
        /// A roll is over.
        RolloutCompleted,
        /// A group was made.
        GroupCreated,
        /// A group has all metadata and takes sends now.
        GroupOpened,
        /// A group takes no more sends: it will be removed.
        GroupCordoned,
        /// A group is empty.
        GroupDrained,
        /// A removal was taken back.
        DrainCancelled,
        /// A group is gone.
        GroupRemoved,
        /// NameServers come or go.
        NameServersScaled,
        /// A controller comes or goes.
        ControllersScaled,
        /// The loss of one zone would stop a group.
        ZoneLossStopsGroup,
        /// Brokers can use more memory than they request.
        MemoryUnbounded,
        /// A disk grows.
        VolumeExpanding,
        /// A disk is gone, or was deleted and goes with its pod, and what follows.
        VolumeLost,
        /// A disk was replaced by an empty one.
        VolumeReplaced,
        /// A member has left, and its volume is kept because it may hold messages that the others lack.
        VolumeKept,
        /// A retained volume may have the same folder as its successor.
        VolumeSharesFolder,
        /// A move has added or removed its temporary member.
        Moving,
        /// A pod cannot run, and why.
        PodStuck,
        /// A pod runs again.
        PodRecovered,
        /// A node with pods of the cluster does not respond.
        NodeLost,
        /// A step was not taken because an invariant forbids it.
        StepRefused,
        /// A wait is longer than its deadline.
        WaitingTooLong,
        /// The operator writes nothing from here on.
        Paused,
        /// The operator goes on.
        Resumed,
        /// The pods were stopped on purpose.
        Hibernated,
        /// A deletion waits for a word of the user.
        DeletionBlocked,
        /// Everything is gone that should go.
        Deleted,
        /// A master does not answer.
        MasterLost,
        /// A group refuses sends although its master responds.
        GroupNotWritable,
        /// Another member is made master on purpose, and why.
        SwitchingOver,
        /// The controllers forget a member that is gone.
        MemberForgotten,
        /// A member is taken out of service, as somebody asked.
        MemberFenced,
        /// A controller chose a master.
        MasterElected,
        /// A group takes sends again.
        WritableAgain,
        /// Everything runs.
        BecameReady,
        /// Not everything runs any more.
        NoLongerReady,
        /// A group has no master until members return or one is elected by force.
        GroupWaiting,
        /// A member holds confirmed messages that its master lacks.
        MemberDiverged,
        /// A member holds the log of another history.
        ForeignLog,
        /// A broker cannot read or write its volume.
        StorageFault,
        /// A flush or an append on a broker's volume does not finish.
        VolumeHung,
        /// A log has damaged records that are not repaired yet.
        LogDamaged,
        /// Damaged records were repaired from another member.
        DamageRepaired,
        /// The controllers rebuilt their record of a group from its members.
        ControllersRebuilt,
        /// An election may have lost acknowledged messages.
        LossyElection,
        /// The pods get the next stage of the security settings.
        SecurityStageChanged,
        /// The servers' certificate or their trusted CAs changed.
        CertificatesChanged,
        /// A Secret that is in use is gone, or lacks a key.
        SecretLost,
        /// Another object is gone, and pods cannot start without it.
        ObjectMissing,
        /// The servers get another CA because a Secret was lost.
        CaReplaced,
        /// A user's Secret has a new password.
        PasswordRotated,
        /// Every group is in the archive, for the first time or again.
        ArchiveHealthy,
        /// The archive cannot be written, is behind or has a gap.
        ArchiveUnhealthy,
        /// Every group has stopped its writes and archived its end.
        ArchiveSealed,
        /// The groups begin to copy an archive.
        RestoreStarted,
        /// A restore or a standby does not get on.
        RestoreStalled,
        /// A standby becomes a cluster of its own.
        StandbyPromoted,
        /// Every group has its data.
        RestoreCompleted,
    }
}

words! {
    /// Whether an event is good to know or needs a look.
    EventKind {
        /// Good to know.
        Normal,
        /// Needs a look.
        Warning,
    }
}

impl EventReason {
    /// Whether it is good to know or needs a look.
    #[must_use]
    pub const fn kind(self) -> EventKind {
        match self {
            Self::InvalidSpec
            | Self::VersionRefused
            | Self::ConfigRejected
            | Self::ZoneLossStopsGroup
            | Self::MemoryUnbounded
            | Self::RolloutHalted
            | Self::VolumeLost
            | Self::VolumeKept
            | Self::VolumeSharesFolder
            | Self::PodStuck
            | Self::NodeLost
            | Self::StepRefused
            | Self::WaitingTooLong
            | Self::DeletionBlocked
            | Self::MasterLost
            | Self::GroupNotWritable
            | Self::SecretLost
            | Self::ObjectMissing
            | Self::CaReplaced
            | Self::GroupWaiting
            | Self::MemberDiverged
            | Self::ForeignLog
            | Self::StorageFault
            | Self::VolumeHung
            | Self::LogDamaged
            | Self::ControllersRebuilt
            | Self::LossyElection
            | Self::ArchiveUnhealthy
            | Self::RestoreStalled
            | Self::NoLongerReady => EventKind::Warning,
            _ => EventKind::Normal,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reason_reads_back_and_fits_an_event() {
        for reason in EventReason::ALL {
            assert_eq!(EventReason::from_word(reason.as_str()), Some(*reason));
            assert!(reason.as_str().len() <= 128, "{reason}");
        }
    }

    #[test]
    fn what_went_wrong_is_a_warning() {
        assert_eq!(EventReason::PodStuck.kind(), EventKind::Warning);
        assert_eq!(EventReason::GroupOpened.kind(), EventKind::Normal);
    }
}
