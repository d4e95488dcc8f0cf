//! Finds the pods whose `emptyDir` volumes would keep cluster-autoscaler from evicting them.

use crate::build::overlay::VOLUME_PREFIX;
use crate::build::pod::DATA;
use crate::live::objects::ClusterHandle;
use crate::model::{ObjectId, ScratchVolumes};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

pub(super) fn unmarked(handle: ClusterHandle<'_>) -> Vec<ScratchVolumes> {
    let pods = &handle.context.stores.pods;
    pods.of_cluster(handle.namespace(), &handle.cluster.name_any())
        .iter()
        .filter_map(|pod| {
            Some(ScratchVolumes {
                names: completed_list(pod)?,
                pod: ObjectId {
                    name: pod.name_any(),
                    uid: pod.uid()?,
                },
            })
        })
        .collect()
}

/// The pod's list with the scratch volumes that it lacks, if any. Injected volumes are left to their injector.
fn completed_list(pod: &Pod) -> Option<String> {
    let listed = pod.annotations().get(ScratchVolumes::ANNOTATION);
    let mut names: Vec<&str> = listed.map_or_else(Vec::new, |list| list.split(',').collect());
    let before = names.len();
    for volume in pod.spec.as_ref()?.volumes.as_ref()? {
        let name = volume.name.as_str();
        let is_ours = name == DATA || name.starts_with(VOLUME_PREFIX);
        if is_ours && volume.empty_dir.is_some() && !names.contains(&name) {
            names.push(name);
        }
    }
    (names.len() > before && pod.metadata.deletion_timestamp.is_none()).then(|| names.join(","))
}
