//! The cluster's own end: disks by policy, then the finalizer.
//!
//! **Invariant:** everything but disks goes by ownership; a disk is deleted only when
//! `deletionPolicy.pvc` says so.

use super::Draft;
use crate::model::{Change, Component, Step, WaitKind};

pub(super) fn plan(draft: &mut Draft<'_>) {
    if !draft.observed.cluster.has_finalizer {
        return;
    }
    if draft.desired.delete_volumes_with_cluster {
        let mut left = false;
        for (index, group) in &draft.observed.groups {
            if let Some(volume) = group.volumes.values().find(|volume| !volume.deleting) {
                left = true;
                draft.step(Step::DeleteVolume {
                    group: *index,
                    claim: volume.name.clone(),
                    uid: volume.uid.clone(),
                });
            }
        }
        let mut own = draft.observed.cluster.volumes.iter();
        if let Some(volume) = own.find(|volume| !volume.deleting) {
            left = true;
            draft.step(Step::DeleteOwnVolume {
                claim: volume.name.clone(),
                uid: volume.uid.clone(),
            });
        }
        if left {
            let reason = "waiting for the volumes to be deleted";
            draft.wait(Component::Shared, None, WaitKind::Volume, reason);
            return;
        }
    }
    draft.step(Step::RemoveFinalizer);
}

/// Asks for consent to the deletion of a protected cluster.
pub(super) fn request(draft: &mut Draft<'_>) {
    let loss = if draft.desired.delete_volumes_with_cluster {
        "all servers stop, and their volumes are deleted with all messages"
    } else {
        "all servers stop; their volumes are kept"
    };
    draft.request(&Change::DeleteCluster, loss);
}
