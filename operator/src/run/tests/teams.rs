//! Objects in teams' namespaces, from the API server to a master.

mod rights;

use super::api_server::ApiServer;
use super::team_cluster::{self, CLUSTER, Master, at, declare};
use super::*;
use crate::execute::Executor;
use crate::live::objects::ClusterHandle;
use crate::live::owners;
use crate::live::teams::statuses;
use crate::model::{Observed, Step};
use crate::plan::plan;
use crate::reconcile::cluster::manifest::desired;
use crate::reconcile::lifecycle::BrokerResource;
use crate::{observe, status};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use parking_lot::Mutex;
use rmq_operator_api::{AclPolicy, ConsumerGroup, Topic, User};
use rmq_types::Timestamp;
use tokio::task::JoinSet;

struct Rig {
    server: ApiServer,
    master: Arc<Mutex<Master>>,
    _tasks: JoinSet<()>,
}

fn grants() -> Value {
    json!([
        {"namespaces": ["a", "a2"], "prefix": "a-", "quota": {"topics": 1, "sendMessagesPerSecond": 100}},
        {"namespaces": ["b"], "prefix": "b-"},
    ])
}

fn reading(topic: &str) -> Value {
    json!([{"topics": [topic], "actions": ["Sub"]}])
}

impl Rig {
    async fn new() -> Self {
        let server = ApiServer::new();
        let (master, tasks) = team_cluster::start(&server, &grants()).await.unwrap();
        Self {
            server,
            master,
            _tasks: tasks,
        }
    }

    /// An operator that has just started.
    fn operator(&self) -> Box<Context> {
        let mut world = World::default();
        for (path, object) in self.server.objects() {
            // A `World` finds objects only under the paths of one namespace.
            let own = format!(
                "/namespaces/{}/",
                object["metadata"]["namespace"].as_str().unwrap()
            );
            world
                .objects
                .insert(path.replace(&own, "/namespaces/mq/") + &own, object);
        }
        Box::new(context(outages::client(&self.server), &world))
    }

    async fn reconcile_as<K: BrokerResource + kube::CustomResourceExt>(&self, object: &str) {
        let object: Guarded<K> =
            serde_json::from_value(self.server.get(&at(object)).unwrap()).unwrap();
        let object = object.0.unwrap();
        Box::pin(object.reconcile(&self.operator())).await.unwrap();
    }

    fn reason(&self, object: &str) -> Value {
        self.server.get(&at(object)).unwrap_or_default()["status"]["conditions"][0]["reason"]
            .clone()
    }

    async fn reconcile(&self, object: &str) {
        match object.split('/').nth(1).unwrap() {
            "topics" => self.reconcile_as::<Topic>(object).await,
            "consumergroups" => self.reconcile_as::<ConsumerGroup>(object).await,
            "users" => self.reconcile_as::<User>(object).await,
            _ => self.reconcile_as::<AclPolicy>(object).await,
        }
    }

    /// Edits an object, which must end with this reason, and change nothing on the master unless it is applied.
    async fn edit(&self, object: &str, spec: Value, reason: &str) {
        let before = self.master.lock().clone();
        declare(&self.server, object, spec);
        self.reconcile(object).await;
        assert_eq!(
            self.reason(object),
            reason,
            "{:?}",
            self.server.get(&at(object))
        );
        assert!(reason == "Applied" || *self.master.lock() == before);
    }

    /// Deletes an object, which no finalizer may keep.
    async fn delete(&self, object: &str) {
        self.request_deletion(object).await;
        assert_eq!(self.server.get(&at(object)), None);
    }

    async fn request_deletion(&self, object: &str) {
        self.server.handle(&api_server::Request {
            method: http::Method::DELETE,
            path: at(object),
            query: String::new(),
            applies: false,
            body: Value::Null,
        });
        if self.server.get(&at(object)).is_some() {
            self.reconcile(object).await;
        }
    }

