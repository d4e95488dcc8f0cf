//! Statuses of the world of the plan's tests: what they say, and that they rest.

mod agreement;
mod archives;
mod disruptions;
mod durability;
mod kstatus;
mod lacks;
mod migrations;
mod moves;
mod words;
mod zones;

use super::*;
use crate::model::units::time;
use crate::model::{Answer, Stuck, StuckReason};
use crate::plan::plan;
use crate::plan::tests::world::{World, desired};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use proptest::prelude::*;
use rmq_operator_api::{
    BrokerGroupStatus, ConditionReason as R, ConditionType as T, DrainPhase, EventReason,
    MemberRole, Phase,
};

/// One pass: plan, status, steps.
fn pass(
    world: &mut World,
    desired: &Desired,
    before: Option<&RocketMQClusterStatus>,
) -> RocketMQClusterStatus {
    world.settle(desired, 5_000);
    let plan = plan(&world.observed, desired, world.now);
    let status = cluster(&facts(world, desired, &plan, before), &[]);
    for step in &plan.steps {
        world.apply(step, desired);
    }
    status
}

fn facts<'a>(
    world: &'a World,
    desired: &'a Desired,
    plan: &'a Plan,
    previous: Option<&'a RocketMQClusterStatus>,
) -> Facts<'a> {
    Facts {
        observed: &world.observed,
        desired,
        plan,
        problems: &[],
        previous,
        operator_version: "0.1.0",
        selector: "a=b",
        proxy_host: None,
        now: world.now,
    }
}

fn run(
    world: &mut World,
    desired: &Desired,
    mut status: Option<RocketMQClusterStatus>,
    passes: usize,
) -> RocketMQClusterStatus {
    for _ in 0..passes {
        status = Some(pass(world, desired, status.as_ref()));
    }
    status.unwrap_or_default()
}

fn condition(status: &RocketMQClusterStatus, kind: T) -> &Condition {
    let all = &status.conditions;
    all.iter().find(|c| c.type_ == kind.as_str()).unwrap()
}

fn says(status: &RocketMQClusterStatus, kind: T, truth: &str, reason: R) -> bool {
    let condition = condition(status, kind);
    condition.status == truth && condition.reason == reason.as_str()
}

fn one_group(
    world: &World,
    desired: &Desired,
    index: i32,
    before: Option<&BrokerGroupStatus>,
) -> BrokerGroupStatus {
    let plan = plan(&world.observed, desired, world.now);
    group(&facts(world, desired, &plan, None), index, Some(1), before)
}

fn running(spec: &str) -> (World, Desired, RocketMQClusterStatus) {
    let desired = desired(spec);
    let mut world = World::new();
    // Groups with replicas grow in steps.
    let passes = if spec.contains("replicasPerGroup") {
        40
    } else {
        12
    };
    let status = run(&mut world, &desired, None, passes);
    (world, desired, status)
}

#[test]
fn a_cluster_is_provisioned_then_ready_and_stable() {
    let desired = desired("brokers: {groups: 2, replicasPerGroup: 0}");
    let mut world = World::new();
    let first = pass(&mut world, &desired, None);
    assert_eq!(first.phase, Some(Phase::Provisioning));
    assert!(says(&first, T::Ready, "False", R::Provisioning));
    let status = run(&mut world, &desired, Some(first), 12);
    assert_eq!(status.phase, Some(Phase::Ready));
    assert!(
        says(&status, T::Stable, "True", R::QuiescedAndHealthy),
        "{status:?}"
    );
    assert!(says(
        &status,
        T::ReplicationHealthy,
        "True",
        R::SingleMember
    ));
    let groups = status.groups.clone().unwrap();
    assert_eq!((groups.summary.as_str(), groups.writable), ("2/2", 2));
    let servers = status.name_servers.clone().unwrap();
    assert_eq!((servers.ready, servers.route_skew), (3, 0));
    assert_eq!(servers.pods[0].registered_brokers, Some(2));
    let endpoints = status.endpoints.unwrap();
    assert_eq!(endpoints.name_server.matches(';').count(), 2);
    assert_eq!(endpoints.proxy_grpc, None);
    assert_eq!(
        endpoints.brokers,
        ["broker-0 10.0.0.0:10911", "broker-1 10.0.0.1:10911"]
    );
    assert_eq!(status.version.unwrap().current.as_deref(), Some("0.1.0"));
    assert_eq!(status.rollout.unwrap().summary, "5/5");
}

