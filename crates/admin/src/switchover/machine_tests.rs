//! Whole switchovers, event by event.

use super::super::{Group, Member, Outcome, Report};
use super::*;
use rmq_types::health::{Impairment, ImpairmentKind};

fn member(id: i64, end: i64) -> Member {
    Member {
        id,
        addr: format!("b{id}:10911"),
        alive: true,
        in_sync: true,
        log_end: Some(end),
        logs_tables: true,
        ..Member::default()
    }
}

fn group() -> Group {
    Group {
        epoch: 4,
        master: Some(1),
        members: vec![member(1, 1000), member(2, 900), member(3, 950)],
        lacking_on: Vec::new(),
    }
}

fn at(millis: u64) -> Moment {
    Moment::from_millis(millis)
}

/// A switchover that has looked at `group` at 0.
fn begun(wanted: Option<i64>, group: Group) -> (Switchover, Action) {
    let mut machine = Switchover::new(wanted);
    let action = machine.step(at(0), Event::Seen(Ok(group)));
    (machine, action)
}

fn finished(action: Action) -> Report {
    match action {
        Action::Finish(report) => *report,
        other => panic!("it goes on with {other:?}"),
    }
}

fn refused(wanted: Option<i64>, group: Group) -> Vec<String> {
    match finished(begun(wanted, group).1).outcome {
        Outcome::Refused(reasons) => reasons,
        other => panic!("{other:?}"),
    }
}

/// Up to the election of broker 3.
fn electing() -> Switchover {
    let (mut machine, action) = begun(None, group());
    let addr = "b1:10911".to_owned();
    assert_eq!(action, Action::Fence { addr, epoch: 4 });
    let addr = "b3:10911".to_owned();
    let ask = Action::AskEnd { addr };
    assert_eq!(machine.step(at(10), Event::Fenced(Ok(1100))), ask);
    assert_eq!(machine.step(at(20), Event::End(Some(1099))), ask);
    assert_eq!(machine.step(at(25), Event::End(None)), ask);
    assert_eq!(
        machine.step(at(30), Event::End(Some(1100))),
        Action::Elect { id: 3, epoch: 4 }
    );
    machine
}

#[test]
fn the_longest_replica_takes_over_and_the_pause_counts_from_before_the_fence() {
    let mut machine = electing();
    let addr = "b3:10911".to_owned();
    let write = Action::Write { addr: addr.clone() };
    let event = Event::Elected(Election::Held(5));
    assert_eq!(machine.step(at(40), event), write);
    let event = Event::Written(Err("not yet".to_owned()));
    assert_eq!(machine.step(at(50), event), write);
    let routes = Action::AskRoutes { addr };
    assert_eq!(machine.step(at(60), Event::Written(Ok(()))), routes);
    let event = Event::Routed(vec!["n1:9876".to_owned()]);
    assert_eq!(machine.step(at(70), event), routes);
    let report = finished(machine.step(at(80), Event::Routed(Vec::new())));
    assert_eq!(report.outcome, Outcome::Completed);
    assert_eq!((report.epoch, report.pause_millis), (5, Some(60)));
    assert_eq!(report.fenced_offset, Some(1100));
    let ids = (report.from.map(|m| m.id), report.to.map(|m| m.id));
    assert_eq!(ids, (Some(1), Some(3)));
}

#[test]
fn nothing_is_touched_when_a_check_fails_and_every_reason_is_told() {
    let mut sick = group();
    sick.members[1].in_sync = false;
    sick.members[1].log_end = None;
    sick.lacking_on.push("n1:9876".to_owned());
    let reasons = refused(Some(2), sick.clone());
    assert_eq!(reasons.len(), 3, "{reasons:?}");
    assert!(reasons[0].contains("n1:9876"), "{reasons:?}");
    assert!(refused(Some(9), group())[0].contains("no broker 9; known IDs: 1, 2, 3"));
    let mut far = group();
    far.members[0].log_end = Some(LAG_BYTES_MAX + 951);
    assert!(refused(Some(3), far)[0].contains("bytes behind"));
    let mut masterless = group();
    masterless.master = None;
    assert!(refused(None, masterless)[0].contains("no master"));
    let mut alone = group();
    alone.members.truncate(1);
    assert_eq!(refused(None, alone), ["the group has no replica"]);
    let mut dead = group();
    dead.members[1].alive = false;
    dead.members[2].alive = false;
    assert_eq!(refused(None, dead).len(), 2);
}

