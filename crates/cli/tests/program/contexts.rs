//! Contexts and completion, against a cluster that wants a password and one that must not get it.

use crate::cluster::{Cluster, FREE, assert_success, lines};
use crate::program::{outcome, refusal_of, rocketmq};
use rmq_testing::blocking::eventually;
use std::io::Read as _;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Command, Output};
use tempfile::TempDir;

const SECURED: &str = "\
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata: {name: secured}
spec:
  version: 0.5.0
  nameServer: {replicas: 1}
  brokers: {groups: 1, replicasPerGroup: 0}
  security: {accessControl: Enforced}
---
apiVersion: rocketmq.rs/v1alpha1
kind: User
metadata: {name: keeper}
spec: {cluster: secured, type: Super}
";

struct Home(TempDir);

impl Home {
    fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    fn file(&self) -> PathBuf {
        self.0.path().join("config/rocketmq/contexts.yaml")
    }

    fn command(&self, line: &str) -> Command {
        let mut command = rocketmq(&line.split(' ').collect::<Vec<_>>());
        command.env("HOME", self.0.path()).current_dir(&self.0);
        command.env("XDG_CONFIG_HOME", self.0.path().join("config"));
        command
    }

    #[track_caller]
    fn run(&self, line: &str) -> Output {
        let output = outcome(&mut self.command(line));
        assert_success(&output);
        output
    }

    /// What the script of bash would offer for the last word.
    #[track_caller]
    fn offers(&self, line: &str) -> Vec<String> {
        let index = line.split(' ').count();
        let output = outcome(
            self.command(&format!("-- rocketmq {line}"))
                .env("ROCKETMQ_COMPLETE", "bash")
                .env("_CLAP_COMPLETE_INDEX", index.to_string()),
        );
        assert!(
            output.status.success() && output.stderr.is_empty(),
            "{output:?}"
        );
        let text = String::from_utf8(output.stdout).unwrap();
        text.lines().map(str::to_owned).collect()
    }
}