#[test]
fn an_edit_is_not_called_done_before_kubernetes_has_read_it() {
    let (mut world, desired, status) = running("brokers: {groups: 1, replicasPerGroup: 0}");
    assert!(says(&status, T::Stable, "True", R::QuiescedAndHealthy));
    let group = world.observed.groups.get_mut(&0).unwrap();
    group.set.as_mut().unwrap().update_revision = None;
    let plan = plan(&world.observed, &desired, world.now);
    let status = cluster(&facts(&world, &desired, &plan, Some(&status)), &[]);
    assert!(says(&status, T::ConfigApplied, "False", R::PendingRestart));
    assert!(says(&status, T::Stable, "False", R::StillReconciling));
}

#[test]
fn every_condition_is_there_once_and_in_order_whatever_the_state() {
    let (mut world, desired, status) = running("brokers: {groups: 1}");
    world.silent.insert(0);
    for status in [status.clone(), run(&mut world, &desired, Some(status), 2)] {
        let types: Vec<_> = status.conditions.iter().map(|c| c.type_.as_str()).collect();
        let types = types.strip_suffix(&["Reconciling"]).unwrap_or(&types);
        let mut all: Vec<_> = T::ALL.iter().map(|kind| kind.as_str()).collect();
        all.retain(|kind| !["MastersInZone", "Archived", "Restored", "Migrated"].contains(kind));
        all.retain(|kind| !["Reconciling", "Stalled"].contains(kind));
        assert_eq!(types, all);
    }
}

#[test]
fn replicas_and_controllers_are_told_and_so_is_what_they_lack() {
    let spec = "brokers: {groups: 1, replicasPerGroup: 2, replication: {minInSync: 2}}";
    let (mut world, desired, status) = running(spec);
    assert!(says(&status, T::Ready, "True", R::AllComponentsReady));
    assert!(says(&status, T::QuorumHealthy, "True", R::MajorityCaughtUp));
    assert!(says(&status, T::ReplicationHealthy, "True", R::AllInSync));
    assert!(says(&status, T::ReadReplicasServing, "True", R::Routed));
    let controllers = status.controllers.clone().unwrap();
    assert_eq!(controllers.leader.as_deref(), Some("a-controller-0"));
    let sync = world.observed.groups.get_mut(&0).unwrap().sync.as_mut();
    sync.unwrap().in_sync = [1].into();
    world.observed.controllers.term = Some(3);
    let plan = plan(&world.observed, &desired, world.now);
    let after = cluster(&facts(&world, &desired, &plan, Some(&status)), &[]);
    assert_eq!(after.controllers.as_ref().unwrap().term, Some(3));
    assert!(says(
        &after,
        T::ReplicationHealthy,
        "False",
        R::BelowMinInSync
    ));
    assert!(says(&after, T::Ready, "False", R::GroupNotWritable));
    let group = one_group(&world, &desired, 0, None);
    let why = group.unwritable_reason.unwrap();
    assert!(why.contains("1 members are in sync, but replication.minInSync requires 2"));
    let sync = world.observed.groups.get_mut(&0).unwrap().sync.as_mut();
    sync.unwrap().quorum = false;
    world.observed.controllers.views.clear();
    let after = cluster(&facts(&world, &desired, &plan, Some(&status)), &[]);
    assert!(says(&after, T::QuorumHealthy, "False", R::NoLeader));
    assert!(says(
        &after,
        T::ReplicationHealthy,
        "Unknown",
        R::Unreachable
    ));
    assert!(says(&after, T::Ready, "False", R::ControllerQuorumLost));
}