    /// Sets `spec.teams` for an operator that watches the teams `a` and `a2`, and returns `status.teams`.
    async fn grant(&self, teams: Value) -> Value {
        self.server.put(CLUSTER, json!({"spec": {"teams": teams}}));
        let mut context = self.operator();
        context.options = Arc::new(watching());
        let cluster = Box::new(context.stores.cluster("mq", "shop").unwrap());
        let handle = ClusterHandle {
            context: &context,
            cluster: &cluster,
        };
        let desired = Box::new(desired(handle));
        let mut observed = Box::<Observed>::default();
        observed.fresh = true;
        observed.upkeep = Box::pin(observe::upkeep::read(handle, &observed, &desired)).await;
        // The other steps would find that this cluster is not real.
        let mut steps = plan(&observed, &desired, Timestamp::default()).steps;
        steps.retain(Step::is_upkeep);
        let execution = Executor::new(handle, &desired, &observed).run(&steps).await;
        let granted = statuses(handle).await;
        let why_undone = |upkeep| execution.why_undone(upkeep);
        let status = status::upkeep::teams(&observed, &desired, &granted, why_undone);
        self.server
            .put(CLUSTER, json!({"status": {"teams": status}}));
        json!(status)
    }

    fn put_secret(&self, secret: &str, key: &str, text: &str) {
        self.server.put(
            &format!("/api/v1/namespaces/{secret}"),
            json!({"data": {key: STANDARD.encode(text)}}),
        );
    }

    fn secret(&self, secret: &str, key: &str) -> Option<String> {
        let secret = self.server.get(&format!("/api/v1/namespaces/{secret}"))?;
        String::from_utf8(STANDARD.decode(secret["data"][key].as_str()?).ok()?).ok()
    }

    fn allows(&self, user: &str, topic: &str) -> bool {
        self.master.lock().acls[&format!("User:{user}")]
            .to_string()
            .contains(&format!("Topic:{topic}"))
    }

    fn is_enabled(&self, user: &str) -> bool {
        self.master.lock().users[user]["userStatus"] == "enable"
    }
}

fn watching() -> OperatorOptions {
    OperatorOptions {
        namespaces: vec!["mq".into(), "other".into()],
        teams: vec!["a".into(), "a2".into()],
        ..options()
    }
}

#[tokio::test]
async fn nothing_is_granted_by_default_or_by_an_overlapping_grant() {
    let rig = Rig::new().await;
    rig.edit("c/users/a-c-x", json!({}), "NotGranted").await;
    rig.grant(json!([{"namespaces": ["c"], "prefix": "a-c-"}, grants()[0]]))
        .await;
    rig.edit("c/users/a-c-x", json!({}), "NotGranted").await;
    assert_eq!(rig.secret("c/secrets/shop-user-a-c-x", "accessKey"), None);
    rig.edit("a/users/a-x", json!({}), "Applied").await;
}

#[tokio::test]
async fn the_status_shows_use_and_an_unwatched_namespace_and_comes_to_rest() {
    let rig = Rig::new().await;
    rig.edit("a/topics/a-x", json!({}), "Applied").await;
    rig.edit("a2/users/a-x", json!({}), "Applied").await;
    let status = rig.grant(grants()).await;
    assert_eq!(
        status[0]["used"],
        json!({"topics": 1, "maxUsers": 1, "sendMessagesPerSecond": 10})
    );
    assert!(status[0]["message"].to_string().contains("accessControl"));
    assert!(status[1]["message"].to_string().contains("cannot see b"));
    assert_eq!(rig.grant(grants()).await, status);
    let context = &*rig.operator();
    let cluster = &context.stores.cluster("mq", "shop").unwrap();
    assert_eq!(
        owners::collect(ClusterHandle { context, cluster }).users["a-x"],
        "a2/a-x"
    );
}

#[tokio::test]
async fn a_team_deletes_only_its_own_even_with_a_finalizer_that_it_wrote() {
    let (rig, deletes) = (Rig::new().await, json!({"deletionPolicy": "Delete"}));
    rig.edit("b/topics/b-x", json!({}), "Applied").await;
    rig.delete("b/topics/b-x").await;
    rig.edit("a/topics/b-x", deletes.clone(), "NotGranted")
        .await;
    let held =
        json!({"metadata": {"finalizers": [rmq_operator_api::keys::FINALIZER_BROKER_OBJECT]}});
    rig.server.put(&at("a/topics/b-x"), held);
    rig.delete("a/topics/b-x").await;
    assert!(rig.master.lock().topics.contains_key("b-x"));
    rig.edit("b/topics/b-x", deletes, "Applied").await;
    rig.delete("b/topics/b-x").await;
    assert!(rig.master.lock().topics.is_empty());
}