/// What a command sends first to the address that it is given; nothing if it does not connect.
fn sent_by(command: impl FnOnce(&str) -> Command) -> String {
    let listener = TcpListener::bind(FREE).unwrap();
    outcome(&mut command(&listener.local_addr().unwrap().to_string()));
    listener.set_nonblocking(true).unwrap();
    let mut bytes = Vec::new();
    while let Ok((mut stream, _)) = listener.accept() {
        let _ = stream.read_to_end(&mut bytes);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn bench_uses_the_current_context(home: &Home, broker: &str) {
    let bench = "bench send -c 1 --warmup 0s -d 20ms";
    home.run(&format!("{bench} {broker}"));
    let without = outcome(&mut home.command(&format!("{bench} {broker} --context=")));
    assert!(!without.status.success(), "{without:?}");
}

#[test]
fn a_context_reaches_its_cluster_and_its_credentials_reach_no_other() {
    let cluster = Cluster::of(SECURED);
    let home = Home::new();
    let password_file = cluster.dir.path().join("data/security/users/keeper");
    let password = std::fs::read_to_string(&password_file).unwrap();
    let address = &cluster.name_server;
    home.run(&format!(
        "context set prod -n {address} --access-key keeper --secret-key-file {}",
        password_file.display()
    ));
    assert!(
        !std::fs::read_to_string(home.file())
            .unwrap()
            .contains(password.trim())
    );
    home.run("admin --context prod --timeout 30 topic create orders");
    home.run("context use prod");
    let brokers = lines(&home.run("admin --timeout 30 -ojson group create billing"));
    let broker = brokers[0]["servers"][0]["address"].as_str().unwrap();
    home.run(&format!("admin --timeout 30 group list --broker {broker}"));

    bench_uses_the_current_context(&home, broker);

    // Flags win, and another user does not get the context's password.
    let other = refusal_of(&mut home.command("admin group list --access-key guest"));
    assert!(other.contains("needs a password"), "{other}");
    let mut wrong = home.command("admin --timeout 30 group list");
    assert!(
        !outcome(wrong.env("ROCKETMQ_SECRET_KEY", "wrong"))
            .status
            .success()
    );

    let list = |flags: String| home.command(&format!("admin --timeout 1 group list {flags}"));
    let by_variable = |other: &str| {
        let mut command = list("-a".to_owned());
        command.env("NAMESRV_ADDR", other);
        command
    };
    for sent in [
        sent_by(|other| list(format!("-n {other}"))),
        sent_by(|other| list(format!("-n {other} --context prod"))),
        sent_by(by_variable),
    ] {
        assert!(!sent.is_empty() && !sent.contains("keeper"), "{sent}");
    }
    for flags in [
        "admin group list --broker",
        "admin controller --controllers",
        "migrate copy-kv --to",
        "bench send --context prod",
    ] {
        assert_eq!(
            sent_by(|other| home.command(&format!("{flags} {other}"))),
            "",
            "{flags}"
        );
    }
    let listed = sent_by(|own| {
        home.run(&format!("context set prod --servers {own}"));
        home.command(&format!("admin --timeout 1 controller --controllers {own}"))
    });
    assert!(listed.contains("keeper"), "{listed}");

    let elsewhere = TcpListener::bind(FREE).unwrap();
    let other = elsewhere.local_addr().unwrap().to_string();
    let unclear = refusal_of(by_variable(&other).args(["--context", "prod"]));
    assert!(unclear.contains("unset the variable"), "{unclear}");
    home.run("context set prod --secret-key-env PROD_PASSWORD");
    let mut by_name = home.command("admin --timeout 30 group list");
    assert_success(&outcome(by_name.env("PROD_PASSWORD", password.trim())));
}

#[test]
fn contexts_are_listed_changed_and_deleted_and_a_typo_is_named() {
    let home = Home::new();
    assert!(refusal_of(&mut home.command("context set dev")).contains("--namesrv"));
    home.run("context set staging -n “a:1；b:2” --tls");
    home.run("context set staging --tls=false");
    let typo = refusal_of(&mut home.command("context use stagin"));
    assert!(typo.ends_with("did you mean staging?"), "{typo}");
    home.run("context use staging");
    let listed = || lines(&home.run("context list -ojson")).remove(0);
    assert_eq!(listed()["current"], "staging");
    assert_eq!(
        listed()["contexts"],
        serde_json::json!({"staging": {"namesrv": "a:1;b:2"}})
    );
    assert_eq!(home.offers("context use s"), ["staging"]);
    home.run("context delete staging");
    assert!(listed()["current"].is_null());
}

#[test]
fn completion_offers_the_names_of_a_cluster_and_nothing_while_it_is_silent() {
    let cluster = Cluster::start();
    let home = Home::new();
    cluster.admin("topic create orders");
    cluster.admin("group create billing");
    home.run(&format!("context set dev -n {}", cluster.name_server));
    // As bash splits it.
    let address = cluster.name_server.replace(':', " : ");
    for (line, name) in [
        ("admin --context dev consume or".to_owned(), "orders"),
        (format!("admin -n {address} group progress b"), "billing"),
        (
            "admin --context = dev switchover --broker-group b".to_owned(),
            "broker-0",
        ),
        ("admin switcho".to_owned(), "switchover"),
        (
            "admin config get fileReservedT".to_owned(),
            "fileReservedTime",
        ),
    ] {
        eventually(&line, || home.offers(&line) == [name]);
    }
    let silent = TcpListener::bind(FREE).unwrap();
    let line = format!(
        "admin --timeout 600 -n {} consume or",
        silent.local_addr().unwrap()
    );
    assert_eq!(home.offers(&line), [""; 0]);

    // A command that names its cluster does not read the file.
    std::fs::write(home.file(), "contexts: [").unwrap();
    home.run(&format!(
        "admin --timeout 30 -n {} topic list",
        cluster.name_server
    ));
}

#[test]
fn a_team_is_offered_and_suggested_only_its_own_topics_and_groups() {
    let cluster = Cluster::of(SECURED);
    let home = Home::new();
    let keeper = cluster.dir.path().join("data/security/users/keeper");
    std::fs::write(home.0.path().join("ann"), "password-of-ann").unwrap();
    for (user, file) in [("keeper", keeper.to_str().unwrap()), ("ann", "ann")] {
        home.run(&format!(
            "context set {user} -n {} --access-key {user} --secret-key-file {file}",
            cluster.name_server
        ));
    }
    for line in [
        "topic create shop-own",
        "topic create shop-secret",
        "group create shop-own",
        "group create shop-secret",
        "user create ann --password-file ann",
        "acl set ann Topic:shop-own Group:shop-own --allow Sub",
    ] {
        home.run(&format!("admin --timeout 30 --context keeper {line}"));
    }
    for verb in ["tail", "group describe"] {
        let line = format!("admin --context ann {verb} shop-");
        eventually(&line, || home.offers(&line) == ["shop-own"]);
    }
    let said = refusal_of(&mut home.command("admin --context ann topic describe shop-secre"));
    assert!(!said.contains("shop-secret"), "{said}");
}

#[test]
fn the_list_warns_of_a_current_context_that_does_not_exist() {
    let home = Home::new();
    home.run("context set dev -n 127.0.0.1:1");
    let text = std::fs::read_to_string(home.file()).unwrap();
    std::fs::write(home.file(), format!("current: DEV\n{text}")).unwrap();
    let said = String::from_utf8(home.run("context list").stderr).unwrap();
    assert!(said.contains("did you mean dev?"), "{said}");
}