#[test]
fn a_failover_is_told_once_with_who_when_and_whether_it_was_planned() {
    let (mut world, desired, _) = running("brokers: {groups: 1, replicasPerGroup: 2}");
    let first = one_group(&world, &desired, 0, None);
    assert_eq!(
        (first.epoch, first.history.len(), first.failover_count),
        (1, 0, 0)
    );
    let now = world.now;
    let truth = world.replication.get_mut(&0).unwrap();
    truth.elect(None, now);
    truth.elect(Some(2), now.plus_millis(700));
    world.settle(&desired, 5_000);
    let after = one_group(&world, &desired, 0, Some(&first));
    let record = &after.history[0];
    assert_eq!(
        (record.from.as_deref(), record.to.as_str(), record.epoch),
        (Some("a-broker-0-0"), "a-broker-0-1", 3)
    );
    assert_eq!((record.planned, record.rto_millis), (false, Some(700)));
    assert!(record.writable_at.is_some());
    assert_eq!(
        one_group(&world, &desired, 0, Some(&after)).history,
        after.history
    );
    let notes = of_group_change(0, Some(&first), &after);
    assert!(
        notes
            .iter()
            .any(|note| note.reason == EventReason::MasterElected)
    );
    let plan = Plan::default();
    let whole = cluster(
        &facts(&world, &desired, &plan, None),
        std::slice::from_ref(&after),
    );
    assert_eq!(
        (whole.last_failover, whole.failover_count),
        (Some(record.clone()), 1)
    );
    // One that the operator asked for is no failover.
    let mut planned = after.clone();
    planned.target_master = Some("a-broker-0-2".to_owned());
    let now = world.now;
    world.replication.get_mut(&0).unwrap().elect(Some(3), now);
    world.settle(&desired, 5_000);
    let last = one_group(&world, &desired, 0, Some(&planned));
    assert!(last.history[0].planned && last.failover_count == 1);
    assert_eq!(last.target_master, None);
}

#[test]
fn a_switchover_that_the_status_never_announced_is_no_failover() {
    let (mut world, desired, _) = running("brokers: {groups: 1, replicasPerGroup: 2}");
    let before = one_group(&world, &desired, 0, None);
    let now = world.now;
    world.replication.get_mut(&0).unwrap().switch_over(2, now);
    world.settle(&desired, 5_000);
    let after = one_group(&world, &desired, 0, Some(&before));
    assert_eq!((after.history[0].planned, after.failover_count), (true, 0));
}

#[test]
fn a_group_whose_broker_is_silent_is_not_said_to_be_closed() {
    let (mut world, _, _) = running("brokers: {groups: 2}");
    let brokers = &mut world.observed.groups.get_mut(&1).unwrap().brokers;
    brokers.insert(0, Answer::Unknown("no answer in time".to_owned()));
    let status = one_group(&world, &desired("brokers: {groups: 1}"), 1, None);
    assert_eq!(status.drain.unwrap().phase, DrainPhase::Cordoned);
}

#[test]
fn slow_consumers_read_from_the_nearest_replica_that_is_near_enough() {
    let spec = "brokers: {groups: 1, replicasPerGroup: 2, readFromReplica: {maxLag: 1Mi}}";
    let (mut world, desired, _) = running(spec);
    let mut ends = [10 << 20, 5 << 20, (10 << 20) - 1].into_iter();
    let group = world.observed.groups.get_mut(&0).unwrap();
    for answer in group.brokers.values_mut() {
        if let Answer::Known(broker) = answer {
            broker.max_offset = ends.next().unwrap();
        }
    }
    let routing = one_group(&world, &desired, 0, None).read_routing.unwrap();
    let pods: Vec<_> = routing.candidates.iter().map(|c| c.pod.as_str()).collect();
    assert_eq!(pods, ["a-broker-0-2"]);
    assert!(!routing.fallback_to_master);
    assert_eq!(routing.suggested_broker_id, Some(3));
}

#[test]
fn a_time_changes_with_the_status_of_a_condition_and_not_with_its_message() {
    let (mut world, desired, status) = running("brokers: {groups: 2}");
    let ready = condition(&status, T::Ready).last_transition_time.clone();
    let later = run(&mut world, &desired, Some(status), 5);
    assert_eq!(condition(&later, T::Ready).last_transition_time, ready);
    world.silent.insert(0);
    let down = run(&mut world, &desired, Some(later), 1);
    assert!(says(&down, T::Ready, "False", R::GroupNotWritable));
    let lost = condition(&down, T::Ready).last_transition_time.clone();
    assert_ne!(lost, ready);
    world.silent.insert(1);
    let worse = run(&mut world, &desired, Some(down), 1);
    assert_eq!(condition(&worse, T::Ready).last_transition_time, lost);
    assert!(says(&worse, T::Available, "False", R::AllGroupsDown));
    assert_eq!(worse.phase, Some(Phase::Unavailable));
}

