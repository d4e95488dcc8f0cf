//! Users and policies, against a master that records what it is sent.

use super::brokers::listen;
use super::security::{put_secret, secret};
use super::*;
use crate::reconcile::lifecycle::BrokerResource;
use crate::security::certificates::Files;
use parking_lot::Mutex;
use rmq_operator_api::{AclPolicy, User};
use rmq_protocol::remoting::{Command, request_code as code};
use tokio::task::JoinSet;

#[derive(Default)]
struct Master {
    user: Value,
    acl: Value,
    limits: limits::Limits,
}

impl Master {
    fn respond(&mut self, request: &Command) -> Command {
        if let Some(answer) = self.limits.answer(request) {
            return answer;
        }
        let (body, done) = (
            serde_json::from_slice(&request.body),
            Command::success(request.opaque),
        );
        match request.code {
            code::AUTH_GET_USER if self.user.is_null() => {}
            code::AUTH_GET_USER => return done.with_body(self.user.to_string()),
            code::AUTH_CREATE_USER | code::AUTH_UPDATE_USER => self.user = body.unwrap(),
            code::AUTH_GET_ACL => return done.with_body(self.acl.to_string()),
            code::AUTH_DELETE_USER => *self = Self::default(),
            _ => self.acl = body.unwrap(),
        }
        done
    }
}

struct Rig {
    world: World,
    master: Arc<Mutex<Master>>,
    _listener: JoinSet<()>,
}

impl Rig {
    async fn with_user(spec: &Value) -> Self {
        let (mut world, mut listener) = (World::new(), JoinSet::new());
        let master = Arc::new(Mutex::new(Master::default()));
        let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        add_group(&mut world);
        let port =
            json!({"name": "remoting", "containerPort": socket.local_addr().unwrap().port()});
        let pod = json!({
            "spec": {"containers": [{"name": "broker", "ports": [port]}]},
            "status": {"podIP": "127.0.0.1", "containerStatuses": [{"state": {"running": {}}}]},
        });
        world.put(&path(Kind::Pod, "shop-broker-0-0"), pod);
        let shared = Arc::clone(&master);
        listener.spawn(listen(
            socket,
            Arc::new(move |request| shared.lock().respond(request)),
        ));
        let cluster = json!({
            "spec": {"brokers": {"groups": 1}},
            "status": {"security": {"stage": {"accessControl": "Audit"}}},
        });
        world.put(&path(Kind::RocketMQCluster, "shop"), cluster);
        let mut rig = Self {
            world,
            master,
            _listener: listener,
        };
        rig.edit::<User>(json!({"spec": spec})).await;
        rig
    }

    /// Changes the object `app`, reconciles it, and returns the reason of its condition.
    async fn edit<K: BrokerResource>(&mut self, change: Value) -> Value {
        let at = path(K::KIND, "app");
        let head = json!({"apiVersion": "rocketmq.rs/v1alpha1", "kind": K::KIND.to_string()});
        for part in [
            head,
            json!({"metadata": {"name": "app"}, "spec": {"cluster": "shop"}}),
            change,
        ] {
            self.world.put(&at, part);
        }
        let (client, server) = mock::pair();
        let context = context(client, &self.world);
        let object: K = serde_json::from_value(self.world.objects[&at].clone()).unwrap();
        let work = Box::pin(async {
            object.reconcile(&context).await.unwrap();
        });
        serve_all(&mut self.world, server, usize::MAX, work).await;
        self.world.objects[&at]["status"]["conditions"][0]["reason"].clone()
    }

    fn password(&self) -> String {
        secret(&self.world, "shop-user-app")["secretKey"].clone()
    }

    fn on_broker(&self, field: &str) -> Value {
        self.master.lock().user[field].clone()
    }

    fn allows(&self, topic: &str) -> bool {
        self.master
            .lock()
            .acl
            .to_string()
            .contains(&format!("Topic:{topic}"))
    }
}

fn sending_to(topic: &str) -> Value {
    json!([{"topics": [topic], "actions": ["Pub"]}])
}

