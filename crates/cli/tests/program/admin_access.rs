//! `rocketmq admin user` and `acl` against a cluster of two groups that enforces permissions.

use crate::program::{Running, rocketmq, run, write};
use rmq_testing::blocking::eventually;
use serde_json::{Value, json};
use tempfile::TempDir;

const MANIFEST: &str = "\
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata: {name: secured}
spec:
  version: 0.1.0
  nameServer: {replicas: 1}
  brokers: {groups: 2, replicasPerGroup: 0}
  security: {accessControl: Enforced}
---
apiVersion: rocketmq.rs/v1alpha1
kind: User
metadata: {name: root}
spec: {cluster: secured, type: Super}
";
const PLAIN_ACL: &str = "\
globalWhiteRemoteAddresses: [127.0.0.*]
accounts:
  - {accessKey: billing, secretKey: secret-one, defaultTopicPerm: PUB, topicPerms: [orders=SUB]}
  - {accessKey: operators, secretKey: secret-two, admin: true}
";

struct Secured {
    name_server: String,
    _running: Running,
    dir: TempDir,
}

impl Secured {
    fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("up.yaml", MANIFEST),
            ("acl.yml", PLAIN_ACL),
            ("one", "secret-one\r\n"),
            ("two", "secret-two"),
        ] {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        let mut up = rocketmq(&["up", "up.yaml", "--ports=free", "-ojson", "--data=data"]);
        let mut running = Running::start_by(up.current_dir(&dir));
        let name_server = running.json()["nameServers"][0]["address"]
            .as_str()
            .unwrap()
            .to_owned();
        let cluster = Self {
            name_server,
            _running: running,
            dir,
        };
        cluster.root("topic create orders").unwrap();
        eventually("the topic has a route", || {
            cluster.root("send orders first").is_ok()
        });
        cluster
    }

    fn output(&self, user: &str, password_file: &str, line: &str) -> std::process::Output {
        rocketmq(&["admin", "--timeout=30", "-n", &self.name_server])
            .args(["--access-key", user, "--secret-key-file", password_file])
            .args(line.split(' '))
            .current_dir(&self.dir)
            .output()
            .unwrap()
    }

    /// Standard output of a success, or standard error of a failure.
    fn admin(&self, user: &str, password_file: &str, line: &str) -> Result<String, String> {
        let output = self.output(user, password_file, line);
        let [out, errors] =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(!out.contains("secret-one") && !errors.contains("secret-one"));
        if output.status.success() {
            Ok(out)
        } else {
            Err(errors)
        }
    }

    fn root(&self, line: &str) -> Result<String, String> {
        self.admin("root", "data/security/users/root", line)
    }

    fn send(&self, password_file: &str) -> Result<String, String> {
        self.admin("billing", password_file, "send orders hello")
    }
}

#[track_caller]
fn assert_refused(outcome: Result<String, String>, reason: &str) {
    let error = outcome.unwrap_err();
    assert!(error.contains(reason), "{error}");
}

#[test]
fn a_denied_command_gives_its_cause_once() {
    let cluster = Secured::start();
    cluster
        .root("user create billing --password-file one")
        .unwrap();
    // This is enough to find the queues' ends, so the denial comes from every queue.
    cluster
        .root("acl set billing Topic:orders --allow Pub")
        .unwrap();
    let said = cluster
        .admin("billing", "one", "consume orders -b broker-0")
        .unwrap_err();
    assert_eq!(said.matches("NO_PERMISSION").count(), 1, "{said}");
}

