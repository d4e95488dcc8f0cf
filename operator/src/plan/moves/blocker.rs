//! What keeps a move from its next step, in the words of the status.

use super::copy::Progress;
use crate::model::{Component, ProvisionError};
use rmq_operator_api::keys::ANNOTATION_MOVE_IN_PLACE;

/// Why a move is impossible until a person acts. Each message names the remedy.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MoveError {
    #[error(
        "its log does not fit: choose a storage size of at least {mebibytes}Mi, or let messages expire first"
    )]
    VolumeTooSmall { mebibytes: i64 },
    #[error("{0}")]
    StorageClass(String),
    #[error("only controllers can hand its log over: set spec.controller.replicas")]
    NoControllers,
    #[error("no other server holds its state: run three {0}")]
    OnlyServer(Component),
}

/// What helps a member that finds no node or no quota.
#[derive(Debug, thiserror::Error)]
pub(super) enum RoomRemedy {
    #[error("Make room, or revert the change")]
    RoomOnly,
    #[error(
        "Make room, revert the change, or go on with one copy fewer by `kubectl rmq confirm` or the annotation \
         {ANNOTATION_MOVE_IN_PLACE}=true"
    )]
    RoomOrInPlace,
}

/// What a move waits for. Members are given by ordinal.
#[derive(Debug, thiserror::Error)]
pub(super) enum Blocker {
    #[error(transparent)]
    Impossible(MoveError),
    /// A move in place would meet the same error, with one copy fewer.
    #[error(transparent)]
    NoVolume(ProvisionError),
    /// A rollout would wait too, for example for a maintenance window.
    #[error("{0}")]
    UpdateStrategy(String),
    #[error("its cut-over comes first")]
    CutOver,
    #[error("its rollout comes first")]
    Rollout,
    #[error("another group moves first (updateStrategy.maxUnavailableGroups)")]
    OtherGroup,
    #[error("its StatefulSet and Services are being updated")]
    ObjectsOutdated,
    #[error("its broker first restarts where it is, to join the controllers")]
    JoinsControllers,
    #[error(
        "PVC {0} is in the temporary member's place, and may hold messages that the group lacks: add a replica \
         to serve it, or delete it"
    )]
    KeptVolume(String),
    #[error("pod {0} is stopping")]
    Terminating(String),
    #[error("member {0} is leaving")]
    Leaving(i32),
    #[error(
        "member {0} must run before it can leave: repair its pod, or give its log up by deleting its PVC"
    )]
    CannotLeave(i32),
    #[error("member {0} is starting")]
    Starting(i32),
    #[error("{0}")]
    Copying(Progress),
    #[error("member {0} is unready or full, or lacks older parts of the log")]
    Unfit(i32),
    #[error("member {ordinal} cannot run with StorageClass {class}. {remedy}: {why}")]
    CannotRun {
        remedy: RoomRemedy,
        ordinal: i32,
        class: String,
        why: String,
    },
    #[error(
        "the temporary member has the only free node of zone {zone}, so member {ordinal} would return to a zone that \
         it shares. {remedy}"
    )]
    ZoneHeld {
        remedy: RoomRemedy,
        ordinal: i32,
        zone: String,
    },
    #[error("member {0} was master, and may still have clients")]
    FormerMaster(i32),
    #[error("no other member is in sync and on a schedulable node")]
    NoSuccessor,
}
