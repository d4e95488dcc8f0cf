//! Configuration files and start lines as people write them for Java, given to every role.

use crate::cluster::FREE;
use crate::program::{Running, assert_reference_is_current, refusal, rocketmq, run, write};
use rmq_testing::blocking::eventually;
use std::fmt::Write as _;

/// The result of `--print-config`.
#[derive(Debug)]
struct Printed {
    accepted: bool,
    config: String,
    messages: String,
}

impl Printed {
    fn of(command: &mut std::process::Command) -> Self {
        let output = command.output().unwrap();
        Self {
            accepted: output.status.success(),
            config: String::from_utf8(output.stdout).unwrap(),
            messages: String::from_utf8(output.stderr).unwrap(),
        }
    }

    #[track_caller]
    fn has(&self, line: &str) -> &Self {
        let found = self.config.lines().any(|found| found == line);
        assert!(self.accepted && found, "{line} in {self:?}");
        self
    }

    #[track_caller]
    fn says(&self, text: &str) -> &Self {
        assert!(self.messages.contains(text), "{text} in {self:?}");
        self
    }

    #[track_caller]
    fn refuses(&self, text: &str) -> &Self {
        assert!(!self.accepted, "{self:?}");
        self.says(text)
    }
}

/// Runs a start line in a folder that has `file`, with `NAMESRV_ADDR` set.
fn print_line(line: &str, file: &str, bytes: &[u8]) -> Printed {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join(file), bytes).unwrap();
    let mut command = rocketmq(&line.split(' ').collect::<Vec<_>>());
    command.args(["--data", "data", "--print-config"]);
    command.env("NAMESRV_ADDR", "127.0.0.1:7").current_dir(&dir);
    Printed::of(&mut command)
}

fn print(role: &str, file: &str, bytes: impl AsRef<[u8]>) -> Printed {
    print_line(&format!("{role} -c {file}"), file, bytes.as_ref())
}

#[test]
fn every_role_reads_both_forms_as_windows_saves_them() {
    for (role, java, yaml, shown) in [
        (
            "broker",
            "flushDiskType = sync_flush \r\n#",
            "flush-disk-type: SYNC_FLUSH\r\n#",
            "flushDiskType=SYNC_FLUSH",
        ),
        (
            "namesrv",
            "orderMessageEnable\tTrue\r\n#",
            "order-message-enable: TRUE\r\n#",
            "orderMessageEnable=true",
        ),
        (
            "controller",
            "notifyBrokerRoleChanged=FALSE\r\n#",
            "notify-broker-role-changed: false\r\n#",
            "notifyBrokerRoleChanged=false",
        ),
        (
            "proxy",
            "{\r\n\t\"grpcServerPort\": 7\r\n}\r\n//",
            "grpc-server-port: 7\r\n#",
            "grpcServerPort: 7",
        ),
    ] {
        for (file, text) in [("a.conf", java), ("a.yaml", yaml)] {
            let marked = format!("\u{feff}{text}");
            let utf16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let gbk = [text.as_bytes(), b" \xc5\xe4\xd6\xc3"].concat();
            for bytes in [marked.into_bytes(), utf16, gbk] {
                assert_eq!(print(role, file, bytes).has(shown).messages, "");
            }
        }
    }
}

#[test]
fn every_role_warns_of_an_unknown_key_in_javas_format_and_refuses_it_in_yaml() {
    for role in ["broker", "namesrv", "controller", "proxy"] {
        let java = match role {
            "proxy" => "{\"colour\": 1,\n\"flavour\": 2}",
            _ => "colour=1\nflavour=2",
        };
        let printed = print(role, "a.conf", java);
        assert!(printed.accepted, "{printed:?}");
        printed
            .says("a.conf: line 1: ignoring unknown key \"colour\"")
            .says("a.conf: line 2: ignoring unknown key \"flavour\"");
        print(role, "a.yaml", "colour: 1\nflavour: 2")
            .refuses("a.yaml: line 1: unknown key \"colour\"")
            .says("a.yaml: line 2: unknown key \"flavour\"");
    }
}

