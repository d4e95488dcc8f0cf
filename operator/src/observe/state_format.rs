//! Reads the format of the controllers' state, and the formats that their images support.

use crate::build::labels::Component;
use crate::live::addresses::named;
use crate::live::objects::ClusterHandle;
use crate::model::Observed;
use crate::model::state_format::{Report, StateFormats};
use futures::future::join_all;

/// What the controllers' StatefulSet records; none without one.
pub(crate) fn recorded(handle: ClusterHandle<'_>) -> Option<StateFormats> {
    let set = handle.stateful_set(&handle.build().names().controller())?;
    Some(StateFormats::of(&set))
}

/// The record with what the responding controllers report now, if that changes it.
pub(super) async fn unrecorded(
    handle: ClusterHandle<'_>,
    observed: &Observed,
) -> Option<StateFormats> {
    let recorded = recorded(handle)?;
    let views = &observed.controllers.views;
    let responding = views.iter().filter(|(_, view)| view.known().is_some());
    let requests: Vec<_> = responding
        .map(|(ordinal, _)| report(handle, *ordinal))
        .collect();
    let reports: Vec<Report> = join_all(requests).await.into_iter().flatten().collect();
    let mut formats = recorded.clone();
    formats.add(&reports, reports.len() == views.len());
    (formats != recorded).then_some(formats)
}

async fn report(handle: ClusterHandle<'_>, ordinal: i32) -> Option<Report> {
    let name = handle.build().names().controller_pod(ordinal);
    let pod = handle.pod(&name).ok()?;
    // Injected sidecars may come first.
    let mut containers = pod.spec.as_ref()?.containers.iter();
    let server = containers.find(|container| container.name == Component::Controller.as_str())?;
    let image = server.image.clone()?;
    let address = named(&pod, "remoting").ok()?;
    let admin = handle.identified_admin().await;
    let (reads, state) = admin.controller_formats(&address).await.ok()?;
    Some(Report {
        image,
        reads,
        state,
    })
}