#[tokio::test]
async fn the_owners_object_wins_a_name_and_a_stranger_cannot_contest_one() {
    let rig = Rig::new().await;
    rig.edit("a/consumergroups/b-x", json!({}), "NotGranted")
        .await;
    rig.edit("b/consumergroups/b-x", json!({}), "Applied").await;
    rig.edit("a/users/a-x", json!({}), "Applied").await;
    rig.edit("a2/users/a-x", json!({}), "NameConflict").await;
    rig.edit("mq/users/a-x", json!({}), "Applied").await;
    rig.edit("a/users/a-x", json!({}), "NameConflict").await;
    rig.delete("a/users/a-x").await;
    assert!(rig.is_enabled("a-x"));
}

#[tokio::test]
async fn deleting_or_spoiling_an_object_frees_nothing_that_the_brokers_keep() {
    let rig = Rig::new().await;
    rig.edit("a/topics/a-1", json!({}), "Applied").await;
    rig.delete("a/topics/a-1").await;
    rig.edit("a2/topics/a-2", json!({}), "NotGranted").await;
    rig.edit(
        "a/users/a-1",
        json!({"quota": {"sendMessagesPerSecond": 100}}),
        "Applied",
    )
    .await;
    rig.edit("a/users/a-1", json!({"type": "Super"}), "NotGranted")
        .await;
    rig.edit("a/users/a-2", json!({}), "NotGranted").await;
    rig.delete("a/users/a-1").await;
    rig.edit("a/users/a-2", json!({}), "Applied").await;
    rig.master.lock().is_down = true;
    rig.edit("a2/topics/a-2", json!({}), "Unreachable").await;
}

#[tokio::test]
async fn secrets_stay_in_the_teams_namespace_and_follow_rotations() {
    let (rig, secret) = (Rig::new().await, "a/secrets/shop-user-a-x");
    rig.put_secret("mq/secrets/word", "key", "the owner's");
    let spec = json!({"passwordSecretRef": {"name": "word", "key": "key"}});
    rig.edit("a/users/a-x", spec, "SecretUnavailable").await;
    for text in ["first", "second"] {
        rig.put_secret("a/secrets/word", "key", text);
        rig.put_secret("mq/secrets/shop-ca-cert", "ca.crt", text);
        rig.edit("a/users/a-x", json!({}), "Applied").await;
        assert_eq!(rig.secret(secret, "secretKey").unwrap(), text);
        assert_eq!(rig.secret(secret, "ca.crt").unwrap().trim(), text);
    }
    assert!(
        rig.secret(secret, "nameServer")
            .unwrap()
            .starts_with("127.0.0.1:")
    );
    assert!(
        rig.server
            .writes()
            .iter()
            .all(|it| it.contains("/namespaces/a/"))
    );
    rig.put_secret("a/secrets/shop-user-a-y", "key", "the team's");
    rig.edit("a/users/a-y", json!({}), "SecretUnavailable")
        .await;
}

#[tokio::test]
async fn only_a_topics_owner_shares_it_and_the_reader_cannot_keep_it() {
    let (rig, share) = (
        Rig::new().await,
        json!({"user": "b-x", "permissions": reading("a-x")}),
    );
    rig.edit(
        "b/users/b-x",
        json!({"permissions": reading("b-x")}),
        "Applied",
    )
    .await;
    rig.edit("b/aclpolicies/p", share.clone(), "NotGranted")
        .await;
    rig.reconcile("b/users/b-x").await;
    assert!(!rig.allows("b-x", "a-x"));
    rig.edit("a/aclpolicies/p", share, "Applied").await;
    rig.reconcile("b/users/b-x").await;
    assert!(rig.allows("b-x", "a-x") && rig.allows("b-x", "b-x"));
    let flood = vec![json!({"topics": vec!["a-y"; 64], "actions": ["Sub"]}); 8];
    rig.edit(
        "a/aclpolicies/q",
        json!({"user": "b-x", "permissions": flood}),
        "NotGranted",
    )
    .await;
    rig.edit(
        "b/users/b-x",
        json!({"permissions": reading("a-x")}),
        "NotGranted",
    )
    .await;
    rig.delete("a/aclpolicies/p").await;
    assert!(!rig.allows("b-x", "a-") && rig.allows("b-x", "b-x"));
}