#[test]
fn a_pod_that_cannot_run_is_named_with_its_reason() {
    let (mut world, desired, status) = running("brokers: {groups: 2}");
    let pod = &mut world.observed.groups.get_mut(&1).unwrap().pods[0];
    pod.ready = false;
    pod.stuck = Some(Stuck {
        reason: StuckReason::VolumeAttach,
        message: "Multi-Attach error".to_owned(),
    });
    let plan = plan(&world.observed, &desired, world.now);
    let after = cluster(&facts(&world, &desired, &plan, Some(&status)), &[]);
    assert!(says(&after, T::Degraded, "True", R::VolumeAttachConflict));
    assert!(
        condition(&after, T::Degraded)
            .message
            .contains("a-broker-1-0: Multi-Attach")
    );
    let notes = of_change(Some(&status), &after);
    assert!(
        notes
            .iter()
            .any(|note| note.reason == EventReason::PodStuck)
    );
    assert!(of_change(Some(&after), &after).is_empty());
}

#[test]
fn a_roll_says_how_far_it_is_and_what_it_waits_for_since_when() {
    let (mut world, desired, status) = running("nameServer: {replicas: 1}, brokers: {groups: 2}");
    world.template = "t2".to_owned();
    let mut seen = Vec::new();
    let mut before = status.clone();
    let mut notes = Vec::new();
    for _ in 0..40 {
        let after = pass(&mut world, &desired, Some(&before));
        let new = of_change(Some(&before), &after);
        let over = |note: &Note| note.reason == EventReason::RolloutCompleted;
        let groups = after.groups.as_ref().unwrap();
        assert!(groups.ready == 2 || !new.iter().any(over), "a pod is away");
        notes.extend(new.into_iter().map(|note| note.reason));
        let rollout = after.rollout.clone().unwrap();
        if let Some(wait) = rollout.waiting_on {
            seen.push((rollout.updated, wait.pod, wait.since));
        }
        before = after;
    }
    assert!(says(&before, T::Progressing, "False", R::Idle));
    assert_eq!(before.rollout.unwrap().summary, "3/3");
    let soaking: Vec<_> = seen
        .iter()
        .filter(|(_, pod, _)| pod == "a-broker-0-0")
        .collect();
    assert!(soaking.len() > 5, "{seen:?}");
    let since = &soaking.last().unwrap().2;
    assert!(soaking.iter().filter(|(_, _, at)| at == since).count() > 5);
    let rolls: Vec<_> = notes
        .into_iter()
        .filter(|r| {
            matches!(
                r,
                EventReason::RolloutStarted | EventReason::RolloutCompleted
            )
        })
        .collect();
    assert_eq!(
        rolls,
        [EventReason::RolloutStarted, EventReason::RolloutCompleted]
    );
}

#[test]
fn a_roll_that_was_stopped_is_halted_in_word_and_phase() {
    let (mut world, desired, status) = running("nameServer: {replicas: 1}, brokers: {groups: 2}");
    world.template = "bad".to_owned();
    // NameServers take it, brokers do not.
    let mut after = run(&mut world, &desired, Some(status), 3);
    world.bad_template = Some("bad".to_owned());
    after = run(&mut world, &desired, Some(after), 40);
    assert!(after.rollout.as_ref().unwrap().halted, "{after:?}");
    assert_eq!(after.phase, Some(Phase::Halted));
    assert!(says(&after, T::Degraded, "True", R::PodCrashLoop));
}

#[test]
fn a_wait_becomes_late_and_that_is_an_event_once() {
    let (mut world, _, status) = running("brokers: {groups: 2}");
    world.backlog.insert(1, 10);
    let one = desired("brokers: {groups: 1}, scaleIn: {timeout: 1m}");
    // What the writer of the group's status does is in the world: `drain_since`.
    let mut before = run(&mut world, &one, Some(status), 4);
    let mut late = 0;
    for _ in 0..20 {
        let after = pass(&mut world, &one, Some(&before));
        let notes = of_change(Some(&before), &after);
        late += notes
            .iter()
            .filter(|n| n.reason == EventReason::WaitingTooLong)
            .count();
        before = after;
    }
    assert_eq!(late, 1);
    assert!(says(&before, T::Degraded, "True", R::DrainLate));
    assert!(before.waiting_on.unwrap().late);
}

