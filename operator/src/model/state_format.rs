//! Remembers the format of the controllers' state, and which images cannot read it.
//!
//! A version number does not say what an image reads, so the operator notes what controllers report while they run
//! it. The notes are an annotation of their StatefulSet, and outlast both the pods and the operator.
//!
//! **Invariant:** an image that never ran here is not refused; a rollout halts at its first pod that fails.

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};

pub(crate) const ANNOTATION: &str = "rocketmq.rs/state-format";
/// The oldest images are forgotten first.
const IMAGES_MAX: usize = 16;

/// What the controllers have reported about formats.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct StateFormats {
    /// The format of the state; 0 while it is unknown.
    format: u32,
    /// Images with the newest format that each reads.
    images: Vec<(String, u32)>,
}

/// What one controller reports.
pub(crate) struct Report {
    pub(crate) image: String,
    pub(crate) reads: u32,
    pub(crate) state: Option<u32>,
}

impl StateFormats {
    pub(crate) fn of(set: &StatefulSet) -> Self {
        let text = set.annotations().get(ANNOTATION);
        let notes = text.and_then(|text| serde_json::from_str(text).ok());
        notes.unwrap_or_default()
    }

    pub(crate) fn add(&mut self, reports: &[Report], is_everybody: bool) {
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
            reported.unwrap_or(self.format)
        } else {
            reported.unwrap_or_default().max(self.format)
        };
    }

    pub(crate) fn refusal(&self, image: &str) -> Option<String> {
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