#[test]
fn who_is_master_already_stays_without_a_fence() {
    let (_, action) = begun(Some(1), group());
    assert_eq!(finished(action).outcome, Outcome::AlreadyMaster);
}

#[test]
fn whatever_fails_before_the_election_lifts_the_fence() {
    let lift = Action::Lift {
        addr: "b1:10911".to_owned(),
        epoch: 4,
    };
    let (mut machine, _) = begun(Some(3), group());
    let event = Event::Fenced(Err("held by another operation".into()));
    assert_eq!(machine.step(at(1), event), lift);
    let report = finished(machine.step(at(2), Event::Lifted));
    assert!(matches!(
        report.outcome,
        Outcome::RolledBack {
            step: "fencing",
            ..
        }
    ));
    let (mut machine, _) = begun(Some(3), group());
    machine.step(at(1), Event::Fenced(Ok(1100)));
    let late = at(1 + CATCH_UP_MILLIS);
    assert_eq!(machine.step(late, Event::End(Some(1000))), lift);
    let mut machine = electing();
    let event = Event::Elected(Election::Refused("no quorum".into()));
    assert_eq!(machine.step(at(40), event), lift);
}

#[test]
fn a_lost_answer_is_settled_by_the_epoch_in_force() {
    let lost = || Event::Elected(Election::Unknown("no answer".to_owned()));
    let held = |master| Group {
        epoch: 5,
        master,
        ..group()
    };
    let mut same = electing();
    assert_eq!(same.step(at(40), lost()), Action::Look);
    let action = same.step(at(41), Event::Seen(Ok(group())));
    assert!(matches!(action, Action::Lift { .. }), "{action:?}");
    let mut done = electing();
    done.step(at(40), lost());
    assert_eq!(
        done.step(at(41), Event::Seen(Err("no leader".to_owned()))),
        Action::Look
    );
    let action = done.step(at(42), Event::Seen(Ok(held(Some(3)))));
    assert!(matches!(action, Action::Write { .. }), "{action:?}");
    let mut other = electing();
    other.step(at(40), lost());
    let report = finished(other.step(at(41), Event::Seen(Ok(held(Some(2))))));
    let Outcome::Unverified { why } = report.outcome else {
        panic!("{report:?}");
    };
    assert!(why.contains("broker 2 is master"), "{why}");
}

#[test]
fn a_master_that_takes_no_writes_in_time_is_told_and_not_undone() {
    let mut machine = electing();
    machine.step(at(40), Event::Elected(Election::Held(5)));
    let late = at(40 + VERIFY_MILLIS);
    let report = finished(machine.step(late, Event::Written(Err("fenced".to_owned()))));
    assert!(matches!(report.outcome, Outcome::Unverified { .. }));
    assert_eq!((report.epoch, report.pause_millis), (5, None));
}

#[test]
fn an_event_that_answers_nothing_changes_nothing() {
    let mut machine = electing();
    let action = Action::Elect { id: 3, epoch: 4 };
    assert_eq!(machine.step(at(31), Event::Lifted), action);
    assert_eq!(machine.step(at(32), Event::Written(Ok(()))), action);
}

#[test]
fn writes_go_on_for_the_twelve_seconds_between_two_copies_of_a_java_replica() {
    let mut mixed = group();
    mixed.members[2].logs_tables = false;
    let (mut machine, compare) = begun(None, mixed);
    let lacks = Event::Uncopied(Ok(vec!["topic young".to_owned()]));
    assert_eq!(machine.step(at(12_500), lacks), compare);
}