#[test]
fn a_group_says_who_is_master_and_what_is_done_to_it() {
    let (mut world, two, _) = running("brokers: {groups: 2}");
    let status = one_group(&world, &two, 1, None);
    let master = status.current_master.clone().unwrap();
    assert_eq!(
        (master.pod.as_str(), master.address.as_str()),
        ("a-broker-1-0", "10.0.0.1:10911")
    );
    assert!(status.writable && status.opened && status.unwritable_reason.is_none());
    assert_eq!(status.summary.in_sync, "1/1");
    assert_eq!(status.summary.step, "Idle");
    assert!(status.members[0].safety.safe);
    assert_eq!(status.members[0].safety.risks, ["structurallyUnsafe"]);
    world.backlog.insert(1, 1001);
    let one = desired("brokers: {groups: 1}");
    for _ in 0..4 {
        pass(&mut world, &one, None);
    }
    let draining = one_group(&world, &one, 1, Some(&status));
    let drain = draining.drain.clone().unwrap();
    assert_eq!(
        (drain.phase, drain.remaining_messages),
        (DrainPhase::Draining, Some(1100))
    );
    assert_eq!(draining.summary.step, "Draining");
    assert_eq!(
        draining.current_master.as_ref().map(|m| &m.since),
        Some(&master.since)
    );
    let back = one_group(&world, &two, 1, Some(&draining));
    assert!(back.drain.is_none());
    let notes = of_group_change(1, Some(&draining), &back);
    assert_eq!(notes[0].reason, EventReason::DrainCancelled);
}

#[test]
fn a_group_that_nobody_can_ask_keeps_its_master_and_says_why_it_takes_no_sends() {
    let (mut world, desired, _) = running("brokers: {groups: 1}");
    let before = one_group(&world, &desired, 0, None);
    world.silent.insert(0);
    world.settle(&desired, 1000);
    let after = one_group(&world, &desired, 0, Some(&before));
    assert_eq!(after.current_master, before.current_master);
    assert!(!after.writable);
    let why = after.unwritable_reason.clone().unwrap();
    assert!(why.contains("does not respond: timed out"), "{why}");
    let reasons: Vec<_> = of_group_change(0, Some(&before), &after)
        .into_iter()
        .map(|note| note.reason)
        .collect();
    assert_eq!(reasons, [EventReason::MasterLost]);
}

#[test]
fn a_group_without_master_names_nobody_and_the_next_failover_still_names_the_last_one() {
    let (mut world, desired, _) = running("brokers: {groups: 1, replicasPerGroup: 2}");
    let first = one_group(&world, &desired, 0, None);
    let now = world.now;
    let controllers = world.replication.get_mut(&0).unwrap();
    controllers.elect(None, now);
    let said = controllers.seen(true);
    world.observed.groups.get_mut(&0).unwrap().sync = Some(said);
    let lost = one_group(&world, &desired, 0, Some(&first));
    let last = Some("a-broker-0-0");
    assert_eq!(
        (&lost.current_master, lost.last_master.as_deref()),
        (&None, last)
    );
    let why = lost.unwritable_reason.clone().unwrap();
    assert!(
        why.starts_with("it has no master: no running member"),
        "{why}"
    );
    let still = one_group(&world, &desired, 0, Some(&lost));
    assert_eq!(still, lost);
    let controllers = world.replication.get_mut(&0).unwrap();
    controllers.elect(Some(2), now.plus_millis(700));
    world.settle(&desired, 5_000);
    let after = one_group(&world, &desired, 0, Some(&lost));
    assert_eq!(after.newest_master(), Some("a-broker-0-1"));
    assert_eq!(after.last_master, None);
    assert_eq!(after.history[0].from.as_deref(), last);
    assert_eq!(after.failover_count, 1);
}

#[test]
fn a_master_whose_pod_is_gone_is_none() {
    let (mut world, desired, _) = running("brokers: {groups: 1}");
    let before = one_group(&world, &desired, 0, None);
    let seen = world.observed.groups.get_mut(&0).unwrap();
    seen.pods.clear();
    seen.brokers.clear();
    let after = one_group(&world, &desired, 0, Some(&before));
    assert_eq!(after.current_master, None);
    assert_eq!(after.newest_master(), before.newest_master());
}

#[test]
fn addresses_for_clients_outside_are_told_where_there_are_any() {
    let (mut world, desired, status) = running("brokers: {groups: 1}");
    assert_eq!(status.endpoints.unwrap().outside, None);
    world.observed.outside.name_server = Some("10.0.0.1:30910".to_owned());
    let plan = Plan::default();
    let after = cluster(&facts(&world, &desired, &plan, None), &[]);
    let told = after.endpoints.unwrap().outside;
    assert_eq!(told, Some(world.observed.outside));
}