#[tokio::test]
async fn a_withdrawal_waits_for_the_brokers_disables_users_and_deletes_nothing() {
    let rig = Rig::new().await;
    for object in [
        "a/users/a-1",
        "a2/users/a-2",
        "mq/users/a-3",
        "b/users/b-1",
        "a/topics/a-x",
    ] {
        rig.edit(object, json!({"deletionPolicy": "Delete"}), "Applied")
            .await;
    }
    let enabled = || ["a-1", "a-2", "a-3", "b-1"].map(|it| rig.is_enabled(it));
    rig.grant(json!([{"namespaces": ["a"], "prefix": "a-"}, grants()[1]]))
        .await;
    assert_eq!(enabled(), [true, false, true, true]);
    rig.master.lock().is_down = true;
    let status = rig.grant(json!([grants()[1]])).await;
    assert!(status[1]["message"].to_string().contains("withdrawn"));
    rig.master.lock().is_down = false;
    rig.delete("a/users/a-1").await;
    rig.delete("a/topics/a-x").await;
    assert_eq!(rig.grant(json!([grants()[1]])).await[1], Value::Null);
    assert_eq!(enabled(), [false, false, true, true]);
    assert!(rig.master.lock().topics.contains_key("a-x"));
    rig.grant(grants()).await;
    rig.reconcile("a2/users/a-2").await;
    assert!(rig.is_enabled("a-2"));
}

#[tokio::test]
async fn a_deleted_cluster_leaves_no_finalizer_on_a_teams_objects() {
    let rig = Rig::new().await;
    rig.edit("a/users/a-1", json!({}), "Applied").await;
    rig.edit("a/users/a-2", json!({}), "Applied").await;
    rig.server.refuse(None);
    rig.delete("mq/rocketmqclusters/shop").await;
    rig.delete("a/users/a-1").await;
    rig.edit("a/users/a-2", json!({}), "ClusterNotFound").await;
    assert_eq!(
        rig.server.get(&at("a/users/a-2")).unwrap()["metadata"]["finalizers"],
        json!([])
    );
}

#[tokio::test]
async fn an_operator_of_some_namespaces_serves_the_teams_that_it_watches() {
    let rig = Rig::new().await;
    declare(&rig.server, "b/users/b-x", json!({}));
    declare(&rig.server, "a/users/a-x", json!({}));
    rig.server
        .put(&at("a/users/a-y"), json!({"spec": {"cluster": "shop"}}));
    let (_stop, stopped) = tokio::sync::watch::channel(false);
    let operator = Operator::new(outages::client(&rig.server), watching()).unwrap();
    let served = rmq_testing::eventually("both have a status", async || {
        rig.reason("a/users/a-x") == "Applied" && rig.reason("a/users/a-y") == "ClusterNotFound"
    });
    tokio::select! {
        biased;
        ended = Box::pin(operator.run(stopped)) => panic!("{ended:?}"),
        () = served => assert_eq!(rig.reason("b/users/b-x"), Value::Null),
    }
}

