//! The console beside a cluster.

use super::*;
use crate::build::owners::OwnersFile;

async fn with_console(spec: &Value) -> World {
    let mut world = World::new();
    world.edit(&json!({"console": spec}));
    to_rest(&mut world).await;
    world
}

fn object(world: &World, kind: Kind) -> &Value {
    &world.objects[&path(kind, "shop-console")]
}

#[tokio::test]
async fn a_console_admits_only_named_peers_and_is_removed_with_its_section() {
    let mut world = with_console(&json!({})).await;
    let policy = &object(&world, Kind::NetworkPolicy)["spec"];
    assert_eq!(policy["policyTypes"], json!(["Ingress"]));
    assert_eq!(policy["ingress"], Value::Null);
    world.edit(&json!({"console": {"allowFrom": [{"cidr": "10.0.0.0/8"}]}}));
    to_rest(&mut world).await;
    let rule = &object(&world, Kind::NetworkPolicy)["spec"]["ingress"][0];
    assert_eq!(rule["from"], json!([{"ipBlock": {"cidr": "10.0.0.0/8"}}]));
    world.edit(&json!({"console": null}));
    to_rest(&mut world).await;
    assert!(!world.objects.keys().any(|at| at.contains("console")));
}

#[tokio::test]
async fn a_console_mounts_the_secrets_that_its_spec_names() {
    let spec = json!({"loginSecretRef": {"name": "a"}, "credentialsSecretRef": {"name": "b"}});
    let world = with_console(&spec).await;
    let pod = &object(&world, Kind::Deployment)["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    let names = |list: &Value| -> BTreeSet<String> {
        let items = list.as_array().unwrap().iter();
        items.map(|item| item["name"].to_string()).collect()
    };
    assert_eq!(names(&pod["volumes"]), names(&container["volumeMounts"]));
    let text = pod.to_string();
    assert!(text.contains("--login-dir=/etc/rocketmq-console-login"));
    assert!(text.contains("--credentials-dir=/etc/rocketmq-console-credentials"));
}

#[tokio::test]
async fn a_console_learns_the_oldest_owner_of_a_topic_without_a_restart() {
    let mut world = with_console(&json!({})).await;
    for (name, cluster, year) in [
        ("a", "shop", 2022),
        ("b", "shop", 2021),
        ("c", "other", 2020),
    ] {
        let topic = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Topic",
            "metadata": {"name": name, "creationTimestamp": format!("{year}-01-01T00:00:00Z")},
            "spec": {"cluster": cluster, "topic": "Orders"},
        });
        world.put(&path(Kind::Topic, name), topic);
    }
    let writes = to_rest(&mut world).await;
    assert!(!writes.contains(&path(Kind::Deployment, "shop-console")));
    let text = object(&world, Kind::ConfigMap)["data"][OwnersFile::NAME].as_str();
    let owners: OwnersFile = serde_json::from_str(text.unwrap()).unwrap();
    assert_eq!(json!(owners.topics), json!({"Orders": "b"}));
}

#[tokio::test]
async fn with_access_control_a_console_gets_a_read_only_user_and_only_the_ca() {
    let mut world = World::new();
    world.edit(&json!({"console": {}, "security": {"accessControl": "Enforced"}}));
    world.edit(&json!({"nameServer": {"externalRef": [], "replicas": 1}}));
    to_rest(&mut world).await;
    let permissions = &object(&world, Kind::User)["spec"]["permissions"];
    assert_eq!(permissions[0]["actions"], json!(["Get", "List"]));
    let text = object(&world, Kind::Deployment).to_string();
    assert!(text.contains("shop-user-shop-console") && text.contains("shop-ca-cert"));
    assert!(!text.contains("peer-tls"), "{text}");
    world.edit(&json!({"console": null}));
    to_rest(&mut world).await;
    assert!(
        !world
            .objects
            .contains_key(&path(Kind::User, "shop-console"))
    );
}

#[tokio::test]
async fn with_single_sign_on_a_console_mounts_the_secret_of_each_mapped_user_once() {
    let entry = |group: &str, user: &str| json!({"group": group, "user": user});
    let oidc = json!({
        "issuer": "https://login.example", "clientId": "mq", "scopes": ["email", "groups"],
        "clientSecretRef": {"name": "sso"}, "caBundle": {"configMap": "roots"},
        "groups": [entry("cn=ops", "root"), entry("dev", "app"), entry("qa", "app")],
    });
    let mut world = World::new();
    world.edit(&json!({"console": {"oidc": oidc}, "security": {"accessControl": "Enforced"}}));
    world.edit(&json!({"nameServer": {"externalRef": [], "replicas": 1}}));
    to_rest(&mut world).await;
    let pod = &object(&world, Kind::Deployment)["spec"]["template"]["spec"];
    let volumes = pod["volumes"].as_array().unwrap().iter();
    let of_app = volumes.filter(|it| it["secret"]["secretName"] == "shop-user-app");
    let optional: Vec<_> = of_app.map(|it| it["secret"]["optional"].clone()).collect();
    assert_eq!(optional, [json!(true)]);
    let text = pod["containers"][0].to_string();
    for part in [
        r#""--oidc-scopes=email,groups","--oidc-group=cn=ops=root","--oidc-group=dev=app""#,
        "--oidc-client-secret-file=/etc/rocketmq-console-oidc/client/clientSecret",
        "--oidc-ca=/etc/rocketmq-console-oidc/ca/ca.crt",
        "--oidc-users-dir=/etc/rocketmq-console-oidc/users",
        r#""mountPath":"/etc/rocketmq-console-oidc/users/root""#,
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}
