//! Controllers that are alone, unreachable, paused, slow or hung, as brokers and probes see them.

use std::time::Duration;

use rmq_protocol::{
    header::{DecodeHeader, GetControllerMetadataResponse, GetReplicaInfoResponse},
    remoting::{Command, request_code, response_code},
};
use rmq_testing::{eventually, soon};

use super::{
    masters::pair,
    rig::{FakeBroker, GROUP, Rig, WITHIN, apply_id},
};

async fn master_epoch(rig: &Rig) -> Option<i32> {
    let ask =
        Command::request(request_code::CONTROLLER_GET_REPLICA_INFO).with_ext("brokerName", GROUP);
    let response = rig.ask(ask).await;
    let header = GetReplicaInfoResponse::decode(&response.ext).unwrap();
    header.master_epoch
}

/// Sends heartbeats to some controllers, and returns whether one of them granted a lease.
async fn beat_at(rig: &Rig, broker: &FakeBroker, controllers: &[usize]) -> bool {
    let mut lease = false;
    for id in controllers {
        lease |= broker.beat(&rig.address(*id), 0).await == Some(true);
    }
    lease
}

/// Waits until a controller denies that it leads in its metric, its readiness and its responses.
async fn assert_denies_leading(rig: &Rig, id: usize) -> String {
    let probe = rig.controllers[id].as_ref().unwrap().probe();
    eventually("it stops leading", async || !probe.figures().leads).await;
    let ask = Command::request(request_code::CONTROLLER_GET_METADATA_INFO);
    let response = rig.client.call(&rig.address(id), ask, WITHIN).await;
    let response = response.unwrap();
    let header = GetControllerMetadataResponse::decode(&response.ext).unwrap();
    assert!(!header.is_leader);
    assert_eq!(header.controller_leader_address, None);
    let heartbeat = FakeBroker::new(1).heartbeat(0);
    let refused = rig.client.call(&rig.address(id), heartbeat, WITHIN).await;
    assert_eq!(refused.unwrap().code, response_code::CONTROLLER_NOT_LEADER);
    assert_eq!(probe.live(), Ok(()));
    probe.ready().unwrap_err()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_a_majority_says_so_and_keeps_the_master_when_one_returns() {
    let mut rig = Rig::start(3, &[]);
    let (master, _replica) = pair(&rig).await;
    let leader = rig.leader().await;
    for id in (0..3).filter(|id| *id != leader) {
        rig.controllers[id].take().unwrap().shutdown().await;
    }
    let reason = assert_denies_leading(&rig, leader).await;
    assert!(reason.contains("no known leader"), "{reason}");
    let survivor = rig.controllers[leader].as_ref().unwrap();
    assert_eq!(survivor.probe().figures().voters, 3);
    rig.start_again((leader + 1) % 3).await;
    master.beat_until(&rig, true).await;
    assert_eq!(master_epoch(&rig).await, Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_hears_no_broker_gives_way_to_one_that_does() {
    let rig = Rig::start(3, &[]);
    let (master, replica) = pair(&rig).await;
    let first = rig.leader().await;
    let others = [(first + 1) % 3, (first + 2) % 3];
    eventually("another controller grants the lease", async || {
        beat_at(&rig, &replica, &others).await;
        beat_at(&rig, &master, &others).await
    })
    .await;
    assert_eq!(master_epoch(&rig).await, Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_volume_hangs_says_so_and_another_one_keeps_the_master() {
    let rig = Rig::start(3, &[]);
    let (master, _replica) = pair(&rig).await;
    let first = rig.leader().await;
    rig.volumes[first].flush_in(Duration::MAX);
    let write = apply_id(3, "127.0.0.1:20003;1");
    let written = rig.client.call(&rig.address(first), write, WITHIN).await;
    assert_ne!(written.unwrap().code, response_code::SUCCESS);
    let reason = assert_denies_leading(&rig, first).await;
    assert!(reason.contains("volume"), "{reason}");
    master.beat_until(&rig, true).await;
    assert_eq!(master_epoch(&rig).await, Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_controller_grants_leases_while_it_waits_for_a_flush() {
    let rig = Rig::start(1, &[]);
    let (master, _replica) = pair(&rig).await;
    rig.volumes[0].flush_in(Duration::MAX);
    let write = apply_id(3, "127.0.0.1:20003;1");
    rig.client.notify(&rig.address(0), write).await.unwrap();
    eventually("the write waits", async || rig.volumes[0].is_waiting()).await;
    assert_eq!(master.beat(&rig.address(0), 0).await, Some(true));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_controller_that_was_paused_keeps_the_master() {
    let rig = Rig::start(1, &[]);
    let (master, replica) = pair(&rig).await;
    // Longer than the detection time.
    soon(rig.pause(Duration::from_secs(6))).await;
    let lease = eventually("the master gets a response", async || {
        replica.beat(&rig.address(0), 0).await;
        master.beat(&rig.address(0), 0).await
    })
    .await;
    assert!(lease);
    assert_eq!(master_epoch(&rig).await, Some(1));
}

/// Controllers that have all heard the master, and would miss its silence only after the test.
async fn patient_controllers() -> (Rig, FakeBroker, FakeBroker) {
    let rig = Rig::start(3, &[("masterDetectMillis", "120000")]);
    let (master, replica) = pair(&rig).await;
    let first = rig.leader().await;
    let applied = |id: usize| {
        let controller = rig.controllers[id].as_ref().unwrap();
        controller.probe().figures().applied
    };
    eventually("all know the master", async || {
        (0..3).all(|id| applied(id) == applied(first))
    })
    .await;
    beat_at(&rig, &master, &[0, 1, 2]).await;
    (rig, master, replica)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_knows_that_the_master_closed_its_connection_before() {
    let (mut rig, master, replica) = patient_controllers().await;
    let first = rig.leader().await;
    rig.controllers[first].take().unwrap().shutdown().await;
    drop(master);
    replica.beat_until(&rig, true).await;
    assert_eq!(master_epoch(&rig).await, Some(2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_checks_a_master_that_closes_its_connection_before_its_next_heartbeat() {
    let (mut rig, master, replica) = patient_controllers().await;
    let first = rig.leader().await;
    rig.controllers[first].take().unwrap().shutdown().await;
    let second = rig.address(rig.leader().await);
    let is_served = async || replica.beat(&second, 0).await;
    assert!(!eventually("the new leader serves brokers", is_served).await);
    drop(master);
    replica.beat_until(&rig, true).await;
    assert_eq!(master_epoch(&rig).await, Some(2));
}
