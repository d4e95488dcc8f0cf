//! Logs and snapshots of format 1: they give the state that they gave when they were written, and a group goes on from it.

use rmq_controller_fsm::{
    Clean, CleanBrokerData, Command, Election, Guard, ReplicaFacts, Snapshot, State,
    StoredSnapshot, Unclean, apply, settings_of,
};
use rmq_types::{BrokerId, MasterEpoch, member::WaitCause};

use super::{QUORUM, World};
use crate::rig::{alter, election, facts, group, id, ids};

/// A group of three under `Quorum(2)`, whose master 1 was lost and was succeeded by 2 in epoch 2.
const LOG: &str = r#"
{"ApplyBrokerId":{"cluster":"c","group":"g","broker":1,"check_code":"10.0.0.1:10911;1"}}
{"ApplyBrokerId":{"cluster":"c","group":"g","broker":2,"check_code":"10.0.0.2:10911;1"}}
{"ApplyBrokerId":{"cluster":"c","group":"g","broker":3,"check_code":"10.0.0.3:10911;1"}}
{"ElectMaster":{"group":"g","trigger":{"Broker":1},"expected_epoch":0,"standing":"Lost","alive":{},"policy":{"ack":{"Quorum":2},"unclean":"Forbidden"},"at":1}}
{"AlterSyncStateSet":{"group":"g","master":1,"master_epoch":1,"set":[1,2,3],"set_epoch":1,"renew":false,"alive":[1,2,3]}}
{"ElectMaster":{"group":"g","trigger":"Leader","expected_epoch":1,"standing":"Lost","alive":{"2":{"epoch":1,"max_offset":900,"priority":0,"fresh":true,"may_lack":false},"3":{"epoch":1,"max_offset":800,"priority":0,"fresh":true,"may_lack":false}},"policy":{"ack":{"Quorum":2},"unclean":"Forbidden"},"at":2}}
"#;
/// The entries of [`LOG`] before master 1 is lost.
const FIRST_EPOCH: usize = 5;

/// The state after [`LOG`].
const SNAPSHOT: &str = concat!(
    r#"{"version":1,"state":{"groups":{"g":{"cluster":"c","replicas":{"#,
    r#""1":{"address":"10.0.0.1:10911","check_code":"10.0.0.1:10911;1"},"#,
    r#""2":{"address":"10.0.0.2:10911","check_code":"10.0.0.2:10911;1"},"#,
    r#""3":{"address":"10.0.0.3:10911","check_code":"10.0.0.3:10911;1"}},"#,
    r#""next_id":4,"master":2,"epoch":2,"set":[2,3],"set_epoch":3,"ack":{"Quorum":2},"#,
    r#""unsettled":{"members":[1,2,3],"needed":2},"history":["#,
    r#"{"epoch":1,"master":1,"at":1,"unclean":false,"planned":false},"#,
    r#"{"epoch":2,"master":2,"at":2,"unclean":false,"planned":false}]}},"#,
    r#""dropped":{},"config":{}}}"#,
);

fn replayed(entries: usize) -> State {
    let mut state = State::default();
    for line in LOG.trim().lines().take(entries) {
        let command: Command = serde_json::from_str(line).unwrap();
        assert_eq!(apply(&mut state, &command).code(), 0, "{line}");
    }
    state
}

fn from_snapshot() -> State {
    let stored: StoredSnapshot = serde_json::from_str(SNAPSHOT).unwrap();
    stored.into_state().unwrap()
}

fn unguarded(election: Election) -> Command {
    Command::ElectMaster(Election {
        guard: Guard::absent(),
        ..election
    })
}

/// The master and its epoch.
fn roles(state: &State) -> (Option<u64>, i32) {
    let group = state.group(&group()).unwrap();
    (group.master().map(BrokerId::get), group.epoch().get())
}

#[test]
fn a_log_gives_the_state_of_its_snapshot_and_both_are_passed_on_unchanged() {
    let state = replayed(usize::MAX);
    assert_eq!(state, from_snapshot());
    let written = serde_json::to_string(&Snapshot::of(&state)).unwrap();
    assert_eq!(written, SNAPSHOT);
    for line in LOG.trim().lines() {
        let command: Command = serde_json::from_str(line).unwrap();
        assert_eq!(serde_json::to_string(&command).unwrap(), line);
    }
}

