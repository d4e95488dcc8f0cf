//! Remembers the format of the controllers' state, and which images cannot read it.
//!
//! A version number does not say what an image reads, so the operator notes what controllers report while they run
//! it. The notes are an annotation of their StatefulSet, and outlast both the pods and the operator.
//!
//! **Invariant:** an image that never ran here is not refused; a rollout halts at its first pod that fails.

use crate::build::Kind;
use crate::build::labels::Component;
use crate::live::addresses::named;
use crate::live::objects::Parts;
use crate::model::{Desired, Observed};
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;

const ANNOTATION: &str = "rocketmq.rs/state-format";
/// The oldest images are forgotten first.
const IMAGES_MAX: usize = 16;

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
struct Notes {
    /// The format of the state; 0 while it is unknown.
    format: u32,
    /// Images with the newest format that each reads.
    images: Vec<(String, u32)>,
}

/// What one controller reports.
struct Report {
    image: String,
    reads: u32,
    state: Option<u32>,
}

impl Notes {
    fn of(set: &StatefulSet) -> Self {
        let text = set.annotations().get(ANNOTATION);
        let notes = text.and_then(|text| serde_json::from_str(text).ok());
        notes.unwrap_or_default()
    }

    fn add(&mut self, reports: &[Report], is_everybody: bool) {
        for report in reports {
            let mut images = self.images.iter_mut();
            match images.find(|(image, _)| *image == report.image) {
                Some((_, reads)) => *reads = report.reads,
                None => self.images.push((report.image.clone(), report.reads)),
            }
        }
        let surplus = self.images.len().saturating_sub(IMAGES_MAX);
        self.images.drain(..surplus);
        let reported = reports.iter().filter_map(|report| report.state).max();
        self.format = if is_everybody {
            // Releases that do not report it switch as soon as all of them can.
            let common = reports.iter().map(|report| report.reads).min();
            reported.or(common).unwrap_or(self.format)
        } else {
            reported.unwrap_or_default().max(self.format)
        };
    }

    fn refusal(&self, image: &str) -> Option<String> {
        let (_, reads) = self.images.iter().find(|(known, _)| known == image)?;
        (*reads < self.format).then(|| {
            format!(
                "image {image} cannot read the controllers' state, which is in format {}: set \
                 spec.version or spec.image to a release that can",
                self.format
            )
        })
    }
}

fn set(parts: Parts<'_>) -> Option<Arc<StatefulSet>> {
    parts.stateful_set(&parts.build().names().controller())
}

/// Why the manifest's image cannot run the controllers, by the stored notes.
pub(super) fn refusal(parts: Parts<'_>) -> Option<String> {
    Notes::of(set(parts)?.as_ref()).refusal(&parts.build().image())
}

/// Asks the controllers that responded a moment ago, and updates the notes and `desired`.
pub(super) async fn update(parts: Parts<'_>, observed: &Observed, desired: &mut Desired) {
    let Some(set) = set(parts) else { return };
    let views = &observed.controllers.views;
    let responding = views.iter().filter(|(_, view)| view.known().is_some());
    let asked: Vec<_> = responding
        .map(|(ordinal, _)| report(parts, *ordinal))
        .collect();
    let reports = futures::future::join_all(asked).await;
    let reports: Vec<Report> = reports.into_iter().flatten().collect();
    let before = Notes::of(&set);
    let mut notes = before.clone();
    notes.add(&reports, reports.len() == views.len());
    desired.unreadable_state = notes.refusal(&parts.build().image());
    if notes == before || desired.paused {
        return;
    }
    let patch = json!({"metadata": {"annotations": {ANNOTATION: json!(notes).to_string()}}});
    let (writer, name) = (&parts.context.writer, set.name_any());
    if let Err(error) = (writer.merge(parts.namespace(), Kind::StatefulSet, &name, &patch)).await {
        tracing::warn!(name, %error, "cannot note the format of the controllers' state");
    }
}

async fn report(parts: Parts<'_>, ordinal: i32) -> Option<Report> {
    let name = parts.build().names().controller_pod(ordinal);
    let pod = parts.pod(&name).ok()?;
    // Injected sidecars may come first.
    let mut containers = pod.spec.as_ref()?.containers.iter();
    let server = containers.find(|it| it.name == Component::Controller.as_str())?;
    let (image, address) = (server.image.clone()?, named(&pod, "remoting").ok()?);
    let admin = parts.identified_admin().await;
    let (reads, state) = admin.controller_formats(&address).await.ok()?;
    Some(Report {
        image,
        reads,
        state,
    })
}