#[test]
fn a_copy_of_offsets_that_is_denied_halfway_reports_what_it_moved() {
    let cluster = Secured::start();
    for line in [
        "topic create audit -q 1 -b broker-0",
        "send audit x",
        "group create old",
        "group create new",
        "offset reset -g old -t audit --to earliest",
        "offset reset -g old -t orders --to earliest",
        "offset reset -g new -t audit --to latest",
        "user create billing --password-file one",
        "acl set billing Group:old Group:new Topic:audit --allow All",
        "acl set billing Topic:orders --allow Get",
    ] {
        cluster.root(line).unwrap();
    }
    let output = cluster.output("billing", "one", "offset copy old new -b broker-0 -ojson");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && error.contains("Topic:orders"),
        "{error}"
    );
    let printed: Value = serde_json::from_slice(&output.stdout).expect(&error);
    let moved = json!({"broker": "broker-0", "topic": "audit", "queue": 0, "from": 1, "to": 0});
    assert_eq!(printed["queues"], json!([moved]));
    assert_eq!(printed["partial"], true);
}

#[test]
fn a_team_creates_and_deletes_its_own_without_a_right_on_the_cluster() {
    let cluster = Secured::start();
    for line in [
        "user create billing --password-file one",
        "acl set billing Group:own Topic:orders --allow All",
    ] {
        cluster.root(line).unwrap();
    }
    let team = |line: &str| cluster.admin("billing", "one", line);
    assert!(team("group create own").unwrap().contains("created"));
    assert!(!team("group create own").unwrap().contains("created"));
    assert_refused(team("group create other"), "Group:other");
    team("group delete own").unwrap();
    team("topic delete orders").unwrap();
}

#[test]
fn a_user_is_created_granted_rotated_and_revoked_on_every_group() {
    let cluster = Secured::start();
    cluster
        .root("user create billing --password-file one")
        .unwrap();
    assert_refused(cluster.send("one"), "Pub on Topic:orders");
    assert_refused(
        cluster.root("acl set billing Topic:orders --allow Write"),
        "Write",
    );
    cluster
        .root("acl set billing Topic:ord* --allow Sub")
        .unwrap();
    let said = cluster
        .root("acl set billing Topic:ord* --allow Pub")
        .unwrap();
    assert!(said.contains("replaced Allow Sub on Topic:ord*"), "{said}");
    cluster.send("one").unwrap();
    let listed: Value =
        serde_json::from_str(&cluster.root("acl list billing -ojson").unwrap()).unwrap();
    let entry = json!({
        "user": "billing", "policy": "Custom", "resource": "Topic:ord*", "decision": "Allow",
        "actions": ["Pub"], "sourceIps": [], "brokers": ["broker-0", "broker-1"],
    });
    assert_eq!(listed, json!({ "entries": [entry] }));

    cluster
        .root("user update billing --password-file two --overlap 1h")
        .unwrap();
    cluster.send("one").unwrap();
    cluster.send("two").unwrap();

    assert_refused(
        cluster.root("acl delete billing Topic:orders"),
        "has no entry",
    );
    cluster.root("acl delete billing Topic:ord*").unwrap();
    assert_refused(cluster.send("two"), "no permission");
    cluster.root("user update billing --enabled false").unwrap();
    assert_refused(cluster.send("two"), "disabled");
    assert_refused(cluster.root("user delete biling"), "there is no user");
    cluster.root("user delete billing").unwrap();
    assert!(!cluster.root("user list").unwrap().contains("billing"));
}

#[test]
fn an_import_reports_white_lists_and_replaces_users_only_when_told_to() {
    let cluster = Secured::start();
    assert!(
        cluster
            .root("acl import acl.yml --dry-run")
            .unwrap()
            .contains("127.0.0.* is not imported")
    );
    cluster
        .root("user create billing --password-file two")
        .unwrap();
    cluster
        .root("acl set billing Topic:old --allow Pub")
        .unwrap();
    assert_refused(
        cluster.root("acl import acl.yml"),
        "these users exist: billing;",
    );
    assert!(!cluster.root("user list").unwrap().contains("operators"));

    cluster.root("acl import acl.yml --overwrite").unwrap();
    assert!(
        !cluster
            .admin("operators", "two", "acl list")
            .unwrap()
            .contains("Topic:old")
    );
    assert_refused(cluster.send("one"), "Pub on Topic:orders");
    cluster
        .admin("billing", "one", "consume orders --from first --no-follow")
        .unwrap();
}

