//! Types and reasons of conditions, and the phase that follows from them.
//!
//! **Invariant:** a condition never has a reason that is not in its type's list, and the phase is a
//! function of the conditions alone.

use crate::words::words;

words! {
    /// What a condition is about.
    ConditionType {
        /// Everything that was asked for runs and answers.
        Ready,
        /// Some group takes sends.
        Available,
        /// A majority of controllers agrees.
        QuorumHealthy,
        /// Every member of every group has what its master has.
        ReplicationHealthy,
        /// Consumers can read from replicas.
        ReadReplicasServing,
        /// Every group would accept sends after the loss of any one zone.
        ZoneRedundant,
        /// Every master is in `brokers.placement.masterZone`.
        MastersInZone,
        /// Every NameServer gives the same routes.
        RoutesConsistent,
        /// Something is being changed.
        Progressing,
        /// Something is broken, and the reason says what.
        Degraded,
        /// No pod of the cluster is bound to a lost node.
        NodesHealthy,
        /// What runs has the configuration of the manifest.
        ConfigApplied,
        /// The versions can work together.
        VersionSupported,
        /// Disks have the size that was asked for.
        StorageReady,
        /// Clients need credentials, and servers authenticate each other.
        Secured,
        /// Every group's log is in the archive. Only with `spec.archive`.
        Archived,
        /// Every group has its data from the source's archive. Only in a cluster created with `spec.restoreFrom`.
        Restored,
        /// Every group has taken over from its Java master. Only with `spec.migrateFrom`.
        Migrated,
        /// The operator writes nothing.
        Paused,
        /// The pods are stopped on purpose.
        Hibernated,
        /// A deletion waits for a word of the user.
        DeletionBlocked,
        /// Nothing is left to do.
        Quiesced,
        /// Nothing is left to do and everything is healthy.
        Stable,
        /// The manifest is not in effect yet. Helm and Flux read it, and it is present only while it is true.
        Reconciling,
        /// The manifest will not take effect until somebody acts. Present only while it is true.
        Stalled,
    }
}

