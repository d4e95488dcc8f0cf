//! Watched namespaces that go, and take the operator's Role with them.
//!
//! **Invariant:** in `mq`, the API server allows only what the chart's ClusterRole does.

use super::api_server::{ApiServer, Request};
use super::team_cluster::at;
use super::*;
use rmq_operator_api::keys::{FINALIZER_BROKER_OBJECT, FINALIZER_CLUSTER};
use rmq_testing::eventually;
use std::sync::atomic::{AtomicUsize, Ordering};

const NAMESPACE: &str = "/api/v1/namespaces/mq";
const HELD: [&str; 4] = [
    "mq/rocketmqclusters/shop",
    "mq/topics/t",
    "mq/users/u",
    "a/users/a-u",
];

fn needs_role(request: &Request) -> bool {
    let kinds = [
        "rocketmqclusters",
        "topics",
        "consumergroups",
        "users",
        "aclpolicies",
    ];
    let Some((_, rest)) = request.path.split_once("/namespaces/mq/") else {
        return false;
    };
    rest.ends_with("/status") || !kinds.iter().any(|kind| rest.starts_with(kind))
}

/// Deletes objects that the operator holds, among them a protected cluster.
fn put_deleted(server: &ApiServer) {
    for object in HELD {
        let mut finalizer = FINALIZER_BROKER_OBJECT;
        let mut spec =
            json!({"cluster": "shop", "clusterNamespace": "mq", "deletionPolicy": "Delete"});
        if object.contains("clusters") {
            finalizer = FINALIZER_CLUSTER;
            spec = json!({"version": "0.5.0", "deletionPolicy": {"protect": true}});
        }
        let metadata =
            json!({"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": [finalizer]});
        server.put(&at(object), json!({"metadata": metadata, "spec": spec}));
    }
}

fn operator(server: &ApiServer) -> Operator {
    let options = OperatorOptions {
        namespaces: vec!["mq".into(), "other".into()],
        teams: vec!["a".into()],
        ..options()
    };
    Operator::new(outages::client(server), options).unwrap()
}

async fn while_running(operator: Operator, test: impl Future<Output = ()>) {
    let (_stop, stopped) = tokio::sync::watch::channel(false);
    tokio::select! {
        biased;
        ended = Box::pin(operator.run(stopped)) => panic!("{ended:?}"),
        () = test => {}
    }
}

#[tokio::test(start_paused = true)]
async fn an_operator_is_ready_without_a_lost_namespace_and_serves_it_once_it_returns() {
    let server = ApiServer::new();
    server.refuse(Some(Box::new(|it| needs_role(it).then_some(403))));
    let operator = operator(&server);
    let probe = operator.probe();
    while_running(operator, async {
        eventually("it is ready", async || probe.ready().is_ok()).await;
        server.refuse(None);
        let topic = at("mq/topics/t");
        server.put(&topic, json!({"spec": {"cluster": "shop"}}));
        eventually("the topic has a status", async || {
            server.get(&topic).unwrap()["status"].is_object()
        })
        .await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_terminating_namespace_loses_its_finalizers_and_one_that_only_lacks_the_role_does_not() {
    for was_running in [true, false] {
        let server = ApiServer::new();
        server.put(NAMESPACE, json!({"status": {"phase": "Active"}}));
        let checks = Arc::new(AtomicUsize::new(0));
        let lose_role = || {
            let checks = Arc::clone(&checks);
            server.refuse(Some(Box::new(move |request| {
                checks.fetch_add(usize::from(request.path == NAMESPACE), Ordering::Relaxed);
                // This server's 403 says that the namespace is terminating, which a missing Role does not.
                let code = if request.is_write() { 401 } else { 403 };
                needs_role(request).then_some(code)
            })));
        };
        if !was_running {
            lose_role();
        }
        let operator = operator(&server);
        let probe = operator.probe();
        while_running(operator, async {
            eventually("it is ready", async || probe.ready().is_ok()).await;
            lose_role();
            put_deleted(&server);
            eventually("the namespace was checked twice", async || {
                checks.load(Ordering::Relaxed) >= 2
            })
            .await;
            assert!(server.get(&at(HELD[0])).is_some());
            server.put(NAMESPACE, json!({"status": {"phase": "Terminating"}}));
            eventually("nothing is held", async || {
                HELD.iter().all(|it| server.get(&at(it)).is_none())
            })
            .await;
        })
        .await;
    }
}
