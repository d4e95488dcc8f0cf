//! The rules, on made-up facts.

use rmq_protocol::body::{
    Expression, Loss, LossCause, LossRisk, MessageRequestMode, QueueFacts, Setback, SetbackKind,
    SharedId, Subscribers, Subscriptions, TopicFacts,
};

use super::*;

const MINUTE: i64 = 60_000;

type Edit = fn(&mut GroupFacts);

/// Three members with a patience of a minute, and a queue that nobody has read for that long.
fn facts(edit: impl FnOnce(&mut GroupFacts)) -> GroupFacts {
    let mut facts = GroupFacts {
        watched_millis: 60 * MINUTE,
        patience_millis: Some(MINUTE),
        has_backlog: true,
        members: 3,
        queues: vec![QueueFacts {
            topic: "orders".into(),
            queue: 2,
            offset: 17,
            unique_id: Some("7F00".into()),
            waited_millis: MINUTE,
            still_millis: MINUTE,
            ..QueueFacts::default()
        }],
        ..GroupFacts::default()
    };
    edit(&mut facts);
    facts
}

fn held(facts: &mut GroupFacts) -> &mut GroupFacts {
    facts.queues[0].client = Some("c1".into());
    facts.queues[0].is_delivered = true;
    facts
}

fn moving(facts: &mut GroupFacts) -> &mut GroupFacts {
    facts.queues[0].still_millis = 0;
    facts
}

fn set_back(facts: &mut GroupFacts, kind: SetbackKind) -> &mut GroupFacts {
    facts.setbacks.push(Setback {
        kind,
        topic: Some("orders".into()),
        detail: "the limit".into(),
        millis: MINUTE,
    });
    facts
}

fn topic(facts: &mut GroupFacts) -> &mut TopicFacts {
    moving(facts).topics = vec![TopicFacts {
        topic: "orders".into(),
        mode: Some(MessageRequestMode::Pop),
        pullers: vec!["c1".into()],
        ..TopicFacts::default()
    }];
    &mut facts.topics[0]
}

fn subscriber(tag: &str) -> Subscribers {
    let filter = Expression {
        sql: false,
        text: tag.into(),
    };
    Subscribers {
        clients: vec![format!("{tag}-client")],
        subscriptions: Subscriptions {
            broadcasting: false,
            topics: [("orders".into(), filter)].into(),
        },
    }
}

fn shared_id() -> SharedId {
    SharedId {
        client: "c1".into(),
        hosts: vec!["10.0.0.2".into(), "10.0.0.1".into()],
    }
}

fn risk() -> LossRisk {
    LossRisk {
        topic: "orders".into(),
        seconds: 1000,
    }
}

fn loss() -> Loss {
    Loss {
        topic: "orders".into(),
        cause: LossCause::Expired,
        is_alarming: true,
        ..Loss::default()
    }
}

fn diagnose(all: impl IntoIterator<Item = GroupFacts>) -> Diagnosis {
    let named = all
        .into_iter()
        .enumerate()
        .map(|(index, it)| (format!("broker-{index}"), Ok(it)));
    Diagnosis::of(&named.collect())
}

fn reasons(all: impl IntoIterator<Item = GroupFacts>) -> Vec<Reason> {
    diagnose(all).findings.iter().map(|it| it.reason).collect()
}

