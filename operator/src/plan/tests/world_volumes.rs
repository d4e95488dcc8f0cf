//! The world's part in the steps that change claims and their templates.

use super::*;
use crate::model::{Expansion, ObjectId};

impl World {
    pub(super) fn apply_to_claims(&mut self, step: &Step, desired: &Desired) {
        let seen = &mut self.observed;
        let (prefix, set, pods, volumes): (_, _, _, Vec<_>) = match step.component() {
            Component::Group(index) => {
                let it = seen.groups.get_mut(&index).unwrap();
                (
                    "data-",
                    &mut it.set,
                    &mut it.pods,
                    it.volumes.values_mut().collect(),
                )
            }
            Component::Controllers => {
                let it = &mut seen.controllers;
                (
                    "data-a-controller",
                    &mut it.set,
                    &mut it.pods,
                    seen.cluster.volumes.iter_mut().collect(),
                )
            }
            _ => {
                let it = &mut seen.name_servers;
                (
                    "data-a-namesrv",
                    &mut it.set,
                    &mut it.pods,
                    seen.cluster.volumes.iter_mut().collect(),
                )
            }
        };
        match step {
            Step::GrowVolume { claim, bytes, .. } => {
                let volume = volumes.into_iter().find(|it| it.name == *claim).unwrap();
                assert!(volume.capacity < *bytes, "a volume shrinks");
                assert_ne!(volume.expandable, Some(false));
                if *bytes <= volume.requested {
                    assert!(
                        matches!(volume.expansion, Expansion::Refused(_)),
                        "a request shrinks"
                    );
                }
                if let Some(wanted) = desired.storage(step.component())
                    && let Some(origin) = volume.origin_after_request(set.as_ref(), wanted, *bytes)
                {
                    volume.made_for = Some(origin);
                }
                volume.requested = *bytes;
            }
            Step::RecreateSet { .. } => {
                let set = set.take().unwrap();
                for volume in volumes.into_iter().filter(|it| it.name.starts_with(prefix)) {
                    volume.made_for =
                        Some(volume.next_origin(&set, desired.storage(step.component()).unwrap()));
                }
            }
            Step::ReplaceServer {
                component,
                pod: ObjectId { name, uid },
                ..
            } => {
                pods.retain(|it| it.uid != *uid);
                seen.cluster.volumes.retain(|it| !it.name.ends_with(name));
                if *component == Component::NameServers {
                    seen.name_servers.replaced = Some(uid.clone());
                }
            }
            Step::MarkVolume { claim, mark, .. } => {
                for volume in volumes.into_iter().filter(|it| it.uid == claim.uid) {
                    volume.mark = *mark;
                }
            }
            Step::DeleteOwnVolume { uid, .. } => seen.cluster.volumes.retain(|it| it.uid != *uid),
            Step::SetTemporary { group, phase } => {
                let seen = seen.groups.get_mut(group).unwrap();
                let ordinal = seen.temporary_ordinal().unwrap_or(seen.pods.len() as i32);
                seen.temporary = phase.map(|phase| crate::model::Temporary { ordinal, phase });
            }
            _ => seen.name_servers.replaced = None,
        }
    }
}
