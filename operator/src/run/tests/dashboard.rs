//! The dashboard beside a cluster.

use super::*;

#[tokio::test]
async fn a_dashboard_is_closed_to_everybody_follows_the_name_servers_once_and_goes_with_its_section()
 {
    let mut world = World::new();
    world.edit(&json!({"dashboard": {"image": "dashboard:1"}}));
    to_rest(&mut world).await;
    let policy = &world.objects[&path(Kind::NetworkPolicy, "shop-dashboard")]["spec"];
    assert_eq!(policy["policyTypes"], json!(["Ingress"]));
    assert_eq!(policy["ingress"], Value::Null);
    world.edit(&json!({"nameServer": {"externalRef": ["127.0.0.1:1", "127.0.0.1:2"]}}));
    let at = path(Kind::Deployment, "shop-dashboard");
    let writes = to_rest(&mut world).await;
    assert_eq!(writes.iter().filter(|written| **written == at).count(), 1);
    let container = &world.objects[&at]["spec"]["template"]["spec"]["containers"][0];
    let told = json!({"name": "NAMESRV_ADDR", "value": "127.0.0.1:1;127.0.0.1:2"});
    assert_eq!(container["env"][0], told);
    world.edit(&json!({"dashboard": null}));
    to_rest(&mut world).await;
    assert!(!world.objects.keys().any(|at| at.contains("dashboard")));
}
