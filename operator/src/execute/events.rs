//! Publishes the events of a cluster and of its groups.

use crate::live::objects::ClusterHandle;
use crate::status::{About, Note};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Resource as _;

pub(crate) async fn publish(handle: ClusterHandle<'_>, note: &Note) {
    let about = about(handle, note.about);
    let events = &handle.context.events;
    events.tell(&about, note.reason, &note.text).await;
}

/// A group that is gone is told of at its cluster.
fn about(handle: ClusterHandle<'_>, about: About) -> ObjectReference {
    let group = match about {
        About::Group(index) => handle.group(index),
        About::Cluster => None,
    };
    group.map_or_else(
        || handle.cluster.object_ref(&()),
        |group| group.object_ref(&()),
    )
}