words! {
    /// Why a condition is as it is.
    ConditionReason {
        /// Ready: everything runs.
        AllComponentsReady,
        /// Ready: pods are being made.
        Provisioning,
        /// Ready: a group takes no sends.
        GroupNotWritable,
        /// Ready: no controller decides.
        ControllerQuorumLost,
        /// Ready: too few NameServers answer.
        NameServersUnavailable,
        /// The manifest cannot be carried out as it is.
        InvalidSpec,
        /// Ready: pods are stopped on purpose.
        Stopped,
        /// Available: some group takes sends.
        WritesServed,
        /// Available: no group takes sends.
        AllGroupsDown,
        /// Available: clients find no NameServer.
        NoNameServer,
        /// QuorumHealthy: a majority has everything.
        MajorityCaughtUp,
        /// QuorumHealthy: nobody leads.
        NoLeader,
        /// QuorumHealthy: more than one controller claims to lead.
        RivalLeaders,
        /// QuorumHealthy: a minority is behind.
        MinorityLagging,
        /// QuorumHealthy: one controller cannot lose any.
        SingleController,
        /// QuorumHealthy, ReplicationHealthy: there is no controller.
        NoController,
        /// ReplicationHealthy: nobody is behind.
        AllInSync,
        /// ReplicationHealthy: a replica is behind.
        ReplicaLagging,
        /// ReplicationHealthy: no replica of a group could take over from its master.
        NoSuccessor,
        /// ReplicationHealthy: fewer than `minInSync`.
        BelowMinInSync,
        /// ReplicationHealthy: none was asked for.
        SingleMember,
        /// ReadReplicasServing: reads go to replicas.
        Routed,
        /// ReadReplicasServing: switched off, or there are no replicas.
        Disabled,
        /// ReadReplicasServing: no replica can be read.
        NoReadableReplica,
        /// ReadReplicasServing: replicas are too far behind.
        LagExceeded,
        /// ZoneRedundant: any one zone can be lost.
        SurvivesZoneLoss,
        /// ZoneRedundant: the loss of some zone would stop a group.
        ZoneLossStopsGroup,
        /// ZoneRedundant: the zone of some pod is not known.
        ZonesUnknown,
        /// MastersInZone: all of them are.
        AllInZone,
        /// MastersInZone: some group has no master there.
        MasterElsewhere,
        /// RoutesConsistent: all the same.
        Agreed,
        /// RoutesConsistent: a NameServer lacks a broker.
        BrokerMissingOnNameServer,
        /// RoutesConsistent: a NameServer has an older master.
        StaleEpochRegistered,
        /// RoutesConsistent: a broker is registered under another address than it should.
        WrongAddressRegistered,
        /// The facts could not be asked for.
        Unreachable,
        /// Progressing: pods are replaced.
        RollingUpdate,
        /// Progressing: NameServers or groups come or go.
        Scaling,
        /// Progressing: mastership moves on purpose.
        SwitchingOver,
        /// Progressing: mastership moves because a master was lost.
        FailingOver,
        /// Progressing: disks grow.
        ExpandingStorage,
        /// Progressing, StorageReady: servers move to new volumes.
        Moving,
        /// Progressing: a roll was stopped.
        RolloutPaused,
        /// Nothing to do; or nothing wrong.
        Idle,
        /// Degraded: nothing is wrong.
        AllHealthy,
        /// Degraded: a container ends again and again.
        PodCrashLoop,
        /// Degraded: a container was killed for its memory.
        OOMKilled,
        /// Degraded: Kubernetes does not make a pod: a quota, or a rule of the namespace.
        PodRefused,
        /// Degraded: an object other than a Secret is missing, and pods cannot start without it.
        ObjectMissing,
        /// Degraded: no node can take a pod.
        Unschedulable,
        /// Degraded: an image cannot be had.
        ImagePullFailed,
        /// Degraded: a container cannot be made as it is described.
        ContainerConfigError,
        /// Degraded: a volume is held by another node or cannot be mounted.
        VolumeAttachConflict,
        /// Degraded: a volume is gone.
        VolumeLost,
        /// Degraded: somebody deleted a volume, which goes as soon as its pod ends.
        VolumeDeleted,
        /// Degraded: a disk is nearly full.
        DiskPressure,
        /// Degraded: a master has reached `storedStateBytesMax`.
        StoredStateFull,
        /// Degraded: a pod's node does not answer.
        NodeLost,
        /// Degraded: a pod runs and does not become ready.
        NotReady,
        /// Degraded: draining takes longer than `scaleIn.timeout`.
        DrainLate,
        /// Degraded: a kept volume of a group that the manifest omits was never drained.
        VolumeNotDrained,
        /// Degraded: a group has no master until members return or one is elected by force.
        GroupWaiting,
        /// Degraded: a member holds confirmed messages that its master lacks.
        MemberDiverged,
        /// Degraded: a member holds the log of another history.
        ForeignLog,
        /// Degraded: a broker cannot read or write its volume.
        StorageFault,
        /// Degraded: a flush or an append on a broker's volume does not finish.
        VolumeHung,
        /// Degraded: a log has damaged records that are not repaired yet.
        LogDamaged,
        /// ConfigApplied: all the same.
        InSync,
        /// ConfigApplied: some keys count after a restart.
        PendingRestart,
        /// ConfigApplied: a broker did not take a key.
        Rejected,
        /// ConfigApplied: keys are being sent.
        Pushing,
        /// VersionSupported: yes.
        Supported,
        /// VersionSupported: an older version may not read newer files.
        DowngradeForbidden,
        /// VersionSupported: the operator does not know the version.
        UnknownVersion,
        /// VersionSupported: the cluster runs or asks for a version below the oldest one that the operator runs.
        VersionTooOld,
        /// StorageReady: a PVC lacks its labels, annotations or attributes class.
        SettingsPending,
        /// StorageReady: as asked.
        AsRequested,
        /// StorageReady: disks are growing.
        ResizePending,
        /// StorageReady: the driver or the API server refuses an expansion.
        ResizeRefused,
        /// StorageReady: the class cannot grow disks.
        ResizeUnsupported,
        /// Secured: every server denies requests without valid credentials.
        Enforced,
        /// Secured: clients need no credentials.
        Open,
        /// Secured: requests that would be denied are only logged.
        AuditOnly,
        /// Secured: the pods do not all have the requested settings yet.
        Transitioning,
        /// A Secret that is needed cannot be read, written or used.
        SecretUnavailable,
        /// Archived: every group uploads in time.
        UpToDate,
        /// Archived: every group has stopped its writes and archived its end. Ready: a seal stops the sends.
        Sealed,
        /// Archived: some groups have stopped their writes.
        Sealing,
        /// Archived: a master has not begun to upload.
        NotArchiving,
        /// Archived: a group has no moment yet to which it can be restored.
        FirstUpload,
        /// Archived, Restored: uploads or a standby are late.
        Behind,
        /// Archived: a range of a log is missing from the archive.
        Gap,
        /// Archived, Restored: a broker does not say how it stands.
        NoResponse,
        /// Archived, Restored: the settings of the store cannot work.
        BadSettings,
        /// Archived, Restored: the store does not accept the credentials.
        BadCredentials,
        /// Archived, Restored: the bucket does not exist.
        BucketMissing,
        /// Archived, Restored: the credentials lack a permission.
        AccessDenied,
        /// Archived, Restored: another failure, which the message names.
        Failing,
        /// The groups copy an archive.
        Restoring,
        /// The groups follow an archive.
        Standby,
        /// Restored: groups have begun with different incarnations of the source.
        IncarnationMismatch,
        /// Restored: the source has groups that the manifest lacks.
        GroupsLeftOut,
        /// Restored: the source lacks a range, and that is not accepted.
        Gaps,
        /// Archived, Restored: an object fails its checksum.
        DamagedObject,
        /// Archived: another broker writes to the same folder.
        OtherWriter,
        /// Archived: the catalogue was deleted from the bucket, and the log on the volumes is archived again.
        ArchiveDeleted,
        /// Archived: the bucket has lost objects that the catalogue lists.
        ObjectsMissing,
        /// Restored: the archive cannot give that moment.
        OutsideWindow,
        /// Restored: that moment has not come yet.
        FutureTime,
        /// Restored: there is no incarnation to restore, or several.
        SourceUnclear,
        /// Restored: the source has begun another log.
        SourceReplaced,
        /// Restored: the source has no such group.
        GroupMissing,
        /// Restored: another cluster has the broker name on the NameServers.
        NameInUse,
        /// Restored: the log does not fit.
        VolumeTooSmall,
        /// Restored, Migrated: it is over.
        Completed,
        /// Groups serve nobody until their cut-over.
        Migrating,
        /// Migrated: a group has not caught up with its Java master.
        Copying,
        /// Migrated: the groups that have not cut over can do so.
        Following,
        /// Migrated: a cut-over is under way.
        CuttingOver,
        /// Migrated, Degraded: an old master has stored messages since the cut-over.
        StrayMessages,
        /// The cluster of a User or AclPolicy has no access control.
        AccessControlDisabled,
        /// Paused, Hibernated: the manifest says so.
        UserRequested,
        /// Paused, Hibernated, DeletionBlocked: no.
        NotRequested,
        /// DeletionBlocked: `deletionPolicy.protect`.
        Protected,
        /// Quiesced: nothing is left to do.
        NothingToDo,
        /// Quiesced: something is being done or waited for.
        StillReconciling,
        /// Stable: yes.
        QuiescedAndHealthy,
        /// Stable: no.
        Unstable,
        /// An object was applied to every group it is meant for.
        Applied,
        /// An object is applied to some groups only so far.
        PartlyApplied,
        /// An object was refused by a broker.
        RefusedByBroker,
        /// A shorter retention, or a shorter expiry of lite topics, waits for its annotation.
        RetentionNotConfirmed,
        /// The cluster an object names is not there.
        ClusterNotFound,
        /// The cluster an object names is paused.
        ClusterPaused,
        /// Two objects mean the same topic or consumer group.
        NameConflict,
        /// An object of a team lies outside its grant.
        NotGranted,
        /// An operation needs a controller, and there is none.
        NeedsController,
    }
}