#[tokio::test]
async fn a_clusters_reconcile_accepts_grants_and_admits_their_namespaces_to_the_network() {
    let mut scene = brokers::Scene::new("Internal").await;
    scene
        .world
        .edit(&json!({"teams": grants(), "networkPolicy": {"allowFrom": [{"pods": {"x": "y"}}]}}));
    scene.settle().await;
    assert_eq!(scene.status()["teams"][1]["prefix"], "b-");
    let rules = &scene.world.objects[&path(Kind::NetworkPolicy, "shop-broker")]["spec"]["ingress"];
    let admits = |rule: usize| rules[rule].to_string().contains(r#"metadata.name":"a2""#);
    assert!(admits(0) && !admits(1), "{rules}");
}

#[tokio::test]
async fn a_refused_user_keeps_its_own_rights_loses_what_the_owner_revokes_and_can_be_disabled() {
    let rig = Rig::new().await;
    rig.edit(
        "a/users/a-x",
        json!({"permissions": reading("a-own")}),
        "Applied",
    )
    .await;
    let given = json!([reading("payroll")[0], {"topics": ["a-all"], "actions": ["All"]}]);
    rig.edit(
        "mq/aclpolicies/p",
        json!({"user": "a-x", "permissions": given}),
        "Applied",
    )
    .await;
    rig.edit("a/users/a-x", json!({"type": "Super"}), "NotGranted")
        .await;
    rig.edit(
        "mq/aclpolicies/p",
        json!({"permissions": reading("news")}),
        "Applied",
    )
    .await;
    let rights = ["a-own", "news", "payroll", "a-all"].map(|it| rig.allows("a-x", it));
    assert_eq!(rights, [true, true, false, false]);
    declare(&rig.server, "a/users/a-x", json!({"enabled": false}));
    rig.reconcile("a/users/a-x").await;
    assert!(!rig.is_enabled("a-x"));
}

#[tokio::test]
async fn a_team_neither_adopts_nor_disables_nor_deletes_a_super_user() {
    let rig = Rig::new().await;
    rig.edit("a/users/a-x", json!({}), "Applied").await;
    rig.master.lock().users.get_mut("a-x").unwrap()["userType"] = json!("Super");
    rig.edit("a/users/a-x", json!({"enabled": false}), "NotGranted")
        .await;
    rig.delete("a/users/a-x").await;
    assert!(rig.is_enabled("a-x"));
}

#[tokio::test]
async fn a_user_that_does_not_parse_is_deleted_with_its_account() {
    let rig = Rig::new().await;
    rig.edit("a/users/a-x", json!({}), "Applied").await;
    declare(
        &rig.server,
        "a/users/a-x",
        json!({"quota": {"sendBytesPerSecond": "99999999Pi"}}),
    );
    rig.delete("a/users/a-x").await;
    assert!(rig.master.lock().users.is_empty());
}

#[tokio::test]
async fn a_teams_topic_holds_up_a_scale_in_only_until_the_owner_declares_it() {
    let rig = Rig::new().await;
    for (object, group, blocker) in [
        ("a/topics/a-x", 1, Some("a-x in a")),
        ("mq/topics/a-x", 0, None),
    ] {
        declare(&rig.server, object, json!({"groups": [group]}));
        let context = rig.operator();
        let cluster = context.stores.cluster("mq", "shop").unwrap();
        let found = crate::live::topics::homeless(&context, &cluster, 1);
        assert_eq!(found.as_deref(), blocker);
    }
}

#[tokio::test]
async fn a_refused_users_secret_follows_the_ca_and_the_endpoints_and_keeps_its_password() {
    let (rig, secret) = (Rig::new().await, "a/secrets/shop-user-a-x");
    rig.put_secret("mq/secrets/shop-ca-cert", "ca.crt", "first");
    rig.edit("a/users/a-x", json!({}), "Applied").await;
    let password = rig.secret(secret, "secretKey").unwrap();
    rig.put_secret("mq/secrets/shop-ca-cert", "ca.crt", "second");
    let endpoints = json!({"nameServer": "n:1", "proxyGrpc": "p:2", "proxyRemoting": "p:3"});
    rig.server
        .put(CLUSTER, json!({"status": {"endpoints": endpoints}}));
    rig.edit("a/users/a-x", json!({"type": "Super"}), "NotGranted")
        .await;
    assert_eq!(rig.secret(secret, "ca.crt").unwrap(), "second\n");
    assert_eq!(rig.secret(secret, "secretKey"), Some(password));
    for key in ["proxyGrpc", "proxyRemoting"] {
        assert_eq!(rig.secret(secret, key).as_deref(), endpoints[key].as_str());
    }
}

#[tokio::test]
async fn the_owners_denial_of_a_whole_name_holds_and_that_of_a_pattern_yields_to_a_longer_name() {
    use rmq_auth::{Acl, Actions, Resource};
    let (rig, topics) = (Rig::new().await, ["a-name", "a-pattern"]);
    let own = json!({"permissions": [{"topics": topics, "actions": ["Sub"]}]});
    rig.edit("a/users/a-x", own, "Applied").await;
    let denial = json!([{"topics": ["a-name", "a-p*"], "actions": ["Sub"], "decision": "Deny"}]);
    rig.edit(
        "mq/aclpolicies/p",
        json!({"user": "a-x", "permissions": denial}),
        "Applied",
    )
    .await;
    rig.edit(
        "a/aclpolicies/p",
        json!({"user": "a-x", "permissions": reading("a-name")}),
        "Applied",
    )
    .await;
    let policies = rig.master.lock().acls["User:a-x"]["policies"].clone();
    let acl = Acl::new(&serde_json::from_value::<Vec<_>>(policies).unwrap()).unwrap();
    let reads =
        topics.map(|it| acl.allows(Resource::topic(it), Actions::SUB, [127, 0, 0, 1].into()));
    assert_eq!(reads, [false, true]);
}
