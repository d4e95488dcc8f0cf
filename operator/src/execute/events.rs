//! Publishes the events of a cluster and of its groups.

use crate::live::objects::Parts;
use crate::status::{About, Note};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Resource as _;

pub(crate) async fn publish(parts: Parts<'_>, note: &Note) {
    let about = about(parts, note.about);
    let events = &parts.context.events;
    events.tell(&about, note.reason, &note.text).await;
}

/// A group that is gone is told of at its cluster.
fn about(parts: Parts<'_>, about: About) -> ObjectReference {
    let group = match about {
        About::Group(index) => parts.group(index),
        About::Cluster => None,
    };
    group.map_or_else(
        || parts.cluster.object_ref(&()),
        |group| group.object_ref(&()),
    )
}
