//! What is foretold of an edit of a cluster at rest.

use super::*;
use crate::run::{Edit, Preview, preview};

/// The usual manifest with `spec` over it.
fn manifest(spec: &Value) -> RocketMQCluster {
    let mut world = World::new();
    world.edit(spec);
    stores(&world).cluster("mq", "shop").unwrap()
}

async fn at_rest(spec: &Value) -> World {
    let mut world = World::new();
    world.edit(spec);
    // As after `kubectl rmq restart`.
    let asked = json!({"metadata": {"annotations": {"rocketmq.rs/restart": "1"}}});
    world.put(&path(Kind::RocketMQCluster, "shop"), asked);
    to_rest(&mut world).await;
    make_pods(&mut world);
    world
}

async fn foretold(world: &mut World, spec: &Value) -> Preview {
    let edit = Edit {
        cluster: Some(manifest(spec)),
        ..Edit::default()
    };
    Box::pin(preview_of(world, edit)).await
}

pub(super) async fn preview_of(world: &mut World, edit: Edit) -> Preview {
    let (client, server) = mock::pair();
    let mut options = options();
    // The plugin does not know where the operator runs.
    options.site.operator_namespace = "mq".to_owned();
    let mut found = None;
    let look = async {
        let told = Box::pin(preview(client, options, ("mq", "shop"), edit)).await;
        found = Some(told.unwrap());
    };
    let writes = serve_all(world, server, usize::MAX, look).await;
    assert_eq!(writes, Vec::<String>::new());
    found.unwrap()
}

/// What is foretold of an edit; the manifest that is there foretells nothing.
async fn of_edit(before: &Value, after: &Value) -> Preview {
    let mut world = at_rest(before).await;
    assert_eq!(foretold(&mut world, before).await, Preview::default());
    foretold(&mut world, after).await
}

#[tokio::test]
async fn what_is_taken_out_of_a_pod_template_is_foretold_with_its_restarts() {
    for (template, field) in [
        (
            json!({"nodeSelector": {"disk": "fast"}}),
            "spec.nodeSelector",
        ),
        (
            json!({"tolerations": [{"operator": "Exists"}]}),
            "spec.tolerations",
        ),
        (
            json!({"annotations": {"team": "a"}}),
            "metadata.annotations.team",
        ),
    ] {
        let found = of_edit(&json!({"brokers": {"podTemplate": template}}), &json!({})).await;
        assert_eq!(found.restarts, ["shop-broker-0-0", "shop-broker-1-0"]);
        assert_eq!(
            found.changes[0].field,
            Some(format!("spec.template.{field}"))
        );
    }
}

#[tokio::test]
async fn objects_that_a_manifest_no_longer_has_are_foretold_as_deleted() {
    let before = json!({"proxy": {"replicas": 2}, "monitoring": {"podMonitor": true}});
    let found = of_edit(&before, &json!({})).await;
    for object in [
        "Deployment shop-proxy",
        "Service shop-proxy",
        "PodMonitor shop",
    ] {
        assert!(found.deleted.iter().any(|one| one == object), "{found:?}");
    }
    assert!(
        !found.deleted.iter().any(|one| one.contains("broker")),
        "{found:?}"
    );
}

#[tokio::test]
async fn controllers_that_stay_without_replicas_are_not_foretold_as_deleted() {
    let mut world = at_rest(&json!({"brokers": {"replicasPerGroup": 1}})).await;
    let found = foretold(&mut world, &json!({})).await;
    assert!(!found.changes.is_empty(), "{found:?}");
    assert!(
        !found.deleted.iter().any(|one| one.contains("controller")),
        "{found:?}"
    );
}

#[tokio::test]
async fn another_list_of_who_may_connect_is_foretold_wherever_the_operator_runs() {
    let from = |cidr: &str| json!({"networkPolicy": {"allowFrom": [{"cidr": cidr}]}});
    for after in [from("10.2.0.0/16"), json!({})] {
        let found = of_edit(&from("10.1.0.0/16"), &after).await;
        let objects: Vec<_> = found.changes.iter().map(|change| &change.object).collect();
        assert_eq!(objects, ["NetworkPolicy shop-broker"]);
    }
}

#[tokio::test]
async fn a_preview_says_that_it_omits_teams_objects_and_takes_their_absence_for_no_change() {
    let spec = json!({"console": {}, "teams": [{"namespaces": ["a"], "prefix": "a-"}]});
    let mut world = at_rest(&spec).await;
    let owners = json!({"owners.json": r#"{"topics":{"a-x":"a/a-x"}}"#});
    let map = world
        .objects
        .get_mut(&path(Kind::ConfigMap, "shop-console"));
    map.unwrap()["data"] = owners;
    let found = foretold(&mut world, &spec).await;
    assert!(found.omits_teams && found.changes.is_empty(), "{found:?}");
}