#[test]
fn every_role_refuses_a_misspelt_key_that_guards_data_or_access() {
    for (role, text, meant) in [
        ("broker", "flushDiskTyp=SYNC_FLUSH", "flushDiskType"),
        ("broker", "aclEnabled=true", "aclEnable"),
        ("namesrv", "bindAdress=127.0.0.1", "bindAddress"),
        ("controller", "controllerStorPath=/a", "controllerStorePath"),
        (
            "proxy",
            "{\"tlsServerMod\": \"ENFORCING\"}",
            "tlsServerMode",
        ),
    ] {
        print(role, "a.conf", text).refuses(&format!("did you mean \"{meant}\""));
    }
}

#[test]
fn quotes_and_full_width_punctuation_are_read_as_they_were_meant() {
    let text =
        "storePathRootDir=\"/data\"\nnamesrvAddr=a:9876；b：9876\nautoCreateTopicEnable＝false";
    let dir = tempfile::tempdir().unwrap();
    let file = write(dir.path(), "a.conf", text);
    let printed = || {
        let mut command = rocketmq(&["broker", "-p", "-c", &file]);
        Printed::of(command.current_dir(&dir))
    };
    printed()
        .has("storePathRootDir=/data")
        .has("namesrvAddr=a:9876;b:9876")
        .has("autoCreateTopicEnable=false")
        .says("the quotes (\")")
        .says("； (U+FF1B)")
        .says("＝ (U+FF1D)");
    // A broker that has run with this file keeps its store.
    std::fs::create_dir_all(dir.path().join("\"/data\"")).unwrap();
    let kept = printed();
    assert!(
        kept.says("exists as it is written")
            .config
            .contains("\"/data\"")
    );
    print("broker", "a.conf", "namesrvAddr＝a:9876;b:9876").has("namesrvAddr=a:9876;b:9876");
    print("broker", "a.conf", "brokerName＝a").refuses("＝ (U+FF1D)");
    print("proxy", "a.json", "{\"namesrvAddr\": \"a:1，b:2\"}").says("using \"a:1;b:2\"");
}

#[test]
fn keys_of_older_and_newer_java_versions_are_known() {
    let old = "mapedFileSizeConsumeQueue=50000\nisInBrokerContainer=false\nstorePathCommitLog=";
    print("broker", "a.conf", old)
        .has("mappedFileSizeConsumeQueue=6000000")
        .says("line 1: the Java key mapedFileSizeConsumeQueue has no effect");
    let tuned = r#"{"grpcBossLoopNum": 2, "delayLevelTable": {"1": 1000}, "grpcServerPort": 7}"#;
    print("proxy", "a.json", tuned)
        .has("grpcServerPort: 7")
        .says("the Java key grpcBossLoopNum has no effect");
    let master = "brokerRole=ASYNC_MASTER\nbrokerId=2";
    print("broker", "a.conf", master)
        .has("brokerId=0")
        .says("line 2: brokerId=2: using 0");
}

#[test]
fn one_run_reports_every_problem_with_file_line_and_value() {
    let text = "listenPort=x\nbrokerName=a # b\naclEnable=true\ndeleteWhen=25\n";
    print("broker", "a.conf", text)
        .refuses("error: 4 problems")
        .says("\n  a.conf: line 1: listenPort=x: ")
        .says("\n  a.conf: line 2: brokerName=a # b: ")
        .says("\n  a.conf: line 3: aclEnable=true: ")
        .says("\n  a.conf: line 4: deleteWhen=25: ")
        .says("move the comment to its own line");
}