#[test]
fn a_member_out_of_service_is_told_and_no_reader_is_sent_there() {
    let (mut world, desired, _) = running("brokers: {groups: 1, replicasPerGroup: 1}");
    let seen = world.observed.groups.get_mut(&0).unwrap();
    seen.pods[1].fence_asked = true;
    let status = one_group(&world, &desired, 0, None);
    let member = &status.members[1];
    assert_eq!((member.role, member.readable), (MemberRole::Fenced, false));
    assert_eq!(
        (status.summary.readable.as_str(), status.writable),
        ("1/2", true)
    );
    assert!(status.read_routing.unwrap().fallback_to_master);
}

#[test]
fn problems_of_the_manifest_are_all_in_the_status() {
    let (world, desired, status) = running("brokers: {groups: 1}");
    let text = "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {name: a}\n\
                spec: {version: x, brokers: {groups: 0}}\n";
    let problems = rmq_operator_api::validate(&rmq_operator_api::parse_manifest(text).unwrap());
    let plan = Plan::default();
    let facts = Facts {
        problems: &problems,
        ..facts(&world, &desired, &plan, Some(&status))
    };
    let after = cluster(&facts, &[]);
    assert_eq!(after.phase, Some(Phase::Invalid));
    let said = &condition(&after, T::Ready).message;
    assert!(
        said.contains("spec.version") && said.contains("spec.brokers.groups"),
        "{said}"
    );
    let notes = of_change(Some(&status), &after);
    assert!(
        notes
            .iter()
            .any(|note| note.reason == EventReason::InvalidSpec)
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rmq_testing::effort(16, 48)))]

    #[test]
    fn a_status_at_rest_is_the_same_again_and_again(
        groups in 1..4_i32, servers in 1..4_i32, passes in 1..6_usize, replicas in 0..3_i32,
    ) {
        let spec = format!(
            "nameServer: {{replicas: {servers}}}, brokers: {{groups: {groups}, \
             replicasPerGroup: {replicas}}}"
        );
        let (mut world, desired, status) = running(&spec);
        let again = run(&mut world, &desired, Some(status.clone()), passes);
        prop_assert_eq!(&again, &status);
        for index in 0..groups {
            let before = one_group(&world, &desired, index, None);
            world.settle(&desired, 60_000);
            let after = one_group(&world, &desired, index, Some(&before));
            prop_assert_eq!(&after, &before);
        }
    }

    #[test]
    fn the_phase_follows_from_the_conditions_and_never_breaks(
        words in prop::collection::vec((0..T::ALL.len(), 0..3_usize, any::<u16>()), 0..20),
    ) {
        let mut all = Conditions::new(&[], 1, time(Timestamp::default()));
        for (kind, truth, reason) in words {
            let kind = T::ALL[kind];
            let truth = [Truth::True, Truth::False, Truth::Unknown][truth];
            let reasons = kind.reasons();
            all.set(kind, truth, reasons[reason as usize % reasons.len()], "");
        }
        let made = all.finish();
        let first = phase(&made);
        prop_assert_eq!(phase(&made), first);
        let types: Vec<_> = made.iter().map(|c| T::from_word(&c.type_)).collect();
        prop_assert!(types.is_sorted());
    }
}

#[test]
fn a_live_key_of_name_servers_that_leaves_the_manifest_gets_its_default_and_is_forgotten() {
    const KEY: &str = "orderMessageEnable";
    let managed = |status: RocketMQClusterStatus| status.name_servers.unwrap().managed_keys;
    let (mut world, _, status) = running("nameServer: {config: {orderMessageEnable: 'true'}}");
    assert_eq!(managed(status), [KEY]);
    let mut without = desired("nameServer: {}");
    without.name_servers.managed_defaults = [(KEY.to_owned(), "false".to_owned())].into();
    assert_eq!(managed(pass(&mut world, &without, None)), [KEY]);
    for view in world.observed.name_servers.views.values() {
        assert_eq!(view.known().unwrap().config[KEY], "false");
    }
    assert!(managed(pass(&mut world, &without, None)).is_empty());
}

#[test]
fn a_live_key_that_leaves_the_manifest_is_remembered_until_every_member_has_its_default() {
    let (mut world, desired, _) = running("brokers: {groups: 1, replicasPerGroup: 1}");
    let seen = world.observed.groups.get_mut(&0).unwrap();
    seen.managed_keys.insert("fileReservedTime".to_owned());
    let managed = |world: &World| one_group(world, &desired, 0, None).managed_keys;
    assert!(managed(&world).is_empty());
    for _ in 0..2 {
        let seen = world.observed.groups.get_mut(&0).unwrap();
        seen.pods.pop();
        seen.brokers.pop_last();
        assert_eq!(managed(&world), ["fileReservedTime"]);
    }
}
