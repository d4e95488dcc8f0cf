//! The judgements of a migration.

use rmq_protocol::body::ReplicaIdentity;

use super::*;

fn member(addr: &str, is_java: bool, log_end: u64, status: Option<MigrationStatus>) -> Member {
    let seen = Seen {
        is_java,
        log_end,
        status,
    };
    Member {
        addr: addr.to_owned(),
        seen: Ok(seen),
    }
}

fn follower(addr: &str, is_leading: bool, phase: MigrationPhase) -> Member {
    let status = MigrationStatus {
        is_leading,
        phase,
        ..MigrationStatus::default()
    };
    member(addr, false, 0, Some(status))
}

fn dead(addr: &str) -> Member {
    Member {
        addr: addr.to_owned(),
        seen: Err(format!("{addr} is down").into()),
    }
}

fn decided(master: &str, in_sync: &[&str]) -> (Vec<String>, ReplicasInfo) {
    let identity = |(broker_id, addr): (i64, &&str)| ReplicaIdentity {
        alive: true,
        broker_address: (*addr).to_owned(),
        broker_id,
        ..ReplicaIdentity::default()
    };
    let info = ReplicasInfo {
        master_address: Some(master.to_owned()),
        in_sync_replicas: (1..).zip(in_sync).map(identity).collect(),
        ..ReplicasInfo::default()
    };
    (vec!["c:1".to_owned()], info)
}

fn phase(group: &GroupMigration) -> Option<MigrationPhase> {
    group.report.status().map(|status| status.phase)
}

#[test]
fn the_elected_master_speaks_for_a_group_and_dead_members_are_named() {
    let members = [
        follower("a:1", true, MigrationPhase::Draining),
        follower("b:1", true, MigrationPhase::Following),
        dead("c:1"),
    ];
    let group = view::judge("g", &members, Some(&decided("b:1", &[])));
    assert_eq!(phase(&group), Some(MigrationPhase::Following));
    let master = "b:1".to_owned();
    assert_eq!(group.route, MigrationRoute::Follower { master });
    assert_eq!(group.silent_members, ["c:1 is down"]);
}

#[test]
fn a_group_whose_master_does_not_respond_is_silent_and_not_one_without_a_migration() {
    let replica = follower("b:1", false, MigrationPhase::Following);
    let group = view::judge("g", &[dead("a:1"), replica], None);
    assert!(group.report.silence().unwrap().ends_with("a:1 is down"));
    assert!(group.status_to_change().unwrap_err().is_retryable());

    let members = [dead("a:1"), member("b:1", false, 0, None)];
    let group = view::judge("g", &members, Some(&decided("a:1", &[])));
    assert!(group.report.silence().is_some());
    let group = view::judge("g", &members, Some(&decided("b:1", &[])));
    assert_eq!(group.report, Report::Absent);
}

#[test]
fn under_a_java_master_with_controllers_only_a_new_member_in_sync_takes_over() {
    let members = [
        member("j:1", true, 900, None),
        member("j:2", true, 900, None),
        member("r:1", false, 700, None),
    ];
    let judge = |master, in_sync| view::judge("g", &members, Some(&decided(master, in_sync)));
    let copying = judge("j:1", &["j:1", "j:2"]);
    assert_eq!(phase(&copying), Some(MigrationPhase::Copying));
    assert_eq!(copying.report.status().unwrap().behind_bytes, 200);
    let ready = judge("j:1", &["j:1", "j:2", "r:1"]);
    assert_eq!(phase(&ready), Some(MigrationPhase::Following));
    assert!(matches!(
        ready.route,
        MigrationRoute::Switchover { to: Some(3), .. }
    ));
    assert_eq!(phase(&judge("r:1", &[])), Some(MigrationPhase::Completed));
}

#[test]
fn a_consumer_that_does_not_name_its_name_servers_has_not_moved() {
    let who = |id: &str| OldConsumer {
        group: "g".to_owned(),
        client_id: id.to_owned(),
    };
    let (mut found, old) = (OldConsumers::default(), ["old:1".to_owned()]);
    found.add(who("both"), Ok("new:1;old:1;".to_owned()), &old);
    found.add(who("moved"), Ok("new:2;".to_owned()), &old);
    found.add(who("mute"), Ok(String::new()), &old);
    found.add(who("dead"), Err("timed out".to_owned()), &old);
    assert_eq!(found.on_old, [who("both")]);
    assert_eq!(found.other_addresses, ["new:2".to_owned()].into());
    assert_eq!(found.unknown.len(), 2);
}