/// The facts of a cause, and how its message ends.
fn example(reason: Reason) -> (Edit, &'static str) {
    let head = "c1 has not finished offset 17 of orders queue 2 on broker-0 (unique ID 7F00)";
    match reason {
        Reason::Forbidden => (
            |it| it.queues[0].forbidden_by = Some("a ban".into()),
            "a ban",
        ),
        Reason::MemoryBound => (
            |it| set_back(it, SetbackKind::Memory).members = 0,
            "the limit",
        ),
        Reason::NoMembers => (|it| it.members = 0, "orders"),
        Reason::SharedClientId => (
            |it| moving(it).shared_ids.push(shared_id()),
            "c1 from 10.0.0.1, 10.0.0.2",
        ),
        Reason::SubscriptionsDiffer => (
            |it| it.conflicts = vec![subscriber("red"), subscriber("blue")],
            "orders (blue) by blue-client; orders (red) by red-client",
        ),
        Reason::MemberSilent => (|it| held(it).silent = vec!["c1".into(), "c2".into()], "c1"),
        Reason::OrderBlocked => (|it| held(it).queues[0].is_ordered = true, head),
        Reason::OffsetStuck => (|it| held(it).silent.push("c2".into()), head),
        Reason::QueueUnread => (|_| {}, "orders queue 2 on broker-0"),
        Reason::RetriesUnread => (
            |it| {
                it.queues[0].topic = "%RETRY%billing".into();
                it.queues[0].is_unsubscribed = true;
                it.queues[0].still_millis = 3 * MINUTE;
            },
            "%RETRY%billing",
        ),
        Reason::NoClientRetries => (|it| moving(it).without_retries.push("c1".into()), "c1"),
        Reason::PopsTimeOut => (|it| topic(it).pops_time_out = true, "orders"),
        Reason::QueueListChanging => (|it| it.queues[0].is_behind_barrier = true, "orders"),
        Reason::Throttled => (
            |it| set_back(it, SetbackKind::Rate).queues[0].still_millis = 0,
            "the limit",
        ),
        Reason::ExpiringSoon => (|it| moving(it).queues[0].retention_percent = 75, "orders"),
        Reason::VolumeFilling => (|it| moving(it).risks.push(risk()), "orders within an hour"),
        Reason::MessagesLost => (|it| moving(it).losses.push(loss()), "orders (expired)"),
        Reason::NotOrderly => (|it| topic(it).unordered_millis = MINUTE, "orders"),
        Reason::ModesDiffer => (
            |it| {
                let mut elsewhere = topic(it).clone();
                elsewhere.mode = Some(MessageRequestMode::Pull);
                elsewhere.other_mode_millis = MINUTE;
                it.topics.push(elsewhere);
            },
            "orders",
        ),
        Reason::ModeIgnored => (
            |it| topic(it).other_mode_millis = MINUTE,
            "orders is pulled by c1",
        ),
    }
}

#[test]
fn each_cause_is_found_alone_and_its_text_does_not_change_with_time() {
    for reason in Reason::ALL {
        let (edit, end) = example(reason);
        assert_eq!(reasons([facts(edit)]), [reason]);
        let first = diagnose([facts(edit)]);
        assert!(
            first.findings[0].message.ends_with(&format!(": {end}")),
            "{first:?}"
        );
        let mut later = facts(edit);
        later.queues[0].waited_millis *= 30;
        later.queues[0].still_millis *= 30;
        later.conflicts.reverse();
        assert_eq!(diagnose([later]), first);
    }
}

#[test]
fn the_manual_has_a_row_for_each_cause() {
    let manual = include_str!("../../../../docs/reference/consumer-states.md");
    for reason in Reason::ALL {
        assert!(
            manual.contains(&format!("\n| `{}` |", reason.name())),
            "{reason:?}"
        );
    }
}

#[test]
fn lag_a_short_pause_and_setbacks_that_hold_nothing_back_are_no_causes() {
    let healthy: [Edit; 7] = [
        |it| moving(it).queues[0].waited_millis = 50 * MINUTE,
        |it| it.queues[0].still_millis = MINUTE - 1,
        |it| moving(it).members = 0,
        |it| moving(it).silent.push("c1".into()),
        |it| topic(it).other_mode_millis = MINUTE - 1,
        |it| set_back(it, SetbackKind::Rate).queues.clear(),
        |it| set_back(it, SetbackKind::Denied).queues[0].still_millis = 0,
    ];
    for (index, edit) in healthy.into_iter().enumerate() {
        let apart_from_lag = Diagnosis {
            is_lagging: false,
            ..diagnose([facts(edit)])
        };
        assert_eq!(apart_from_lag, Diagnosis::default(), "{index}");
    }
}