words! {
    /// One-word summary of the conditions, for display.
    Phase {
        /// Nothing is known yet.
        Pending,
        /// The manifest cannot be carried out as it is.
        Invalid,
        /// It is being made for the first time.
        Provisioning,
        /// It gets its data from an archive.
        Restoring,
        /// It follows another cluster's archive.
        Standby,
        /// It takes over from a Java cluster.
        Migrating,
        /// Everything runs.
        Ready,
        /// Pods are replaced.
        Updating,
        /// NameServers, groups or disks come, grow or go.
        Scaling,
        /// A roll was stopped and waits for a person.
        Halted,
        /// Something is broken.
        Degraded,
        /// No group takes sends.
        Unavailable,
        /// The operator writes nothing.
        Paused,
        /// The pods are stopped on purpose.
        Hibernated,
    }
}

use ConditionReason as R;

const READY: &[R] = &[
    R::AllComponentsReady,
    R::Provisioning,
    R::GroupNotWritable,
    R::Sealed,
    R::ControllerQuorumLost,
    R::NameServersUnavailable,
    R::InvalidSpec,
    R::Stopped,
    R::NotReady,
    R::Unreachable,
    R::Applied,
    R::PartlyApplied,
    R::RefusedByBroker,
    R::RetentionNotConfirmed,
    R::ClusterNotFound,
    R::ClusterPaused,
    R::VersionTooOld,
    R::NameConflict,
    R::NotGranted,
    R::NeedsController,
    R::SecretUnavailable,
    R::AccessControlDisabled,
    R::Restoring,
    R::Standby,
    R::Migrating,
];
const AVAILABLE: &[R] = &[
    R::WritesServed,
    R::AllGroupsDown,
    R::NoNameServer,
    R::Stopped,
    R::Restoring,
    R::Standby,
    R::Migrating,
];
const QUORUM_HEALTHY: &[R] = &[
    R::MajorityCaughtUp,
    R::NoLeader,
    R::RivalLeaders,
    R::MinorityLagging,
    R::SingleController,
    R::NoController,
];
const REPLICATION_HEALTHY: &[R] = &[
    R::AllInSync,
    R::ReplicaLagging,
    R::NoSuccessor,
    R::BelowMinInSync,
    R::SingleMember,
    R::Unreachable,
];
const READ_REPLICAS_SERVING: &[R] = &[R::Routed, R::Disabled, R::NoReadableReplica, R::LagExceeded];
const ZONE_REDUNDANT: &[R] = &[R::SurvivesZoneLoss, R::ZoneLossStopsGroup, R::ZonesUnknown];
const ROUTES_CONSISTENT: &[R] = &[
    R::Agreed,
    R::BrokerMissingOnNameServer,
    R::StaleEpochRegistered,
    R::WrongAddressRegistered,
    R::Unreachable,
    R::Stopped,
];
const PROGRESSING: &[R] = &[
    R::RollingUpdate,
    R::Scaling,
    R::SwitchingOver,
    R::FailingOver,
    R::ExpandingStorage,
    R::Moving,
    R::Provisioning,
    R::RolloutPaused,
    R::Idle,
];
const DEGRADED: &[R] = &[
    R::AllHealthy,
    R::PodCrashLoop,
    R::OOMKilled,
    R::PodRefused,
    R::SecretUnavailable,
    R::ObjectMissing,
    R::Unschedulable,
    R::ImagePullFailed,
    R::ContainerConfigError,
    R::VolumeAttachConflict,
    R::VolumeLost,
    R::VolumeDeleted,
    R::DiskPressure,
    R::StoredStateFull,
    R::NodeLost,
    R::NotReady,
    R::DrainLate,
    R::VolumeNotDrained,
    R::GroupWaiting,
    R::MemberDiverged,
    R::ForeignLog,
    R::StorageFault,
    R::VolumeHung,
    R::LogDamaged,
    R::StrayMessages,
    R::InvalidSpec,
];
const CONFIG_APPLIED: &[R] = &[
    R::InSync,
    R::PendingRestart,
    R::Rejected,
    R::Pushing,
    R::Unreachable,
    R::InvalidSpec,
    R::VersionTooOld,
];
const VERSION_SUPPORTED: &[R] = &[
    R::Supported,
    R::DowngradeForbidden,
    R::UnknownVersion,
    R::VersionTooOld,
];
const STORAGE_READY: &[R] = &[
    R::SettingsPending,
    R::AsRequested,
    R::ResizePending,
    R::ResizeRefused,
    R::Moving,
    R::ResizeUnsupported,
    R::VolumeLost,
    R::Provisioning,
];
const SECURED: &[R] = &[
    R::Enforced,
    R::Open,
    R::AuditOnly,
    R::Transitioning,
    R::SecretUnavailable,
];
const ARCHIVED: &[R] = &[
    R::UpToDate,
    R::Sealed,
    R::Sealing,
    R::NotArchiving,
    R::FirstUpload,
    R::DamagedObject,
    R::OtherWriter,
    R::ArchiveDeleted,
    R::ObjectsMissing,
    R::Behind,
    R::Gap,
    R::NoResponse,
    R::SecretUnavailable,
    R::BadSettings,
    R::BadCredentials,
    R::BucketMissing,
    R::AccessDenied,
    R::Unreachable,
    R::Failing,
    R::Restoring,
    R::Migrating,
    R::Stopped,
];
const RESTORED: &[R] = &[
    R::Completed,
    R::Restoring,
    R::Standby,
    R::Behind,
    R::NoResponse,
    R::IncarnationMismatch,
    R::GroupsLeftOut,
    R::Gaps,
    R::DamagedObject,
    R::OutsideWindow,
    R::FutureTime,
    R::SourceUnclear,
    R::SourceReplaced,
    R::GroupMissing,
    R::NameInUse,
    R::VolumeTooSmall,
    R::SecretUnavailable,
    R::BadSettings,
    R::BadCredentials,
    R::BucketMissing,
    R::AccessDenied,
    R::Unreachable,
    R::Failing,
    R::Stopped,
];
const MIGRATED: &[R] = &[
    R::Completed,
    R::Copying,
    R::Following,
    R::CuttingOver,
    R::StrayMessages,
    R::NoResponse,
    R::SecretUnavailable,
    R::Failing,
    R::Stopped,
];
const PAUSED: &[R] = &[R::UserRequested, R::NotRequested];
const DELETION_BLOCKED: &[R] = &[R::Protected, R::NotRequested];
const QUIESCED: &[R] = &[R::NothingToDo, R::StillReconciling];
const STABLE: &[R] = &[R::QuiescedAndHealthy, R::StillReconciling, R::Unstable];
/// A topic, group, user or policy is stalled when `Ready` has one of these reasons. A broker's refusal may pass.
const STALLED: &[R] = &[
    R::InvalidSpec,
    R::RetentionNotConfirmed,
    R::NameConflict,
    R::NotGranted,
    R::UnknownVersion,
    R::DowngradeForbidden,
    R::VersionTooOld,
    R::RolloutPaused,
    R::Failing,
];

