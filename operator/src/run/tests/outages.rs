//! The whole operator against an API server that refuses, forgets, or has two operators at once. Time is made
//! to pass: what takes minutes there takes moments here.

use super::*;
use api_server::{ApiServer, Request};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

const NAMESPACE: &str = "/apis/rocketmq.rs/v1alpha1/namespaces/mq";

/// A client of `server`, as a process has one.
pub(super) fn client(server: &ApiServer) -> Client {
    let server = server.clone();
    let service = tower::service_fn(move |request: http::Request<kube::client::Body>| {
        let server = server.clone();
        async move {
            let (head, body) = request.into_parts();
            let bytes = body.collect_bytes().await?;
            let kind = head
                .headers
                .get("content-type")
                .and_then(|kind| kind.to_str().ok());
            let request = Request {
                applies: kind.is_some_and(|kind| kind.contains("apply")),
                method: head.method,
                path: head.uri.path().to_owned(),
                query: head.uri.query().unwrap_or_default().to_owned(),
                body: serde_json::from_slice(&bytes).unwrap_or_default(),
            };
            Ok::<_, kube::Error>(server.handle(&request))
        }
    });
    Client::new(service, "mq")
}

pub(super) fn with_cluster() -> ApiServer {
    let server = ApiServer::new();
    let cluster = parse_manifest(MANIFEST).unwrap();
    let mut value = serde_json::to_value(cluster).unwrap();
    value["kind"] = json!("RocketMQCluster");
    value["apiVersion"] = json!("rocketmq.rs/v1alpha1");
    server.put(&format!("{NAMESPACE}/rocketmqclusters/shop"), value);
    server
}

/// What there is besides times, versions, addresses and status.
fn shape(server: &ApiServer) -> BTreeMap<String, Value> {
    let mut objects = server.objects();
    for object in objects.values_mut() {
        object["status"] = Value::Null;
        for field in [
            "resourceVersion",
            "uid",
            "generation",
            "annotations",
            "ownerReferences",
        ] {
            object["metadata"][field] = Value::Null;
        }
        if object["kind"] == "Service" || object["kind"] == "ConfigMap" {
            object["spec"]["clusterIP"] = Value::Null;
            object["data"] = Value::Null;
        }
        if object["kind"] == "StatefulSet" {
            object["spec"]["template"]["metadata"]["annotations"] = Value::Null;
        }
    }
    objects
}

/// Runs `count` operators over `server` while `during` happens.
pub(super) async fn operators(server: &ApiServer, count: usize, during: impl Future<Output = ()>) {
    let (stop, stopped) = watch::channel(false);
    let all = (0..count).map(|number| {
        let options = OperatorOptions {
            namespaces: vec!["mq".to_owned()],
            identity: format!("operator-{number}"),
            ..options()
        };
        let operator = Operator::new(client(server), options).unwrap();
        Box::pin(operator.run(stopped.clone()))
    });
    let running = futures::future::join_all(all);
    let driven = async {
        during.await;
        stop.send(true).unwrap();
    };
    let (ended, ()) = tokio::join!(running, driven);
    for result in ended {
        result.unwrap();
    }
}

/// Waits until everything is as it is in `end`; how long that took.
async fn reaches(server: &ApiServer, end: &BTreeMap<String, Value>) -> Duration {
    let begun = Instant::now();
    let there = async {
        while shape(server) != *end {
            sleep(Duration::from_millis(100)).await;
        }
    };
    if timeout(Duration::from_mins(10), there).await.is_err() {
        assert_eq!(&shape(server), end);
    }
    begun.elapsed()
}

/// What a cluster comes to when nothing goes wrong.
async fn undisturbed() -> BTreeMap<String, Value> {
    let server = with_cluster();
    operators(&server, 1, async {
        let mut before = usize::MAX;
        while server.writes().len() != before {
            before = server.writes().len();
            sleep(Duration::from_mins(1)).await;
        }
    })
    .await;
    let end = shape(&server);
    let set = "/apis/apps/v1/namespaces/mq/statefulsets/shop-broker-1";
    assert!(end.contains_key(set), "{:?}", end.keys());
    end
}