#[test]
fn a_queue_may_wait_ten_minutes_while_its_own_member_works_off_a_backlog_on_another_broker() {
    let still = |millis| facts(|it| held(it).queues[0].still_millis = millis);
    let busy = |client: &str| facts(|it| moving(it).catching_up.push(client.into()));
    assert_eq!(reasons([still(9 * MINUTE), busy("c1")]), []);
    assert_eq!(
        reasons([still(10 * MINUTE), busy("c1")]),
        [Reason::OffsetStuck]
    );
    assert_eq!(reasons([still(MINUTE), busy("c2")]), [Reason::OffsetStuck]);
}

#[test]
fn by_default_members_get_five_minutes_and_an_absent_group_one() {
    let still = |members, millis| {
        facts(|it| {
            it.patience_millis = None;
            it.members = members;
            it.queues[0].still_millis = millis;
        })
    };
    assert_eq!(reasons([still(3, 5 * MINUTE - 1)]), []);
    assert_eq!(reasons([still(3, 5 * MINUTE)]), [Reason::QueueUnread]);
    assert_eq!(reasons([still(0, MINUTE)]), [Reason::NoMembers]);
}

#[test]
fn patience_hides_neither_a_refusal_nor_an_expiry() {
    for reason in [Reason::Forbidden, Reason::MemoryBound, Reason::ExpiringSoon] {
        let mut patient = facts(example(reason).0);
        patient.patience_millis = Some(26 * 60 * MINUTE);
        assert_eq!(reasons([patient]), [reason]);
    }
}

#[test]
fn rates_are_unknown_unless_every_broker_group_has_measured_them() {
    let measured = || {
        facts(|it| {
            it.flows = Some(vec![TopicFlow {
                topic: "orders".into(),
                millis: MINUTE,
                arrived: 120,
                passed: 60,
            }]);
        })
    };
    let both = diagnose([measured(), measured()]);
    let rates = Rates {
        arriving: 4.0,
        finished: 2.0,
    };
    assert_eq!(both.rates(), Some(rates));
    assert_eq!(both.rates_in("orders", "billing"), Some(rates));
    assert_eq!(both.rates_in("mail", "billing"), None);
    assert_eq!(diagnose([measured(), facts(|_| {})]).rates(), None);
}

#[test]
fn a_denial_explains_a_silent_member_but_does_not_hide_one_that_hangs() {
    let denied = |silent: &str| {
        facts(|it| {
            set_back(held(it), SetbackKind::Denied)
                .silent
                .push(silent.into());
        })
    };
    assert_eq!(reasons([denied("c1")]), [Reason::Forbidden]);
    assert_eq!(reasons([denied("c2")]), [Reason::OffsetStuck]);
}

#[test]
fn a_single_denial_explains_nothing() {
    let once = facts(|it| set_back(it, SetbackKind::Denied).setbacks[0].millis = 0);
    assert_eq!(reasons([once]), [Reason::QueueUnread]);
}

#[test]
fn a_broker_that_the_members_do_not_reach_has_unread_queues() {
    let brokers = [facts(|it| it.members = 0), facts(|it| it.queues.clear())];
    assert_eq!(reasons(brokers), [Reason::QueueUnread]);
}

#[test]
fn brokers_that_cannot_tell_are_named_but_a_new_master_without_a_backlog_is_not() {
    let brokers = [
        ("at-rest", Ok(GroupFacts::default())),
        ("java", Err(NotChecked::Unsupported)),
        (
            "lite",
            Ok(facts(|it| moving(it).light_waited_millis = MINUTE)),
        ),
        (
            "new",
            Ok(facts(|it| moving(it).watched_millis = MINUTE - 1)),
        ),
    ];
    let diagnosis = Diagnosis::of(&brokers.map(|(name, it)| (name.to_owned(), it)).into());
    let unchecked: Vec<_> = diagnosis
        .unchecked
        .iter()
        .map(|it| (&*it.broker, it.why))
        .collect();
    assert_eq!(
        unchecked,
        [
            ("java", NotChecked::Unsupported),
            ("lite", NotChecked::LightQueues),
            ("new", NotChecked::JustStarted)
        ]
    );
}

