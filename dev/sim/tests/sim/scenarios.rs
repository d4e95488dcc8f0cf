//! Named faults, each with the outcome that the group promises.

use rmq_controller_fsm::AckPolicy;
use rmq_sim::{
    Counts, Fault, Part, Plan, Setup,
    Target::{Master, Replica},
    run,
};

const ACKS: [AckPolicy; 3] = [AckPolicy::Quorum(2), AckPolicy::AllInSync, AckPolicy::Async];

/// What happened under each way to acknowledge; no promise may be broken.
fn outcomes(members: usize, faults: &[(u64, Fault)]) -> [Counts; 3] {
    ACKS.map(|ack| {
        let report = run(&Plan {
            narrate: true,
            ..Plan::scripted(1, Setup::new(members, ack), faults.to_vec())
        });
        assert_eq!(report.violation, None, "{ack:?}\n{}", report.story);
        report.counts
    })
}

/// The group recovers without a person, and gives up no record that a member holds.
fn recovers(members: usize, faults: &[(u64, Fault)]) -> [Counts; 3] {
    let outcomes = outcomes(members, faults);
    for counts in outcomes {
        let given_up = counts.forced_losses + counts.restore_losses;
        assert_eq!((given_up, counts.interventions), (0, 0), "{counts:?}");
    }
    outcomes
}

#[test]
fn sends_go_on_while_every_controller_is_away() {
    let faults = [
        (12_000, Fault::KillControllers),
        (72_000, Fault::StartControllers),
    ];
    for counts in recovers(3, &faults) {
        assert!(counts.acknowledged_without_controllers > 300, "{counts:?}");
        assert_eq!(counts.promotions, 1);
    }
}

#[test]
fn connections_that_a_proxy_closes_cause_no_election() {
    let closes = (0..40).map(|close| (12_000 + close * 730, Fault::CloseConnections(Master)));
    for counts in recovers(3, &closes.collect::<Vec<_>>()) {
        assert_eq!(counts.promotions, 1);
    }
}

#[test]
fn a_switchover_makes_one_new_master() {
    for counts in recovers(3, &[(8000, Fault::Switchover(Replica(0)))]) {
        assert_eq!(counts.promotions, 2);
    }
}

#[test]
fn a_master_whose_volume_is_read_only_hands_over() {
    for counts in recovers(3, &[(8000, Fault::ReadOnly(Master)), (12_000, Fault::Heal)]) {
        assert_eq!(counts.promotions, 2);
    }
}

#[test]
fn a_damaged_record_is_repaired_from_a_peer() {
    for counts in recovers(2, &[(8000, Fault::FlipBit(Replica(0)))]) {
        assert_eq!(counts.repairs, 1);
    }
}

#[test]
fn the_group_returns_after_a_power_cut_of_every_host() {
    recovers(3, &[(8000, Fault::PowerCutAll)]);
}

#[test]
fn a_replica_that_is_seeded_with_the_masters_volume_joins_as_a_new_member() {
    for counts in recovers(3, &[(8000, Fault::Clone(Master, Replica(0)))]) {
        assert_eq!(counts.promotions, 1);
    }
}

#[test]
fn an_emptied_log_does_not_outrank_one_that_lost_its_epochs() {
    let faults = [
        (8000, Fault::Delete(Replica(0), Part::Epochs)),
        (8000, Fault::Delete(Master, Part::Log)),
    ];
    recovers(2, &faults);
}

#[test]
fn replicas_link_again_under_rebuilt_controllers_whose_clocks_are_behind() {
    let mut faults: Vec<_> = (0..3)
        .map(|node| (8000, Fault::ClockStep(node, 0)))
        .collect();
    faults.extend([
        (8000, Fault::WipeControllers),
        (12_000, Fault::StartControllers),
        (20_000, Fault::CloseLinks(Master)),
    ]);
    recovers(3, &faults);
}

#[test]
fn a_master_that_was_replaced_in_format_1_follows_after_the_upgrade() {
    let faults = [
        (8000, Fault::Isolate(Master)),
        (20_000, Fault::StopInFormat1),
        (21_000, Fault::MendAll),
    ];
    for counts in recovers(3, &faults) {
        assert_eq!(counts.promotions, 3);
    }
}