#[test]
fn beside_java_the_tables_are_compared_before_and_behind_the_fence() {
    let (from, to) = ("b1:10911".to_owned(), "b3:10911".to_owned());
    let compare = Action::CompareTables { from, to };
    let lacks = || Event::Uncopied(Ok(vec!["topic young".to_owned()]));
    let copied = || Event::Uncopied(Ok(Vec::new()));
    let fenced = |java: usize| {
        let mut mixed = group();
        mixed.members[java].logs_tables = false;
        let (mut machine, action) = begun(None, mixed);
        assert_eq!(action, compare);
        assert_eq!(machine.step(at(10), lacks()), compare);
        assert!(matches!(
            machine.step(at(20), copied()),
            Action::Fence { .. }
        ));
        machine.step(at(30), Event::Fenced(Ok(1100)));
        assert_eq!(machine.step(at(40), Event::End(Some(1100))), compare);
        assert_eq!(machine.step(at(50), lacks()), compare);
        machine
    };
    let elect = Action::Elect { id: 3, epoch: 4 };
    assert_eq!(fenced(0).step(at(60), copied()), elect);
    let mut machine = fenced(2);
    assert!(matches!(
        machine.step(at(5030), lacks()),
        Action::Lift { .. }
    ));
    let outcome = finished(machine.step(at(5040), Event::Lifted)).outcome;
    assert!(matches!(outcome, Outcome::RolledBack { why, .. } if why.contains("topic young")));
}

fn impaired(index: usize, kind: ImpairmentKind) -> Group {
    let mut group = group();
    group.members[index].impairment = Some(Impairment {
        kind,
        millis: 12_000,
    });
    group
}

#[test]
fn a_slow_member_takes_over_only_if_it_is_named_or_alone_and_a_hung_one_never() {
    let chosen = |group: &Group, wanted| group.choose(wanted).unwrap().1.id;
    let mut slow = impaired(2, ImpairmentKind::SlowVolume);
    assert_eq!((chosen(&slow, None), chosen(&slow, Some(3))), (2, 3));
    slow.members[1].in_sync = false;
    assert_eq!(chosen(&slow, None), 3);
    let mut left = group();
    left.members[2].was_slow = true;
    assert_eq!(chosen(&left, None), 2);
    let hung = impaired(2, ImpairmentKind::HungVolume);
    assert_eq!(
        refused(Some(3), hung),
        ["flushes on broker 3 have hung for 12 s"]
    );
}

#[test]
fn a_master_that_reaches_no_name_server_is_fenced_and_moved() {
    let mut group = impaired(0, ImpairmentKind::NoNameServer);
    group.lacking_on.push("n1:9876".to_owned());
    assert!(matches!(begun(None, group).1, Action::Fence { .. }));
}

/// The controllers have refused to replace a hung master by broker 3.
fn refused_for_hung_master() -> Switchover {
    let (mut machine, action) = begun(None, impaired(0, ImpairmentKind::HungVolume));
    assert_eq!(action, Action::Depose { id: 3, epoch: 4 });
    let refusal = Event::Elected(Election::Refused("not ready".into()));
    assert_eq!(machine.step(at(0), refusal), Action::Look);
    machine
}

#[test]
fn whichever_member_follows_a_hung_master_is_verified_and_reported() {
    let mut machine = refused_for_hung_master();
    let seen = |epoch, master| {
        Event::Seen(Ok(Group {
            epoch,
            master,
            ..group()
        }))
    };
    assert_eq!(machine.step(at(1), seen(4, Some(1))), Action::Look);
    assert_eq!(machine.step(at(2), seen(5, None)), Action::Look);
    let addr = "b2:10911".to_owned();
    assert_eq!(
        machine.step(at(3), seen(6, Some(2))),
        Action::Write { addr }
    );
    machine.step(at(4), Event::Written(Ok(())));
    let report = finished(machine.step(at(5), Event::Routed(Vec::new())));
    assert_eq!(report.outcome, Outcome::Completed);
    assert_eq!((report.to.unwrap().id, report.epoch), (2, 6));
}

#[test]
fn a_hung_master_that_the_controllers_keep_stays_with_their_reason() {
    let action = refused_for_hung_master().step(at(DEPOSE_MILLIS), Event::Seen(Ok(group())));
    let outcome = finished(action).outcome;
    assert!(matches!(outcome, Outcome::RolledBack { why, .. } if why.contains("not ready")));
}

#[test]
fn a_java_member_follows_no_hung_master_without_a_comparison_of_tables() {
    let mut mixed = impaired(0, ImpairmentKind::HungVolume);
    mixed.members[2].logs_tables = false;
    assert!(matches!(begun(None, mixed).1, Action::CompareTables { .. }));
}