#[test]
fn a_consumer_sees_the_progress_of_its_own_group_without_rights_on_the_cluster() {
    let cluster = Secured::start();
    for line in [
        "group create billing",
        "user create billing --password-file one",
        "acl set billing Topic:orders Group:bill* --allow Sub",
    ] {
        cluster.root(line).unwrap();
    }
    let own = |line| cluster.admin("billing", "one", line);
    own("group progress billing").unwrap();
    assert_refused(own("group progress billing2"), "does not exist");
    own("consume orders --from first --no-follow -g billing").unwrap();
    assert!(own("group progress billing").unwrap().contains("orders"));
}

#[test]
fn a_deletion_that_misses_a_group_says_so_and_reaches_it_when_it_returns() {
    let dir = tempfile::tempdir().unwrap();
    let key = write(dir.path(), "key", &"k".repeat(32));
    let start = |name: &str, args: &[&str]| {
        let data = format!("--data={}", dir.path().join(name).display());
        let ports = [
            "--ready-line",
            "--listen=127.0.0.1:0",
            "--http=127.0.0.1:0",
            &data,
        ];
        let mut running = Running::start(&[args, &ports].concat());
        let address = running.json()["address"].as_str().unwrap().to_owned();
        (running, address)
    };
    let (_running, name_server) = start("names", &["namesrv"]);
    let broker = |name: &str| {
        let config = format!(
            "brokerName={name}\nauthKeyFile={key}\nmappedFileSizeCommitLog=1048576\nmaxHashSlotNum=1000\nmaxIndexNum=4000\n\
            diskMaxUsedSpaceRatio=99\ndiskSpaceCleanForciblyRatio=99\ndiskSpaceWarningLevelRatio=99\n"
        );
        let config = write(dir.path(), &format!("{name}.conf"), &config);
        start(name, &["broker", "-c", &config, "-n", &name_server]).0
    };
    let admin = |args: &[&str]| {
        let output = run(&[&["admin", "--timeout=30", "-n", &name_server], args].concat());
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.success(), said)
    };
    let (_here, away) = (broker("here"), broker("away"));
    eventually("both groups are writable", || {
        admin(&["status"]).1.contains("2 of 2")
    });
    assert!(admin(&["user", "create", "billing", "--password-file", &key]).0);

    assert!(admin(&["quota", "set", "--user", "billing", "--topics", "1"]).0);

    away.kill();
    let (succeeded, said) = admin(&["user", "delete", "billing"]);
    assert!(
        !succeeded && said.contains("has not reached away"),
        "{said}"
    );
    let status = admin(&["status"]).1;
    assert!(status.contains("away: changes of users"), "{status}");

    let _back = broker("away");
    eventually("the group is back", || {
        admin(&["status"]).1.contains("2 of 2")
    });
    let (succeeded, users) = admin(&["user", "list"]);
    assert!(succeeded && !users.contains("billing"), "{users}");
    eventually("the warning is gone", || {
        !admin(&["status"]).1.contains("changes of users")
    });
    let quotas = admin(&["quota", "list"]).1;
    assert!(!quotas.contains("billing"), "{quotas}");
}

#[test]
fn a_deny_is_refused_on_lite_topics_and_holds_on_light_queues_that_begin_like_them() {
    let cluster = Secured::start();
    cluster.root("acl import acl.yml").unwrap();
    cluster.root("topic create devices").unwrap();
    let deny = |name| cluster.root(&format!("acl set billing Topic:{name} --deny Pub"));
    for name in ["%LMQ%$chat$a", "%LMQ%$chat$a*", "%LMQ%$chat$*"] {
        assert_refused(deny(name), "deny the parent topic instead");
    }
    let line = "send devices hello -p INNER_MULTI_DISPATCH=%LMQ%$SYS%load";
    let send = || cluster.admin("billing", "one", line);
    eventually("the topic has a route", || send().is_ok());
    deny("%LMQ%$SYS*").unwrap();
    assert_refused(send(), "Topic:%LMQ%$SYS%load");
    deny("%LMQ%$*").unwrap();
}
