//! All four roles and the tools as processes, with TLS enforced on every port.

use std::fmt::Write as _;

use rmq_net::tls::{PeerMode, TestCluster};
use rmq_testing::blocking::eventually;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::program::{Running, get, refusal, rocketmq, run, write};

/// Each connection sends one request however short the time is.
const SHORT: &str = "-c 2 --warmup 0s -d 20ms";
/// On a busy host an append may take long.
const PATIENT: &str = "osPageCacheBusyTimeOutMills: 60000\nwaitTimeMillsInSendQueue: 60000\n\
                       waitTimeMillsInAdminBrokerQueue: 60000\n";

struct Site {
    keys: String,
    /// The flag with which tools trust the CA.
    trust: String,
    folder: TempDir,
}

struct Server {
    process: Running,
    address: String,
    http: String,
}

impl Site {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut keys = "tls.server.mode: enforcing\nmetricsTlsRequired: true\n".to_owned();
        for (key, value) in TestCluster::create(folder.path())
            .unwrap()
            .keys(PeerMode::Require)
        {
            writeln!(keys, "{key}: {value}").unwrap();
        }
        let trust = format!("--tls-ca={}/ca.crt", folder.path().display());
        Self {
            keys,
            trust,
            folder,
        }
    }

    fn command(&self, name: &str, role: &str, keys: &str) -> String {
        let config = write(
            self.folder.path(),
            &format!("{name}.yaml"),
            &format!("{}{keys}", self.keys),
        );
        format!(
            "{role} --listen 127.0.0.1:0 --http 127.0.0.1:0 --ready-line -c {config} --data {config}.d"
        )
    }

    fn start(&self, name: &str, role: &str, keys: &str) -> Server {
        let mut process = Running::start(&words(&self.command(name, role, keys)));
        let ready = process.json();
        let field = |name: &str| ready[name].as_str().unwrap().to_owned();
        Server {
            process,
            address: field("address"),
            http: field("health"),
        }
    }

    /// Repeats a tool until routes and roles are in place, and returns its output.
    #[track_caller]
    fn tool(&self, line: &str) -> String {
        let line = format!("{line} {}", self.trust);
        let mut stdout = Vec::new();
        eventually(&line, || {
            let output = run(&words(&line));
            eprint!("{}", String::from_utf8_lossy(&output.stderr));
            stdout = output.stdout;
            output.status.success()
        });
        String::from_utf8(stdout).unwrap()
    }

    #[track_caller]
    fn bench(&self, line: &str) {
        let reports: Value =
            serde_json::from_str(&self.tool(&format!("bench {line} -o json"))).unwrap();
        assert_eq!(reports[0]["errors"], json!({}), "{reports}");
        assert!(
            reports[0]["acknowledged"].as_u64().unwrap() > 0,
            "{reports}"
        );
    }
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn a_cluster_that_enforces_tls_registers_replicates_forwards_and_serves_the_tools() {
    let site = Site::new();
    let namesrv = site.start("namesrv", "namesrv", "");
    let controller = site.start("controller", "controller", "");
    let names = &namesrv.address;
    let member = format!(
        "broker -n {names} --controllers {} --advertise=127.0.0.1",
        controller.address
    );
    let master = site.start("master", &member, PATIENT);
    site.tool(&format!("admin -n {names} topic create orders -q 1"));
    let mut replica = site.start("replica", &member, PATIENT);
    replica.process.said("connected to the master");
    let port = rmq_net::ReservedPort::take(([127, 0, 0, 1], 0).into()).unwrap();
    let remoting = format!("remotingListenPort: {}\n", port.addr().port());
    let proxy = site.start("proxy", &format!("proxy -n {names}"), &remoting);

    site.tool(&format!("admin -n {} send orders hello", port.addr()));
    let read = site.tool(&format!(
        "admin -n {names} consume orders --from first --max 1"
    ));
    assert!(read.contains("hello"), "{read}");
    site.bench(&format!(
        "send {SHORT} --no-create --topic orders -q 1 {}",
        replica.address
    ));
    site.bench(&format!(
        "grpc {SHORT} --broker {} {}",
        master.address, proxy.address
    ));

    for server in [&namesrv, &controller, &master, &proxy] {
        assert_eq!(get(&server.http, "/livez").unwrap().0, 200);
        assert_eq!(get(&server.http, "/metrics").unwrap().0, 403);
        site.tool(&format!("health https://{}/metrics", server.http));
        let error = refusal(&["admin", "-n", &server.address, "topic", "list"]);
        assert!(error.contains("closed"), "{error}");
    }
    let error = refusal(&["admin", "-n", names, "topic", "list", "--tls"]);
    assert!(error.contains("trust the CA"), "{error}");
    let mut from_environment = rocketmq(&["admin", "-n", names, "topic", "list"]);
    from_environment.env("ROCKETMQ_TLS_CA", site.folder.path().join("ca.crt"));
    assert!(from_environment.output().unwrap().status.success());
    // An orderly stop would wait for clients to move.
    replica.process.kill();
    master.process.kill();
}

