//! Which pods are taken for those of a cluster.

use super::api_server::ApiServer;
use super::*;
use crate::build::Build;
use crate::build::labels::Component;
use crate::runtime::scope::Watches;
use kube::ResourceExt as _;
use tokio::task::JoinSet;

#[tokio::test]
async fn a_pod_is_seen_while_its_set_selects_it_and_a_client_with_the_label_of_the_cluster_is_not()
{
    let (server, site) = (ApiServer::new(), options().site);
    let put = |name: &str, labels: Value| {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"labels": labels}});
        server.put(&path(Kind::Pod, name), pod);
    };
    let build = Build {
        cluster: &parse_manifest(MANIFEST).unwrap(),
        site: &site,
    };
    let ours = [
        Component::Broker,
        Component::Console,
        Component::Controller,
        Component::Dashboard,
        Component::NameServer,
        Component::Proxy,
    ];
    for component in ours {
        put(component.as_str(), json!(build.selector(component, None)));
    }
    put("client", json!({"rocketmq.rs/cluster": "shop"}));
    for key in ["app.kubernetes.io/name", "app.kubernetes.io/component"] {
        let mut labels = json!(build.selector(Component::Broker, None));
        labels[key] = json!("billing");
        put(&key.replace('/', "-"), labels);
    }
    let mut tasks = JoinSet::new();
    let (watched, _queues) = Watches {
        client: outages::client(&server),
        namespace: Some("mq".to_owned()),
        teams: &[],
        tasks: &mut tasks,
        metrics: Metrics::new().unwrap(),
        nodes: false,
    }
    .begin();
    watched.ready().await;
    let listed = Box::pin(Stores::listed(outages::client(&server), "mq")).await;
    for stores in [watched, listed.unwrap()] {
        let pods = stores.pods.state();
        let mut names: Vec<_> = pods.iter().map(|pod| pod.name_any()).collect();
        names.sort();
        assert_eq!(names, ours.map(Component::as_str));
    }
    tasks.shutdown().await;
}
