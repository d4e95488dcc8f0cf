//! Events of Kubernetes for what changes.
//!
//! **Invariant:** an event that cannot be written stops nothing; one that is told again within
//! minutes in the same words is counted on the first one instead of written anew.

use crate::build::object::hash;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Client;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use rmq_operator_api::{EventKind, EventReason};
use std::time::Duration;
use tokio::time::timeout;

const DEADLINE: Duration = Duration::from_secs(5);
/// What the API server takes of a text.
const NOTE_BYTES_MAX: usize = 1024;

/// Writes events.
pub(crate) struct Events {
    recorder: Recorder,
}

impl Events {
    pub(crate) fn new(client: Client, identity: &str) -> Self {
        let reporter = Reporter {
            controller: "rocketmq-operator".to_owned(),
            instance: Some(identity.to_owned()),
        };
        Self {
            recorder: Recorder::new(client, reporter),
        }
    }

    /// Tells of `about`.
    pub(crate) async fn tell(&self, about: &ObjectReference, reason: EventReason, note: &str) {
        let event = Event {
            type_: match reason.kind() {
                EventKind::Normal => EventType::Normal,
                EventKind::Warning => EventType::Warning,
            },
            reason: reason.to_string(),
            note: Some(cut(note)),
            action: action(reason, note),
            secondary: None,
        };
        let name = about.name.as_deref().unwrap_or_default();
        match timeout(DEADLINE, self.recorder.publish(&event, about)).await {
            Ok(Ok(())) => tracing::info!(name, %reason, note, "event"),
            Ok(Err(error)) => {
                tracing::warn!(name, %reason, note, %error, "cannot record the event");
            }
            Err(_) => tracing::warn!(name, %reason, note, "timed out recording the event"),
        }
    }
}

/// Events are counted as one when all but their notes are equal, and only the first note is kept: what is
/// told in other words is therefore another action.
fn action(reason: EventReason, note: &str) -> String {
    format!("{reason}-{:08x}", hash(note.as_bytes()) as u32)
}

fn cut(note: &str) -> String {
    note[..note.floor_char_boundary(NOTE_BYTES_MAX)].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::mock::pair;
    use serde_json::json;

    #[test]
    fn a_long_note_is_cut_between_letters() {
        assert_eq!(cut("short"), "short");
        let long = "ü".repeat(NOTE_BYTES_MAX);
        assert!(cut(&long).len() <= NOTE_BYTES_MAX);
    }

    #[tokio::test]
    async fn an_event_told_twice_is_one_object_with_a_count_and_one_in_other_words_is_another() {
        let (client, mut server) = pair();
        let events = Events::new(client, "pod-1");
        let about = ObjectReference {
            api_version: Some("rocketmq.rs/v1alpha1".to_owned()),
            kind: Some("RocketMQCluster".to_owned()),
            name: Some("a".to_owned()),
            namespace: Some("mq".to_owned()),
            uid: Some("u".to_owned()),
            ..ObjectReference::default()
        };
        let shown = json!({
            "apiVersion": "events.k8s.io/v1", "kind": "Event", "eventTime": null,
            "metadata": {"name": "e", "namespace": "mq"},
        });
        let tell = async |note: &str| {
            events.tell(&about, EventReason::DriftCorrected, note).await;
        };
        let ((), first) = tokio::join!(tell("Service a"), server.answer(201, shown.clone()));
        assert_eq!(first.method, "POST");
        assert_eq!(first.body["reason"], "DriftCorrected");
        assert_eq!(first.body["type"], "Normal");
        let ((), second) = tokio::join!(tell("Service a"), server.answer(200, shown.clone()));
        assert_eq!(second.method, "PATCH");
        let ((), third) = tokio::join!(tell("Service b"), server.answer(201, shown));
        assert_eq!(
            (third.method.as_str(), &third.body["note"]),
            ("POST", &json!("Service b"))
        );
        for reason in EventReason::ALL {
            assert!(action(*reason, "").len() <= 128, "{reason}");
        }
    }

    #[tokio::test]
    async fn an_event_that_is_refused_stops_nothing() {
        let (client, mut server) = pair();
        let events = Events::new(client, "pod-1");
        let about = ObjectReference::default();
        let ((), _) = tokio::join!(
            events.tell(&about, EventReason::PodStuck, "no node"),
            server.refuse(403, "Forbidden")
        );
    }
}