#[test]
fn a_client_with_many_queues_does_not_crowd_out_another() {
    let brokers =
        ["a", "a", "a", "a", "z"].map(|id| facts(|it| it.queues[0].client = Some(id.into())));
    let finding = &diagnose(brokers).findings[0];
    assert!(
        finding.message.contains("; z has not finished"),
        "{finding}"
    );
    assert!(finding.message.ends_with("; and more"), "{finding}");
    assert_eq!(finding.clients, ["a", "z"]);
}

#[test]
fn what_clients_wrote_is_escaped_and_bounded() {
    let text = "\x1b[2J\n\u{202e}订".repeat(100);
    let brokers = (0..50).map(|index| {
        facts(|it| {
            it.queues[0].client = Some(format!("{index}{text}"));
            it.queues[0].unique_id = Some(text.clone());
            it.conflicts.push(subscriber(&format!("{index}{text}")));
        })
    });
    let findings = diagnose(brokers).findings;
    assert_eq!(findings.len(), 2);
    for finding in findings {
        assert_eq!(finding.clients.len(), 10);
        for shown in finding.clients.iter().chain([&finding.message]) {
            assert!(
                shown.len() < 1024 && !shown.contains(['\x1b', '\n', '\u{202e}']),
                "{shown}"
            );
        }
    }
}

fn diagnosed(edit: impl FnOnce(&mut GroupFacts)) -> Diagnosis {
    Diagnosis::of(&[("broker-0".to_owned(), Ok(facts(edit)))].into())
}

#[test]
fn a_group_lags_after_its_patience_or_after_a_minute_of_falling_behind() {
    let state = |patience, waited, still, passed| {
        let diagnosis = diagnosed(|it| {
            it.patience_millis = patience;
            it.queues[0].waited_millis = waited * MINUTE;
            it.queues[0].still_millis = still * MINUTE;
            it.flows = Some(vec![TopicFlow {
                topic: "orders".into(),
                millis: MINUTE,
                arrived: 76,
                passed,
            }]);
        });
        diagnosis.state()
    };
    assert_eq!(state(None, 1, 0, 50), GroupState::Lagging);
    assert_eq!(state(None, 5, 0, 100), GroupState::Lagging);
    assert_eq!(state(None, 5, 5, 0), GroupState::Stuck);
    // A burst that is being worked off, a long job, and a group that may take its time.
    assert_eq!(state(None, 4, 0, 100), GroupState::Healthy);
    assert_eq!(state(None, 4, 4, 0), GroupState::Healthy);
    assert_eq!(state(Some(60 * MINUTE), 30, 0, 50), GroupState::Healthy);
}

#[test]
fn no_group_is_healthy_while_a_broker_group_reports_no_facts() {
    let mut all = Diagnoses::default();
    let mut summary = rmq_protocol::body::Activity::default();
    all.add("old", Ok(&summary));
    summary.facts = Some([("stuck".to_owned(), facts(|_| {}))].into());
    all.add("new", Ok(&summary));
    assert_eq!(all.of("other").state(), GroupState::NotChecked);
    assert_eq!(all.of("stuck").reason(), Some(Reason::QueueUnread));
    assert_eq!(all.unchecked()[0].to_string(), "old runs Java's broker");
}

#[test]
fn a_remedy_is_a_whole_command_whose_names_are_quoted() {
    let diagnosis = diagnosed(|it| {
        held(it).queues[0].is_ordered = true;
        it.queues[0].topic = "a|b".into();
        it.queues[0].still_millis = 100 * MINUTE;
        it.patience_millis = Some(60 * MINUTE);
    });
    let remedies = diagnosis.findings[0].remedies.iter();
    let commands = remedies.map(|it| it.arguments("g|1").to_string());
    let place = "--topic 'a|b' --broker-group broker-0 --queue 2 --offset 17";
    assert_eq!(
        commands.collect::<Vec<_>>(),
        [
            format!("message {place}"),
            format!("offset skip --consumer-group 'g|1' {place}"),
            "group alter 'g|1' --patience 26h".to_owned(),
        ]
    );
}