#[test]
fn unsupported_deployments_are_refused_with_the_way_forward() {
    for (role, text, way) in [
        ("broker", "brokerRole=SLAVE", "enableControllerMode=true"),
        ("broker", "enableDLegerCommitLog=true", "start a new group"),
        ("broker", "brokerConfigPaths=/a:/b", "for each broker"),
        ("namesrv", "enableControllerInNamesrv=true", "controller`"),
        (
            "controller",
            "controllerType=jRaft",
            "controllerDLegerPeers",
        ),
    ] {
        print(role, "a.conf", text)
            .refuses(&format!("error: a.conf: line 1: {text}: "))
            .says(way);
    }
    print("proxy", "a.json", r#"{"enableACL": true}"#).refuses("acl import");
}

#[test]
fn a_misspelt_key_next_to_a_password_does_not_reveal_it() {
    let json = r#"{"tlsKeyPaht": "/k", "tlsKeyPassword": "hunter2"}"#;
    let yaml = "tlsKeyPaht: /k\ntlsKeyPassword: hunter2\n";
    for (file, text) in [("a.json", json), ("a.yaml", yaml)] {
        let printed = print("proxy", file, text);
        printed.refuses("tlsKeyPaht").says("tlsKeyPassword");
        assert!(!printed.messages.contains("hunter2"), "{printed:?}");
    }
}

#[test]
fn javas_start_lines_work() {
    let broker = |line| print_line(line, "a.conf", b"namesrvAddr=file:1\ntraceOn=true");
    broker("broker").has("namesrvAddr=127.0.0.1:7");
    broker("broker --configFile a.conf").has("namesrvAddr=file:1");
    broker("broker -c a.conf --namesrvAddr flag:1").has("namesrvAddr=flag:1");
    broker("broker -c a.conf traceOn=false").has("traceOn=false");
    broker("broker traceOn=maybe").refuses("arguments: traceOn=maybe");
    broker("broker --enable-proxy -bc a.conf").has("namesrvAddr=file:1");
    broker("namesrv -n 127.0.0.1:9876 listenPort=7").has("listenPort=7");
    let proxy = |line| print_line(line, "a.json", br#"{"grpcServerPort": 7}"#);
    proxy("proxy --proxyConfigPath=a.json -pm cluster")
        .has("grpcServerPort: 7")
        .has("namesrvAddr: \"127.0.0.1:7\"");
    proxy("proxy -bc a.conf").refuses("--enable-proxy");
}

#[test]
fn a_proxy_started_with_pc_serves_and_a_broker_registers_at_namesrv_addr() {
    let dir = tempfile::tempdir().unwrap();
    let start = |role: &str, more: &[&str], name_servers: &str| {
        let mut command = rocketmq(&[role, "--listen", FREE, "--http", FREE, "--ready-line"]);
        command.args(more).arg("--data").arg(dir.path().join(role));
        Running::start_by(command.env("NAMESRV_ADDR", name_servers))
    };
    let mut name_server = start("namesrv", &[], "");
    let address = name_server.json()["address"].as_str().unwrap().to_owned();
    let file = write(dir.path(), "a.json", r#"{"remotingListenPort": 0}"#);
    let mut proxy = start("proxy", &["-pc", &file], &address);
    assert_eq!(proxy.json()["role"], "proxy");

    let mut alone = start("broker", &[], "");
    alone.json();
    alone.said("no NameServer is configured");
    assert!(alone.terminate().success());
    let mut broker = start("broker", &["brokerName=from-variable"], &address);
    broker.json();
    eventually("the broker is registered", || {
        let status = run(&["admin", "-n", &address, "status"]);
        String::from_utf8_lossy(&status.stdout).contains("from-variable")
    });
}

#[test]
fn a_dledger_store_is_refused_before_anything_is_written() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("dledger-n0")).unwrap();
    let data = dir.path().to_str().unwrap();
    let text = refusal(&["broker", "--data", data, "--listen", FREE, "--http", FREE]);
    assert!(text.contains("dledger-n0 is a DLedger log"), "{text}");
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 1);
}

const REFERENCE_HEAD: &str = "\
<!-- Generated from the key tables: cargo xtask generate -->
# Configuration keys

Every key of the [broker](#broker), [NameServer](#nameserver), [controller](#controller) and [proxy](#proxy).
[Configuration](configuration.md) explains the file formats and how keys are checked.

A *live* key can be changed while the server runs. A *guarded* key protects data or access, so a misspelling of it is
refused instead of ignored. The controller's live keys are replicated: its file only sets those that were never set.
";

#[test]
fn the_key_reference_is_what_the_tables_say() {
    let mut text = REFERENCE_HEAD.to_owned();
    for (role, keys) in [
        ("Broker", rmq_broker::config::reference()),
        ("NameServer", rmq_namesrv::NamesrvOptions::reference()),
        ("Controller", rmq_controller::ControllerOptions::reference()),
        ("Proxy", rmq_proxy::Options::reference()),
    ] {
        write!(text, "\n## {role}\n\n{keys}").unwrap();
    }
    assert_reference_is_current("config-keys.md", &text);
}
