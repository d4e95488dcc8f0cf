//! Every request code against every kind of caller.

use std::collections::BTreeSet;

use rmq_net::{
    Client, ClientOptions, ClientSecurity, Credentials,
    tls::{PeerMode, TestCluster},
};
use rmq_protocol::remoting::{Command, request_code as code, response_code};
use rmq_testing::eventually;
use tempfile::TempDir;

use crate::rig::Rig;

const OPEN: &[i32] = &[
    101, 105, 106, 206, 219, 224, 304, 311, 312, 313, 901, 10_930,
];
const ADMINISTRATIVE: &[i32] = &[100, 102, 205, 216, 318, 319, 327, 11_040];
const SERVER_ONLY: &[i32] = &[103, 104, 217, 322, 904];
const ON: &str = "authenticationEnabled=true";

struct Secured {
    rig: Rig,
    certificates: TestCluster,
    folder: TempDir,
}

impl Secured {
    fn start(stage: PeerMode, more: &str) -> Self {
        let folder = TempDir::new().unwrap();
        let certificates = TestCluster::create(folder.path()).unwrap();
        let file = folder.path().join("administrators.json");
        std::fs::write(&file, r#"[{"accessKey":"root","secretKey":"first"}]"#).unwrap();
        let keys = certificates.keys(stage).into_iter();
        let mut lines: Vec<_> = keys.map(|(key, value)| format!("{key}={value}")).collect();
        lines.push(format!("adminCredentialsFile={}\n{more}", file.display()));
        Self {
            rig: Rig::with(&lines.join("\n")),
            certificates,
            folder,
        }
    }

    async fn assert_denied(&self, security: ClientSecurity, classes: &[&[i32]]) {
        let client = Client::new(ClientOptions {
            security,
            ..ClientOptions::default()
        });
        let mut denied = Vec::new();
        for code in [OPEN, ADMINISTRATIVE, SERVER_ONLY].concat() {
            let response = self.rig.call_over(&client, Command::request(code)).await;
            if response.code == response_code::NO_PERMISSION {
                denied.push(code);
            }
        }
        assert_eq!(denied, classes.concat());
    }
}

fn user(name: &str, password: &str) -> ClientSecurity {
    ClientSecurity {
        tls: None,
        credentials: Some(Credentials::new(name, password)),
    }
}

fn as_root(mut command: Command, password: &str) -> Command {
    Credentials::new("root", password).sign(&mut command);
    command
}

#[test]
fn the_matrix_covers_every_code_that_is_served() {
    let served = Rig::start().server.metrics().requests;
    let served: BTreeSet<_> = served.iter().map(|(code, _)| *code).collect();
    assert_eq!(
        served,
        [OPEN, ADMINISTRATIVE, SERVER_ONLY]
            .concat()
            .into_iter()
            .collect()
    );
}

#[tokio::test]
async fn with_authentication_each_caller_reaches_only_its_classes() {
    let inner =
        r#"innerClientAuthenticationCredentials={"accessKey":"inner","secretKey":"shared"}"#;
    let server = Secured::start(PeerMode::Dial, &format!("{ON}\n{inner}"));
    for stranger in [
        ClientSecurity::default(),
        server.certificates.client(),
        user("root", "first "),
        user("nobody", "first"),
        user("inner", "first"),
    ] {
        server
            .assert_denied(stranger, &[ADMINISTRATIVE, SERVER_ONLY])
            .await;
    }
    server
        .assert_denied(user("root", "first"), &[SERVER_ONLY])
        .await;
    server.assert_denied(user("inner", "shared"), &[]).await;
    server.assert_denied(server.certificates.peer(), &[]).await;
    let unknown = server
        .rig
        .call(as_root(Command::request(54), "first"))
        .await;
    assert_eq!(unknown.code, response_code::REQUEST_CODE_NOT_SUPPORTED);
    let config = as_root(Command::request(code::GET_NAMESRV_CONFIG), "first");
    let config = server.rig.done(config).await;
    assert!(!String::from_utf8_lossy(&config.body).contains("shared"));
}

#[tokio::test]
async fn required_peers_leave_administration_open_and_audit_only_does_not_weaken_them() {
    for more in [String::new(), format!("{ON}\nauthAuditOnly=true")] {
        let server = Secured::start(PeerMode::Require, &more);
        server
            .assert_denied(ClientSecurity::default(), &[SERVER_ONLY])
            .await;
        server.assert_denied(server.certificates.peer(), &[]).await;
    }
}

#[tokio::test]
async fn audit_only_serves_and_counts_what_would_be_denied() {
    let server = Secured::start(PeerMode::Dial, &format!("{ON}\nauthAuditOnly=true"));
    server.assert_denied(ClientSecurity::default(), &[]).await;
    let denials = server.rig.server.admission().audit().denials();
    let counted: u64 = denials.map(|(_, count)| count).sum();
    assert_eq!(counted as usize, ADMINISTRATIVE.len() + SERVER_ONLY.len());
}

#[tokio::test]
async fn a_signature_admits_one_unchanged_request_and_cannot_turn_authentication_off() {
    let server = Secured::start(PeerMode::Require, ON);
    let entry = |code| {
        Command::request(code)
            .with_ext("namespace", "n")
            .with_ext("key", "k")
    };
    let put = entry(code::PUT_KV_CONFIG).with_ext("value", "kept");
    server.rig.done(as_root(put, "first")).await;
    let off =
        Command::request(code::UPDATE_NAMESRV_CONFIG).with_body("authenticationEnabled=false");
    assert_ne!(server.rig.call(as_root(off, "first")).await.code, 0);
    let extended = as_root(entry(code::PUT_KV_CONFIG), "first").with_ext("value", "changed");
    for request in [extended, entry(code::DELETE_KV_CONFIG)] {
        assert_eq!(
            server.rig.call(request).await.code,
            response_code::NO_PERMISSION
        );
    }
    let stored = server.rig.done(entry(code::GET_KV_CONFIG)).await;
    assert_eq!(stored.ext.get("value"), Some("kept"));
}

#[tokio::test]
async fn a_changed_file_replaces_the_passwords_without_a_restart() {
    let server = Secured::start(PeerMode::Require, ON);
    let both =
        r#"[{"accessKey":"root","secretKey":"second"},{"accessKey":"root","secretKey":"third"}]"#;
    std::fs::write(server.folder.path().join("administrators.json"), both).unwrap();
    let read = |password| as_root(Command::request(code::GET_NAMESRV_CONFIG), password);
    let revoked = async || server.rig.call(read("first")).await.code != 0;
    eventually("the first key is refused", revoked).await;
    server.rig.done(read("second")).await;
    server.rig.done(read("third")).await;
}
