//! Changes of `minInSync`, also beside lost state, a pause and a second operator.

use super::*;

impl Scene {
    fn ask_minimum(&mut self, min_in_sync: i32) {
        let replication = json!({"minInSync": min_in_sync});
        self.world
            .edit(&json!({"brokers": {"replication": replication}}));
    }

    /// A group with a minimum of 2, of which so many members are in sync.
    async fn with_in_sync(members: usize) -> Self {
        let mut scene = Self::running().await;
        scene.ask_minimum(2);
        scene.settle().await;
        scene.slow = true;
        scene.group.in_sync[members..].fill(false);
        scene.settle().await;
        scene
    }

    fn minimums(&self) -> [&str; 3] {
        let brokers = self.group.brokers.each_ref();
        brokers.map(|broker| broker.config["minInSyncReplicas"].as_str())
    }
}

#[tokio::test]
async fn a_higher_minimum_reaches_files_and_brokers_when_all_are_in_sync_and_a_lower_one_at_once() {
    let mut scene = Scene::running().await;
    for (wanted, is_behind, in_force) in [(3, true, 1), (3, false, 3), (2, true, 2)] {
        scene.slow = is_behind;
        scene.group.in_sync[2] = !is_behind;
        scene
            .world
            .edit(&json!({"brokers": {"replication": {"minInSync": wanted}}}));
        scene.settle().await;
        let status = &scene.world.objects[&path(Kind::BrokerGroup, "shop-broker-0")]["status"];
        assert_eq!(status["minInSync"], in_force);
        assert!(
            scene
                .file(2)
                .contains(&format!("minInSyncReplicas={in_force}"))
        );
        for broker in &scene.group.brokers {
            assert_eq!(broker.config["minInSyncReplicas"], in_force.to_string());
            assert_eq!(broker.starts, 1);
        }
    }
}

#[tokio::test]
async fn a_higher_minimum_goes_on_waiting_after_the_status_was_lost() {
    let mut scene = Scene::with_in_sync(2).await;
    scene.ask_minimum(3);
    scene.settle().await;
    for object in scene.world.objects.values_mut() {
        if object["kind"] == "BrokerGroup" || object["kind"] == "RocketMQCluster" {
            object.as_object_mut().unwrap().remove("status");
        }
    }
    while scene.pass(usize::MAX).await.is_some() {
        assert_eq!(scene.minimums(), ["2"; 3]);
    }
    scene.slow = false;
    scene.settle().await;
    assert_eq!(scene.minimums(), ["3"; 3]);
}

#[tokio::test]
async fn a_lower_minimum_that_is_reverted_in_the_outage_holds_until_the_members_are_back() {
    let start = Scene::with_in_sync(1).await;
    for writes in [1, 2, 3, usize::MAX] {
        let mut scene = start.clone();
        scene.ask_minimum(1);
        scene.pass(writes).await;
        assert_eq!(scene.minimums()[0], "1", "the master comes first");
        scene.settle().await;
        scene.ask_minimum(2);
        scene.settle().await;
        assert_eq!(scene.minimums(), ["1"; 3]);
        scene.slow = false;
        scene.settle().await;
        assert_eq!(scene.minimums(), ["2"; 3]);
        assert_eq!(scene.group.brokers.each_ref().map(|it| it.starts), [1; 3]);
    }
}

#[tokio::test]
async fn the_advice_says_what_keeps_a_lower_minimum_from_the_brokers() {
    let start = Scene::with_in_sync(1).await;
    let paused = |is: bool| json!({"operation": {"paused": is}});
    let version = |version: &str| json!({"version": version});
    for (hold, release, says) in [
        (paused(true), paused(false), "the cluster is paused"),
        (
            version("9.0.0"),
            version("0.5.0"),
            "newer than this operator",
        ),
    ] {
        let mut scene = start.clone();
        scene.world.edit(&hold);
        for min_in_sync in [2, 1] {
            scene.ask_minimum(min_in_sync);
            scene.settle().await;
            assert_eq!(scene.minimums(), ["2"; 3]);
            let message = scene.condition("ReplicationHealthy")["message"].to_string();
            assert!(message.contains(says), "{message}");
        }
        scene.world.edit(&release);
        scene.settle().await;
        assert_eq!(scene.minimums(), ["1"; 3]);
    }
}

#[tokio::test]
async fn the_minimum_of_an_operator_with_an_outdated_manifest_is_put_right() {
    let mut scene = Scene::with_in_sync(1).await;
    let (client, server) = mock::pair();
    let former = context(client, &scene.world);
    scene.ask_minimum(1);
    scene.settle().await;
    let cluster = former.stores.cluster("mq", "shop").unwrap();
    let work = Box::pin(async {
        cluster.reconcile(&former).await.unwrap();
    });
    serve_all(&mut scene.world, server, usize::MAX, work).await;
    scene.group.clone_from(&scene.answering.lock().unwrap());
    assert_eq!(scene.minimums(), ["2"; 3]);
    scene.pass(usize::MAX).await;
    assert_eq!(scene.minimums(), ["1"; 3]);
}