/// The master's volume goes back in time while the controllers are away, and its replica returns at `back`.
fn restored_until(back: u64) -> [(u64, Fault); 7] {
    [
        (5000, Fault::KillControllers),
        (6000, Fault::Snapshot(Master)),
        (10_000, Fault::KillBrokers),
        (10_000, Fault::RollBack(Master)),
        (11_000, Fault::StartControllers),
        (11_000, Fault::Start(Master)),
        (back, Fault::MendAll),
    ]
}

#[test]
fn a_restored_volume_loses_nothing_if_the_other_member_returns_within_the_wait() {
    for back in [13_000, 20_500] {
        recovers(2, &restored_until(back));
    }
}

#[test]
fn a_restored_volume_is_not_elected_past_a_longer_log_that_lost_its_epochs() {
    let mut faults = restored_until(11_000).to_vec();
    faults.push((10_000, Fault::Delete(Replica(0), Part::Epochs)));
    for counts in outcomes(2, &faults) {
        assert_eq!((counts.restore_losses, counts.forced_losses), (0, 0));
        assert!(counts.interventions > 0, "a person chooses the log");
    }
}

#[test]
fn a_member_that_returns_after_the_wait_keeps_its_log_until_a_person_decides() {
    let [quorum, ..] = outcomes(2, &restored_until(35_000));
    assert_eq!((quorum.restore_losses, quorum.interventions), (1, 1));
}

#[test]
fn an_empty_newcomer_does_not_end_the_wait_for_a_master_that_acknowledged_alone() {
    let faults = [
        (8000, Fault::Kill(Replica(0))),
        (12_000, Fault::Kill(Master)),
        (13_000, Fault::Start(Replica(0))),
        (14_000, Fault::AddMember),
        (40_000, Fault::MendAll),
    ];
    recovers(2, &faults);
}

#[test]
fn controllers_that_are_restored_with_an_older_epoch_fail_over_again() {
    let faults = [
        (7000, Fault::BackUpControllers),
        (8000, Fault::Switchover(Replica(0))),
        (14_000, Fault::RestoreControllers),
        (24_000, Fault::Kill(Master)),
    ];
    for counts in recovers(3, &faults) {
        assert!(counts.restores == 1 && counts.promotions >= 3, "{counts:?}");
    }
}

#[test]
fn a_master_of_format_1_that_lost_its_log_does_not_lead_its_epoch_again() {
    let setup = Setup::new(2, AckPolicy::Async);
    let faults = vec![
        (6000, Fault::Switchover(Replica(0))),
        (20_000, Fault::StopInFormat1),
        (21_000, Fault::Delete(Master, Part::Log)),
        (21_000, Fault::MendAll),
    ];
    assert_eq!(run(&Plan::scripted(1, setup, faults)).violation, None);
}

#[test]
fn a_master_without_room_hands_over_before_it_deletes() {
    for counts in recovers(3, &[(8000, Fault::Fill(Master)), (16_000, Fault::Heal)]) {
        assert_eq!(counts.promotions, 2);
    }
}

#[test]
fn a_log_without_a_history_is_not_given_up_for_a_volume_from_elsewhere() {
    let faults = [
        (8000, Fault::KillBrokers),
        (8000, Fault::WipeControllers),
        (8000, Fault::Delete(Master, Part::Epochs)),
        (8000, Fault::Delete(Master, Part::Membership)),
        (8000, Fault::Foreign(Replica(0))),
        (9000, Fault::StartControllers),
        (9000, Fault::Start(Master)),
        (9000, Fault::Start(Replica(0))),
        (40_000, Fault::Heal),
    ];
    outcomes(2, &faults);
}

#[test]
fn an_emptied_log_follows_a_master_that_has_lost_the_id_of_their_history() {
    let faults = [
        (8000, Fault::KillBrokers),
        (8000, Fault::WipeControllers),
        (8000, Fault::Delete(Master, Part::Membership)),
        (8000, Fault::Delete(Replica(0), Part::Log)),
    ];
    for seed in 0..20 {
        let plan = Plan::scripted(seed, Setup::new(2, AckPolicy::Async), faults.to_vec());
        let report = run(&plan);
        assert_eq!((report.violation, report.counts.interventions), (None, 0));
    }
}