#[test]
fn the_load_generator_signs_every_kind_of_request() {
    let site = Site::new();
    let user = r#"{"username":"root","password":"two words"}"#;
    let keys = format!("{PATIENT}authenticationEnabled: true\ninitAuthenticationUser: '{user}'\n");
    let broker = site.start("broker", "broker", &keys);
    let file = write(site.folder.path(), "secret", "\u{feff}two words\r\n");
    let target = format!(
        "{} --access-key root --secret-key-file {file}",
        broker.address
    );
    site.bench(&format!("send {SHORT} -w 4 --verify {target}"));
    site.bench(&format!("send {SHORT} --batch 4 {target}"));
    site.bench(&format!("send {SHORT} --transactional {target}"));
    site.bench(&format!("latency -n 3 --gap 1ms {target}"));

    write(site.folder.path(), "secret", "wrong");
    let error = refusal(&words(&format!("bench send {target} {}", site.trust)));
    assert!(error.contains("code 16"), "{error}");
}

#[test]
fn leftover_java_keys_stop_no_role_while_security_is_off() {
    let mut site = Site::new();
    for keys in [
        "tls.server.certPath: absent\ntls.server.keyPath: absent\n",
        "tls.server.certPath: absent\ntls.server.need.client.auth: optional\ntls.client.keyPath: absent\n\
         tls.test.mode.enable: maybe\ninnerClientAuthenticationCredentials: '{}'\n",
    ] {
        keys.clone_into(&mut site.keys);
        let namesrv = site.start("names", "namesrv", "");
        let proxy = format!("proxy -n {}", namesrv.address);
        for role in ["namesrv", "controller", "broker", &proxy] {
            let mut server = site.start(words(role)[0], role, "");
            server.process.said("serving plaintext only");
            server.process.kill();
        }
    }
}

#[test]
fn mistakes_in_details_are_refused_only_once_security_is_on() {
    let folder = tempfile::tempdir().unwrap();
    for (key, value) in [
        ("tls.server.certpath", "a"),
        ("tls.client.authServer", "true # verify"),
        ("initAuthenticationUser", "{password:hidden}"),
        ("innerClientAuthenticationCredentials", "{secretKey:hidden}"),
        ("migrateAuthFromV1Enabled", "true"),
    ] {
        for is_on in [false, true] {
            let text = format!("{key}={value}\ntls.enabled=false\nauthenticationEnabled={is_on}\n");
            let file = write(folder.path(), "broker.conf", &text);
            let output = run(&["broker", "-c", &file, "-p"]);
            let said = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.success(), !is_on, "{text}{said}");
            assert!(
                said.contains(key) && !said.contains("{password") && !said.contains("{secret"),
                "{said}"
            );
        }
    }
}

#[test]
fn contradictory_keys_and_unusable_files_stop_every_role_with_the_cause() {
    let mut site = Site::new();
    let namesrv = site.start("running", "namesrv", "");
    let complete = std::mem::take(&mut site.keys);
    write(
        site.folder.path(),
        "tls.crt",
        "-----BEGIN CERTIFICATE-----\nMIIB",
    );
    let proxy = format!("proxy -n {}", namesrv.address);
    for role in ["namesrv", "controller", "broker", &proxy] {
        for (keys, cause) in [
            (
                "tls.server.mode: enforcing\n",
                "line 1: tls.server.mode=enforcing needs a certificate",
            ),
            (
                "metricsTlsRequired: true\ntls.server.certPath: tls.crt\n",
                "tls.server.keyPath",
            ),
            (
                "tls.server.mode: enforcing\ntls.server.certPath: absent\ntls.server.keyPath: absent\n",
                "cannot use absent",
            ),
            (
                "tls.enable: true\ntls.client.authServer: maybe\n",
                "tls.client.authServer=maybe",
            ),
            (&complete, "tls.crt for TLS: it contains an incomplete"),
        ] {
            let error = refusal(&words(&site.command("refused", role, keys)));
            assert!(error.contains(cause), "{role}: {error}");
        }
    }
    for (flags, cause) in [
        ("--tls-cert a", "--tls-key"),
        ("--tls-insecure --tls-ca a", "verifies nothing"),
        ("--tls-ca missing.crt", "missing.crt"),
        ("--access-key alice", "needs a password"),
    ] {
        let error = refusal(&words(&format!(
            "admin -n {} topic list {flags}",
            namesrv.address
        )));
        assert!(error.contains(cause), "{error}");
    }
}