#[test]
fn an_election_of_this_release_has_the_guard_that_the_previous_release_reads() {
    let written = serde_json::to_value(election(QUORUM, &[])).unwrap();
    let guard = serde_json::json!({"confirmed": {"offset": 0, "epoch": 0}, "waited": false});
    assert_eq!(written["guard"], guard);
}

#[test]
fn an_election_gives_the_master_that_it_gave_then_where_todays_rules_choose_another() {
    let lacking = |max_offset| ReplicaFacts {
        may_lack: true,
        ..facts(1, max_offset)
    };
    let cases = [
        // An empty log ranked by its epoch.
        (vec![(2, facts(2, 0)), (3, facts(1, 800))], Some(2), Some(3)),
        // The return of every member was no ground for an election.
        (
            vec![(1, lacking(9)), (2, lacking(8)), (3, lacking(7))],
            None,
            Some(1),
        ),
    ];
    for (members, then, today) in cases {
        let mut state = replayed(FIRST_EPOCH);
        let mut guarded = state.clone();
        let election = election(QUORUM, &members);
        apply(&mut guarded, &Command::ElectMaster(election.clone()));
        apply(&mut state, &unguarded(election));
        assert_eq!((roles(&state), roles(&guarded)), ((then, 2), (today, 2)));
    }
}

#[test]
fn an_election_that_was_refused_then_takes_no_epoch() {
    let mut state = replayed(FIRST_EPOCH);
    apply(&mut state, &unguarded(election(QUORUM, &[])));
    let clean = Command::CleanBrokerData(CleanBrokerData {
        group: group(),
        what: Clean::Ids(ids(&[1])),
        alive: ids(&[]),
    });
    assert_eq!(apply(&mut state, &clean).code(), 0);
    let alone = unguarded(election(QUORUM, &[(3, facts(1, 9))]));
    assert_eq!(apply(&mut state, &alone).code(), 2012);
    assert_eq!(roles(&state), (None, 2));
}

#[test]
fn a_change_of_configuration_that_was_refused_then_changes_nothing() {
    let values = [("restartWaitMillis", "5"), ("masterLeaseMillis", "1000")];
    let values = values.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let command = Command::SetConfig(values.into());
    let mut state = State::default();
    assert_eq!(apply(&mut state, &command).code(), 29);
    assert_eq!(state, State::default());
    apply(&mut state, &Command::Upgrade);
    assert_eq!(apply(&mut state, &command).code(), 0);
    assert_eq!(settings_of(&state).restart_wait_millis, 5);
}

#[test]
fn the_upgrade_keeps_the_roles_and_lets_members_truncate_only_what_a_forced_election_gave_up() {
    let mut clean = from_snapshot();
    let mut forced = replayed(FIRST_EPOCH);
    apply(&mut forced, &alter(1, (1, 2), &[1], &[1]));
    let mut outsider = election(QUORUM, &[(2, facts(1, 900))]);
    outsider.policy.unclean = Unclean::Acknowledged;
    apply(&mut forced, &unguarded(outsider));
    for (state, may_truncate) in [(&mut clean, false), (&mut forced, true)] {
        let before = state.view(&group());
        apply(state, &Command::Upgrade);
        assert_eq!((state.format(), state.view(&group())), (2, before));
        let discard = state.group(&group()).unwrap().log().discard;
        assert_eq!(discard.covers(MasterEpoch::new(1)), may_truncate);
        assert!(!discard.covers(MasterEpoch::new(2)));
    }
}

#[test]
fn a_stopped_group_waits_for_its_set_and_elects_the_longest_log_in_a_new_epoch() {
    let mut state = from_snapshot();
    apply(&mut state, &Command::Upgrade);
    let mut world = World::stopped(state);
    // The first master returns with a longer log of its own epoch, and lacks what its successor acknowledged.
    world.start(1, 1500);
    world.run(120_000);
    assert_eq!(
        (world.master(), world.cause()),
        (None, Some(WaitCause::MembersDown))
    );
    world.start(3, 1000).epoch = 2;
    world.run(5000);
    assert_eq!(
        (world.master(), world.cause()),
        (None, Some(WaitCause::RestartedMembers))
    );
    world.start(2, 1200).epoch = 2;
    world.run(1000);
    assert_eq!(roles(&world.state), (Some(2), 4));
    assert!(world.member(2).answer.unwrap().lease);
    assert!(world.group().set().contains(&id(3)));
}
