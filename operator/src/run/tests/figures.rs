//! Figures that are others at every look. Time is made to pass.

use super::*;
use crate::execute::Execution;
use crate::live::objects::ClusterHandle;
use crate::model::{Answer, BrokerSeen, Observed, PodSeen};
use crate::observe::backlog::steady;
use crate::plan::Plan;
use crate::reconcile::cluster::manifest::desired;
use crate::reconcile::cluster::{Pass, report};
use crate::runtime::figures::APART;
use tokio::time::advance;

#[tokio::test(start_paused = true)]
async fn the_look_that_a_new_lag_brings_writes_no_newer_one() {
    let mut world = World::new();
    let at = path(Kind::ConsumerGroup, "billing");
    let object = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "ConsumerGroup",
        "metadata": {"name": "billing"}, "spec": {"cluster": "shop"},
    });
    world.put(&at, object);
    let (client, mut server) = mock::pair();
    let mut context = context(client, &world);
    // Whether the status is written when it has another lag than the look finds.
    let mut writes = async |change: Value| {
        world.put(&at, change);
        world.put(&at, json!({"status": {"lag": 5}}));
        context.stores = stores(&world);
        let name = ObjectRef::new("billing").within("mq");
        let group = context.stores.consumer_groups.get(&name).unwrap();
        let look = Box::pin(async {
            group.0.as_ref().unwrap().reconcile(&context).await.unwrap();
        });
        let written = serve_on(&mut world, &mut server, usize::MAX, look).await;
        !written.is_empty()
    };
    assert!(writes(json!({})).await, "the first status");
    assert!(writes(json!({})).await, "the first new lag");
    assert!(!writes(json!({})).await);
    assert!(writes(json!({"metadata": {"generation": 2}})).await);
    advance(APART).await;
    assert!(writes(json!({})).await);
}

#[tokio::test(start_paused = true)]
async fn what_a_drain_has_left_is_told_at_a_pace_and_that_nothing_is_at_once() {
    let mut world = World::new();
    add_group(&mut world);
    let since = "2026-01-01T00:00:00Z";
    let drain =
        json!({"phase": "Draining", "since": since, "remainingMessages": 90, "waitingFor": "90"});
    let group = path(Kind::BrokerGroup, "shop-broker-0");
    world.put(&group, json!({"status": {"drain": drain}}));
    let (client, _server) = mock::pair();
    let context = &context(client, &world);
    let cluster = &context.stores.cluster("mq", "shop").unwrap();
    let told = |remaining: i64| {
        let mut observed = Observed::default();
        observed.groups.entry(0).or_default().backlog =
            Some(Answer::Known(crate::plan::tests::unread(remaining)));
        steady(ClusterHandle { context, cluster }, &mut observed);
        let backlog = observed.groups[&0].backlog.as_ref().unwrap();
        backlog.known().unwrap().remaining
    };
    assert_eq!([told(80), told(70), told(0)], [80, 90, 0]);
    advance(APART).await;
    assert_eq!(told(60), 60);
}

/// A master, and a replica that is `lag` bytes behind and has restarted so often.
fn lagging(lag: i64, restarts: i32) -> Observed {
    let mut observed = Observed::default();
    let group = observed.groups.entry(0).or_default();
    for (ordinal, max_offset) in [(0, lag), (1, 0)] {
        group.pods.push(PodSeen {
            name: format!("shop-broker-0-{ordinal}"),
            ordinal,
            restarts,
            ..PodSeen::default()
        });
        let broker = BrokerSeen {
            broker_id: ordinal.into(),
            max_offset,
            recovered: true,
            ..BrokerSeen::default()
        };
        group.brokers.insert(ordinal, Answer::Known(broker));
    }
    observed
}

#[tokio::test(start_paused = true)]
async fn the_lag_of_a_replica_is_written_at_a_pace_and_any_other_change_at_once() {
    let mut world = World::new();
    add_group(&mut world);
    let at = path(Kind::BrokerGroup, "shop-broker-0");
    let (client, mut server) = mock::pair();
    let mut context = context(client, &world);
    let mut shown = async |mebibytes: i64, restarts: i32| {
        context.stores = stores(&world);
        let (context, cluster) = (&context, &context.stores.cluster("mq", "shop").unwrap());
        let handle = ClusterHandle { context, cluster };
        let pass = Pass {
            desired: &desired(handle),
            observed: &lagging(mebibytes << 20, restarts),
            plan: &Plan::default(),
            execution: &Execution::default(),
            problems: &[],
            teams: &[],
            now: rmq_types::Timestamp::default(),
        };
        let write = Box::pin(async { report::write(handle, &pass).await.unwrap() });
        serve_on(&mut world, &mut server, usize::MAX, write).await;
        world.objects[&at]["status"]["summary"]["lag"].clone()
    };
    assert_eq!(shown(1, 0).await, "1Mi");
    assert_eq!(shown(2, 0).await, "2Mi");
    assert_eq!(shown(4, 0).await, "2Mi");
    assert_eq!(shown(4, 1).await, "4Mi");
    assert_eq!(shown(8, 1).await, "4Mi");
    advance(APART).await;
    assert_eq!(shown(8, 1).await, "8Mi");
}