#[tokio::test]
async fn a_new_password_is_shown_once_every_group_has_it_and_the_old_one_overlaps() {
    let mut rig = Rig::with_user(&json!({"type": "Super"})).await;
    let old = rig.password();
    let admins = |rig: &Rig| secret(&rig.world, "shop-admins")["admins.json"].clone();
    assert_eq!(rig.on_broker("password"), old);

    // The second group has no master.
    rig.world.edit(&json!({"brokers": {"groups": 2}}));
    let rotate = json!({"metadata": {"annotations": {"rocketmq.rs/rotate-password": "1"}}});
    assert_eq!(rig.edit::<User>(rotate).await, "PartlyApplied");
    let new = rig.on_broker("password");
    assert_ne!(new, old);
    assert_eq!(rig.password(), old);

    rig.world.edit(&json!({"brokers": {"groups": 1}}));
    assert_eq!(rig.edit::<User>(json!({})).await, "Applied");
    assert_eq!(rig.password(), new);
    assert_eq!(rig.on_broker("previousPassword"), old);
    assert!(admins(&rig).contains(&old) && admins(&rig).contains(&rig.password()));

    let end = rig.on_broker("previousPasswordExpiresAt").as_i64();
    rig.edit::<User>(json!({"spec": {"passwordOverlap": "0s"}}))
        .await;
    assert!(rig.on_broker("previousPasswordExpiresAt").as_i64() < end);
    assert!(!admins(&rig).contains(&old));
    assert!(!secret(&rig.world, "shop-user-app").contains_key("previousSecretKey"));
}

#[tokio::test]
async fn the_permissions_of_a_user_and_its_policy_add_up_and_leave_with_their_objects() {
    let mut rig = Rig::with_user(&json!({"permissions": sending_to("orders")})).await;
    let policy = json!({"spec": {"user": "app", "permissions": sending_to("refunds")}});
    assert_eq!(rig.edit::<AclPolicy>(policy).await, "Applied");
    rig.edit::<User>(json!({})).await;
    assert!(rig.allows("orders") && rig.allows("refunds"));

    let deleted = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
    rig.edit::<AclPolicy>(deleted.clone()).await;
    assert!(rig.allows("orders") && !rig.allows("refunds"));
    rig.edit::<User>(deleted).await;
    assert_eq!(rig.on_broker("username"), Value::Null);
}

#[tokio::test]
async fn a_user_can_be_disabled_although_its_password_secret_is_gone_and_a_permission_is_invalid() {
    let mut rig =
        Rig::with_user(&json!({"passwordSecretRef": {"name": "own", "key": "word"}})).await;
    assert_eq!(rig.edit::<User>(json!({})).await, "SecretUnavailable");
    assert_eq!(rig.on_broker("username"), Value::Null);
    put_secret(
        &mut rig.world,
        "own",
        &Files::from([("word".to_owned(), "chosen\n".to_owned())]),
    );
    assert_eq!(rig.edit::<User>(json!({})).await, "Applied");
    assert_eq!(rig.on_broker("password"), "chosen");

    rig.world.delete(&path(Kind::Secret, "own"));
    let invalid = json!([{"topics": ["orders"], "actions": ["Pub"], "sourceIps": ["nowhere"]}]);
    let disabled = json!({"spec": {"enabled": false, "permissions": invalid}});
    assert_eq!(rig.edit::<User>(disabled).await, "InvalidSpec");
    assert_eq!(rig.on_broker("userStatus"), "disable");
    assert!(!rig.allows("orders"));
}

#[tokio::test]
async fn a_users_quota_follows_its_spec_and_an_invalid_one_changes_nothing() {
    let mut rig = Rig::with_user(&json!({"quota": {"topics": 0}})).await;
    let topics = |rig: &Rig| Some(rig.master.lock().limits.quotas.values().next()?.topics);
    assert_eq!(topics(&rig), Some(Some(0)));
    let invalid = json!({"spec": {"quota": {"topics": 3, "sendBytesPerSecond": "0"}}});
    assert_eq!(rig.edit::<User>(invalid).await, "InvalidSpec");
    assert_eq!(topics(&rig), Some(Some(0)));
    rig.edit::<User>(json!({"spec": {"quota": null}})).await;
    assert_eq!(topics(&rig), None);
}

#[tokio::test]
async fn a_lost_secret_with_a_generated_password_returns_with_a_warning() {
    let mut rig = Rig::with_user(&json!({"cluster": "shop"})).await;
    assert!(!rig.world.has_warned("SecretLost"));
    let mut secrets = rig.world.objects.keys();
    let at = secrets.find(|at| at.contains("/secrets/shop-user-"));
    let at = at.unwrap().clone();
    rig.world.delete(&at);
    rig.edit::<User>(json!({})).await;
    assert!(rig.world.objects.contains_key(&at));
    assert!(rig.world.has_warned("SecretLost"));
}