#[tokio::test(start_paused = true)]
async fn in_ten_minutes_at_rest_nothing_is_written() {
    let server = with_cluster();
    operators(&server, 1, async {
        sleep(Duration::from_mins(2)).await;
        let before = server.writes();
        assert!(!before.is_empty());
        sleep(Duration::from_mins(10)).await;
        assert_eq!(server.writes()[before.len()..], [] as [String; 0]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_api_server_that_refuses_every_other_request_is_outlived() {
    let end = undisturbed().await;
    for code in [409, 410, 429, 500, 503] {
        let server = with_cluster();
        let mut count = 0_usize;
        server.refuse(Some(Box::new(move |request| {
            count += 1;
            (count.is_multiple_of(2) && (code != 409 || request.is_write())).then_some(code)
        })));
        operators(&server, 1, async {
            sleep(Duration::from_secs(40)).await;
            server.refuse(None);
            server.forget_changes();
            let took = reaches(&server, &end).await;
            assert!(took <= Duration::from_secs(30), "{code}: {took:?}");
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn while_nothing_is_answered_requests_are_few_and_after_it_everything_is_made() {
    let end = undisturbed().await;
    let server = with_cluster();
    operators(&server, 1, async {
        sleep(Duration::from_secs(2)).await;
        server.refuse(Some(Box::new(|_| Some(500))));
        server.forget_changes();
        sleep(Duration::from_mins(1)).await;
        let before = server.requests();
        sleep(Duration::from_mins(10)).await;
        let asked = server.requests() - before;
        // Eighteen watches and one cluster, each with waits that grow.
        assert!(asked < 1200, "{asked} requests in ten minutes");
        server.refuse(None);
        let took = reaches(&server, &end).await;
        assert!(took <= Duration::from_mins(1), "{took:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn two_operators_at_once_come_to_the_same_end_and_rest() {
    let end = undisturbed().await;
    let server = with_cluster();
    operators(&server, 2, async {
        reaches(&server, &end).await;
        sleep(Duration::from_mins(2)).await;
        let before = server.writes();
        sleep(Duration::from_mins(5)).await;
        assert_eq!(server.writes()[before.len()..], [] as [String; 0]);
        assert_eq!(shape(&server), end);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn what_somebody_takes_away_is_back_within_five_seconds() {
    let end = undisturbed().await;
    let server = with_cluster();
    operators(&server, 1, async {
        reaches(&server, &end).await;
        sleep(Duration::from_mins(1)).await;
        for path in [
            "/api/v1/namespaces/mq/services/shop-broker-0-hl",
            "/api/v1/namespaces/mq/configmaps/shop-broker-1",
            "/apis/policy/v1/namespaces/mq/poddisruptionbudgets/shop-broker-0",
        ] {
            let delete = Request {
                method: http::Method::DELETE,
                path: path.to_owned(),
                query: String::new(),
                applies: false,
                body: Value::Null,
            };
            server.handle(&delete);
            assert_eq!(server.get(path), None);
            let took = reaches(&server, &end).await;
            assert!(took <= Duration::from_secs(5), "{path}: {took:?}");
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_operator_of_two_namespaces_is_ready_once_it_has_read_both() {
    let server = with_cluster();
    server.refuse(Some(Box::new(|request| {
        let other = request.path.contains("/namespaces/other/");
        other.then_some(503)
    })));
    let options = OperatorOptions {
        namespaces: vec!["mq".to_owned(), "other".to_owned()],
        ..options()
    };
    let operator = Operator::new(client(&server), options).unwrap();
    let probe = operator.probe();
    let steps = async {
        // Nothing is written in a namespace before it is read.
        while server.writes().is_empty() {
            sleep(Duration::from_millis(100)).await;
        }
        assert!(probe.ready().unwrap_err().contains("still loading"));
        server.refuse(None);
        while probe.ready().is_err() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    let (stop, stopped) = watch::channel(false);
    let driven = async {
        let reached = timeout(Duration::from_mins(10), steps).await;
        stop.send(true).unwrap();
        reached
    };
    let (ended, reached) = tokio::join!(Box::pin(operator.run(stopped)), driven);
    ended.unwrap();
    reached.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_catalog_is_found_when_it_comes_later_and_is_no_fault_while_it_cannot_be_read() {
    let server = with_cluster();
    let cluster = format!("{NAMESPACE}/rocketmqclusters/shop");
    let spec = json!({"imageCatalogRef": {"name": "images"}});
    server.put(&cluster, json!({"spec": spec}));
    let phase = || server.get(&cluster).unwrap()["status"]["phase"].clone();
    let set = || server.get("/apis/apps/v1/namespaces/mq/statefulsets/shop-broker-1");
    operators(&server, 1, async {
        sleep(Duration::from_mins(1)).await;
        assert_eq!(phase(), "Invalid");
        let images = json!({"data": {"0.5.0": "registry:5000/mq:7"}});
        server.put("/api/v1/namespaces/mq/configmaps/images", images);
        let made = async {
            while set().is_none() {
                sleep(Duration::from_secs(1)).await;
            }
        };
        let made = timeout(Duration::from_mins(10), made).await;
        made.unwrap_or_else(|_| panic!("{}: {:?}", server.get(&cluster).unwrap(), server.writes()));
        let container = &set().unwrap()["spec"]["template"]["spec"]["containers"][0];
        assert_eq!(container["image"], "registry:5000/mq:7");
        server.refuse(Some(Box::new(|request| {
            request.path.ends_with("/images").then_some(500)
        })));
        sleep(Duration::from_mins(2)).await;
        assert_ne!(phase(), "Invalid");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_protected_cluster_goes_with_its_namespace_and_not_before_whatever_is_wrong_with_it() {
    let cluster = format!("{NAMESPACE}/rocketmqclusters/shop");
    for spec in [
        json!({}),
        json!({"operation": {"paused": true}}),
        json!({"imageCatalogRef": {"name": "gone"}}),
    ] {
        let server = with_cluster();
        operators(&server, 1, async {
            sleep(Duration::from_mins(1)).await;
            let deleted = json!({"deletionTimestamp": "2026-12-23T00:00:00Z"});
            server.put(&cluster, json!({"spec": spec, "metadata": deleted}));
            sleep(Duration::from_mins(2)).await;
            assert!(server.get(&cluster).is_some(), "{spec}");
            server.refuse(Some(Box::new(|request| {
                let is_new = request.method == http::Method::POST;
                (is_new && request.path.ends_with("/configmaps")).then_some(403)
            })));
            let gone = async {
                while server.get(&cluster).is_some() {
                    sleep(Duration::from_secs(1)).await;
                }
            };
            let gone = timeout(Duration::from_mins(10), gone).await;
            gone.unwrap_or_else(|_| panic!("{spec}: {:?}", server.get(&cluster)));
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn without_the_crds_or_rights_for_security_clusters_run_plain_and_users_work_once_installed()
{
    for code in [403, 404] {
        let server = with_cluster();
        let (cluster, user) = (path(Kind::RocketMQCluster, "shop"), path(Kind::User, "app"));
        server.put(
            &cluster,
            json!({"spec": {"nameServer": {"externalRef": [], "replicas": 1}}}),
        );
        server.refuse(Some(Box::new(move |request| {
            let is_new = ["/users", "/aclpolicies", "/secrets"]
                .iter()
                .any(|kind| request.path.contains(kind));
            (is_new || request.body.pointer("/status/security").is_some()).then_some(code)
        })));
        operators(&server, 1, async {
            sleep(Duration::from_mins(1)).await;
            let set = server
                .get(&path(Kind::StatefulSet, "shop-namesrv"))
                .unwrap();
            assert!(!set.to_string().contains("peerTls"));
            assert!(server.get(&cluster).unwrap()["status"]["phase"].is_string());
            server.refuse(None);
            server.put(&user, json!({"spec": {"cluster": "shop"}}));
            sleep(Duration::from_mins(1)).await;
            assert!(server.get(&path(Kind::Secret, "shop-user-app")).is_some());
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_list_or_watch_whose_response_never_ends_or_begins_is_asked_for_again() {
    let end = undisturbed().await;
    for (stalls, has_headers) in [("limit=", false), ("limit=", true), ("watch=true", false)] {
        let server = with_cluster();
        let (inner, mut seen) = (client(&server), BTreeSet::new());
        let service = tower::service_fn(move |request: http::Request<kube::client::Body>| {
            let uri = request.uri();
            let is_first = uri.query().is_some_and(|query| query.contains(stalls))
                && seen.insert(uri.path().to_owned());
            let inner = inner.clone();
            async move {
                if !is_first {
                    let response = inner.send(request).await?;
                    return Ok(response.map(axum::body::Body::new));
                }
                if !has_headers {
                    std::future::pending::<()>().await;
                }
                let never = futures::stream::pending::<std::io::Result<bytes::Bytes>>();
                Ok::<_, kube::Error>(http::Response::new(axum::body::Body::from_stream(never)))
            }
        });
        let options = OperatorOptions {
            namespaces: vec!["mq".to_owned()],
            ..options()
        };
        let operator = Operator::new(Client::new(service, "mq"), options).unwrap();
        let (_stop, stopped) = watch::channel(false);
        tokio::select! {
            biased;
            ended = Box::pin(operator.run(stopped)) => panic!("{ended:?}"),
            _ = reaches(&server, &end) => {}
        }
    }
}

/// An overloaded host and an API server that hangs look the same to a leader: no renewal ends in time.
#[tokio::test(start_paused = true)]
async fn a_leader_that_cannot_renew_in_time_stands_by_and_leads_again_without_a_restart() {
    const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/system/leases/operator";
    const SET: &str = "/apis/apps/v1/namespaces/mq/statefulsets/shop-broker-1";
    let server = with_cluster();
    let inner = client(&server);
    let (stall, stalled) = watch::channel(false);
    let service = tower::service_fn(move |request: http::Request<kube::client::Body>| {
        let inner = inner.clone();
        let mut stalled = stalled.clone();
        async move {
            stalled.wait_for(|it| !it).await.unwrap();
            inner.send(request).await
        }
    });
    let options = OperatorOptions {
        namespaces: vec!["mq".to_owned()],
        lease: Some("operator".to_owned()),
        ..options()
    };
    let operator = Operator::new(Client::new(service, "mq"), options).unwrap();
    let probe = operator.probe();
    let reports = |line: &str| probe.metrics_text().contains(line);
    let image =
        || server.get(SET).unwrap()["spec"]["template"]["spec"]["containers"][0]["image"].take();
    let steps = async {
        sleep(Duration::from_mins(1)).await;
        let wanted = image();
        stall.send_replace(true);
        // So that a reconcile is under way when the lease is lost.
        let drift = json!({"spec": {"containers": [{"name": "broker", "image": "other"}]}});
        server.put(SET, json!({"spec": {"template": drift}}));
        sleep(Duration::from_secs(15)).await;
        assert!(reports("operator_leader 0"));
        assert!(reports(r#"reconciles_running{kind="RocketMQCluster"} 0"#));
        assert_eq!(probe.ready(), Ok(()));

        let writes = server.writes();
        let other = json!({"holderIdentity": "other", "leaseDurationSeconds": 120});
        server.put(LEASE, json!({"spec": other}));
        stall.send_replace(false);
        sleep(Duration::from_secs(100)).await;
        assert_eq!(server.writes(), writes);

        sleep(Duration::from_mins(1)).await;
        assert!(reports("operator_leader 1"));
        assert_eq!(image(), wanted);
    };
    let (_stop, stopped) = watch::channel(false);
    tokio::select! {
        biased;
        ended = Box::pin(operator.run(stopped)) => panic!("the operator ended: {ended:?}"),
        () = steps => {}
    }
}

#[tokio::test(start_paused = true)]
async fn brokers_without_a_memory_limit_get_one_warning() {
    let server = with_cluster();
    let warnings = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&warnings);
    server.refuse(Some(Box::new(move |request| {
        let is_warning = request.body["reason"] == "MemoryUnbounded";
        counted.fetch_add(usize::from(is_warning), Ordering::SeqCst);
        None
    })));
    operators(&server, 1, async {
        sleep(Duration::from_mins(5)).await;
        let limited = json!({"brokers": {"resources": {"limits": {"memory": "1Gi"}}}});
        server.put(
            &path(Kind::RocketMQCluster, "shop"),
            json!({"spec": limited}),
        );
        sleep(Duration::from_mins(1)).await;
    })
    .await;
    assert_eq!(warnings.load(Ordering::SeqCst), 1);
}
