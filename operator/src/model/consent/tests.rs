//! What a token approves, and when it expires.

use super::*;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

/// Of an object in this generation, with this annotation.
pub(crate) fn consent(generation: i64, tokens: &str) -> Consent {
    let metadata = ObjectMeta {
        uid: Some("uid".to_owned()),
        generation: Some(generation),
        annotations: Some([(ANNOTATION_CONFIRM.to_owned(), tokens.to_owned())].into()),
        ..ObjectMeta::default()
    };
    Consent::new(&metadata, None)
}

fn pause(version: u64) -> Change {
    Change::PauseProducers {
        topic: "orders".to_owned(),
        cluster_generation: 1,
        version,
        queues: QueueCounts::new(),
        drains: Vec::new(),
    }
}

/// Every kind of change, in several extents.
fn changes() -> Vec<Change> {
    let mut all = vec![Change::DeleteCluster, Change::SkipCleanup];
    for extent in [1_u32, 2] {
        let text = || extent.to_string();
        let name = || "a".to_owned();
        all.extend([
            pause(extent.into()),
            Change::ShortenRetention {
                topic: name(),
                to: text(),
            },
            Change::ShortenDefaultRetention { to: text() },
            Change::ShortenLogRetention {
                hours: vec![extent.into()],
            },
            Change::ShortenLiteExpiry {
                topic: name(),
                to: text(),
            },
            Change::GiveUpArchive { url: text() },
            Change::ReplaceCa {
                trusted: [text()].into(),
            },
            Change::SkipDrain {
                broker: name(),
                deletes_volumes: extent > 1,
            },
            Change::MoveInPlace {
                broker: name(),
                storage: Storage::default(),
                requested: [text()].into(),
            },
            Change::ResumeRollout {
                pod: text(),
                revision: None,
            },
        ]);
    }
    all
}

#[derive(Clone, Debug)]
enum Event {
    Confirm(Change),
    Edit,
    Recreate,
    Complete,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        select(changes()).prop_map(Event::Confirm),
        select(vec![Event::Edit, Event::Recreate, Event::Complete]),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: rmq_testing::effort(64, 1024),
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn tokens_that_are_never_removed_approve_only_what_was_just_confirmed(
        events in prop::collection::vec(event(), 1..20),
    ) {
        let mut consent = consent(1, "");
        let mut confirmed = Vec::new();
        for event in events {
            match &event {
                Event::Confirm(change) => {
                    consent.tokens.insert(consent.token(change));
                }
                Event::Edit => consent.generation += 1,
                Event::Recreate => {
                    consent.uid.push('x');
                    consent.generation = 1;
                    consent.round = 0;
                }
                Event::Complete => {
                    let has_paused = confirmed.contains(&pause(1)) || confirmed.contains(&pause(2));
                    let progress = if has_paused { Progress::QueuesChanged } else { Progress::Finished };
                    consent.round = consent.next_round(progress).unwrap_or_default();
                }
            }
            match event {
                Event::Confirm(change) => confirmed.push(change),
                _ => confirmed.clear(),
            }
            for change in changes() {
                prop_assert_eq!(consent.approves(&change), confirmed.contains(&change), "{}", change);
            }
        }
    }
}

#[test]
fn a_token_is_the_same_in_every_version_of_the_operator_and_the_plugin() {
    let url = "s3://old".to_owned();
    assert_eq!(
        consent(7, "").token(&Change::GiveUpArchive { url }),
        "7.0-dc1ffd419986"
    );
}

#[test]
fn a_token_that_arrives_before_its_change_is_not_used_up() {
    for token in [
        consent(2, "").token(&Change::DeleteCluster),
        consent(1, "").token(&pause(1)),
    ] {
        assert_eq!(consent(1, &token).next_round(Progress::Finished), None);
    }
}

#[test]
fn an_object_without_a_uid_accepts_no_token() {
    let mut consent = Consent::default();
    consent.tokens.insert(consent.token(&Change::SkipCleanup));
    assert!(!consent.approves(&Change::SkipCleanup));
}

#[test]
fn a_new_token_displaces_only_those_of_earlier_generations() {
    let consent = consent(2, "1.0-a, 2.0-b,,true,3-c");
    assert_eq!(consent.annotation_with("2.0-d"), "2.0-b,3-c,2.0-d");
}
