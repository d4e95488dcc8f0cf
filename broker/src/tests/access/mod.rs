//! Authentication and authorization, and what their tests share.

pub(super) mod bounds;
mod clients;
mod light;
mod matrix;
mod modes;
mod names;
mod pages;
mod quotas;
mod teams;
mod users;

use std::ops::Deref;

use rmq_auth::Credentials;
use rmq_net::{
    Client, ClientSecurity,
    tls::{PeerMode, TestCluster},
};
use rmq_protocol::{
    body::{AclInfo, PolicyEntryInfo, PolicyInfo, UserInfo},
    remoting::{Command, request_code as code},
};
use tempfile::TempDir;

use super::{TestBroker, fixture::PATIENCE, ok, pull_header, send_header};

pub(super) const PASSWORD: &str = "correct-horse";
const KEY: &str = "the first key, which is long enough";
pub(super) const INNER: &str =
    r#"innerClientAuthenticationCredentials={"accessKey":"inner","secretKey":"correct-horse"}"#;

/// The files of a secured broker.
pub(super) struct Secrets {
    folder: TempDir,
    pub(super) certificates: TestCluster,
}

impl Secrets {
    pub(super) fn new() -> Self {
        let folder = TempDir::new().unwrap();
        let root = format!(r#"{{"username":"root","password":"{PASSWORD}"}}"#);
        std::fs::write(folder.path().join("root"), root).unwrap();
        let secrets = Self {
            certificates: TestCluster::create(folder.path()).unwrap(),
            folder,
        };
        secrets.write_keys(KEY);
        secrets
    }

    pub(super) fn write_keys(&self, text: &str) {
        let next = self.folder.path().join("next");
        std::fs::write(&next, text).unwrap();
        std::fs::rename(next, self.folder.path().join("keys")).unwrap();
    }

    pub(super) fn settings(&self, peers: PeerMode) -> String {
        let folder = self.folder.path().display();
        let tls: Vec<_> = self
            .certificates
            .keys(peers)
            .iter()
            .map(|(key, value)| format!("{key}={value}"))
            .collect();
        format!(
            "authenticationEnabled=true\nauthorizationEnabled=true\nauthKeyFile={folder}/keys\n\
             initAuthenticationUserFile={folder}/root\nflushConsumerOffsetInterval=200\n{}\n",
            tls.join("\n")
        )
    }
}

/// A broker with the topics `T` and `Secret` and the group `G`. Its own client is the Super user `root`.
struct Secured {
    broker: TestBroker,
    secrets: Secrets,
}

impl Deref for Secured {
    type Target = TestBroker;

    fn deref(&self) -> &TestBroker {
        &self.broker
    }
}

impl Secured {
    async fn start(lines: &str) -> Self {
        let secrets = Secrets::new();
        let mut broker = TestBroker::start_with(&(secrets.settings(PeerMode::Dial) + lines)).await;
        broker.use_client(login("root", PASSWORD));
        broker.topic("T", 1).await;
        broker.topic("Secret", 1).await;
        broker.group("G").await;
        Self { broker, secrets }
    }

    fn peer(&self) -> Client {
        Client::secured(self.secrets.certificates.peer())
    }
}

impl TestBroker {
    pub(super) async fn call_as(&self, client: &Client, command: Command) -> Command {
        client
            .call(self.address(), command, PATIENCE)
            .await
            .unwrap()
    }

    /// Gives a user, which is created if need be, exactly these grants, such as `Topic:T=Pub`.
    pub(super) async fn user(&self, name: &str, grants: &[&str]) -> Client {
        ok(self
            .call(user_request(
                code::AUTH_CREATE_USER,
                name,
                &with_password(PASSWORD),
            ))
            .await);
        ok(self
            .call(acl_request(name, grants).with_ext("replace", "true"))
            .await);
        login(name, PASSWORD)
    }

    /// The first series whose line contains `part`.
    fn series(&self, part: &str) -> u64 {
        let page = self.metrics();
        let line = page
            .lines()
            .find(|line| !line.starts_with('#') && line.contains(part))
            .unwrap();
        line.rsplit(' ').next().unwrap().parse().unwrap()
    }
}

pub(super) fn anonymous() -> Client {
    Client::secured(ClientSecurity::default())
}

pub(super) fn login(name: &str, password: &str) -> Client {
    Client::secured(ClientSecurity {
        tls: None,
        credentials: Some(Credentials::new(name, password)),
    })
}

fn with_password(password: &str) -> UserInfo {
    UserInfo {
        password: Some(password.to_owned()),
        ..UserInfo::default()
    }
}

pub(super) fn user_request(code: i32, name: &str, info: &UserInfo) -> Command {
    Command::request(code)
        .with_ext("username", name)
        .with_body(info.to_json())
}

/// A grant is `RESOURCE=ACTION`, optionally followed by `=SOURCE`.
fn acl_request(name: &str, grants: &[&str]) -> Command {
    let entry = |grant: &&str| {
        let mut parts = grant.split('=').map(str::to_owned);
        PolicyEntryInfo {
            resource: parts.next().unwrap(),
            actions: vec![parts.next().unwrap()],
            source_ips: parts.collect(),
            decision: "Allow".to_owned(),
        }
    };
    let policies = vec![PolicyInfo {
        entries: grants.iter().map(entry).collect(),
        policy_type: None,
    }];
    let acl = AclInfo {
        policies,
        subject: format!("User:{name}"),
    };
    Command::request(code::AUTH_CREATE_ACL)
        .with_body(acl.to_json())
        .with_ext("subject", acl.subject)
}

pub(super) fn send(topic: &str) -> Command {
    Command::request(code::SEND_MESSAGE_V2)
        .with_header(&send_header((topic, 0)))
        .with_body("body")
}

fn pull(group: &str, topic: &str) -> Command {
    Command::request(code::PULL_MESSAGE).with_header(&pull_header(group, (topic, 0), 0))
}