impl ConditionType {
    /// The reasons it may have.
    #[must_use]
    pub const fn reasons(self) -> &'static [ConditionReason] {
        match self {
            Self::Ready => READY,
            Self::Available => AVAILABLE,
            Self::QuorumHealthy => QUORUM_HEALTHY,
            Self::ReplicationHealthy => REPLICATION_HEALTHY,
            Self::ReadReplicasServing => READ_REPLICAS_SERVING,
            Self::ZoneRedundant => ZONE_REDUNDANT,
            Self::MastersInZone => &[R::AllInZone, R::MasterElsewhere],
            Self::RoutesConsistent => ROUTES_CONSISTENT,
            Self::Progressing => PROGRESSING,
            Self::Degraded => DEGRADED,
            Self::NodesHealthy => &[ConditionReason::AllHealthy, ConditionReason::NodeLost],
            Self::ConfigApplied => CONFIG_APPLIED,
            Self::VersionSupported => VERSION_SUPPORTED,
            Self::StorageReady => STORAGE_READY,
            Self::Secured => SECURED,
            Self::Archived => ARCHIVED,
            Self::Restored => RESTORED,
            Self::Migrated => MIGRATED,
            Self::Paused | Self::Hibernated => PAUSED,
            Self::DeletionBlocked => DELETION_BLOCKED,
            Self::Quiesced => QUIESCED,
            Self::Stable => STABLE,
            Self::Reconciling => &[R::StillReconciling, R::Unstable],
            Self::Stalled => STALLED,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    /// What the API conventions ask of a reason and a type.
    fn is_camel_case(word: &str) -> bool {
        word.starts_with(|c: char| c.is_ascii_uppercase())
            && word.len() <= 1024
            && word.bytes().all(|b| b.is_ascii_alphanumeric())
    }

    #[test]
    fn every_word_is_camel_case_and_reads_back() {
        for word in ConditionType::ALL.iter().map(|w| w.as_str()) {
            assert!(is_camel_case(word), "{word}");
            assert_eq!(ConditionType::from_word(word).unwrap().to_string(), word);
        }
        for word in ConditionReason::ALL.iter().map(|w| w.as_str()) {
            assert!(is_camel_case(word), "{word}");
            assert_eq!(ConditionReason::from_word(word).unwrap().to_string(), word);
        }
        for phase in Phase::ALL {
            assert_eq!(Phase::from_word(phase.as_str()), Some(*phase));
        }
    }

    #[test]
    fn every_reason_belongs_to_a_type_and_no_type_names_one_twice() {
        let mut used: BTreeSet<&ConditionReason> = BTreeSet::new();
        for kind in ConditionType::ALL {
            let reasons: BTreeSet<_> = kind.reasons().iter().collect();
            assert_eq!(reasons.len(), kind.reasons().len(), "{kind}");
            assert!(!reasons.is_empty(), "{kind}");
            used.extend(reasons);
        }
        let unused: Vec<_> = ConditionReason::ALL
            .iter()
            .filter(|reason| !used.contains(reason))
            .collect();
        assert_eq!(unused, Vec::<&ConditionReason>::new());
    }

    proptest! {
        #[test]
        fn a_text_that_is_no_word_is_none(text in "\\PC{0,24}") {
            let known = ConditionReason::ALL.iter().any(|r| r.as_str() == text);
            prop_assert_eq!(ConditionReason::from_word(&text).is_some(), known);
        }
    }
}
