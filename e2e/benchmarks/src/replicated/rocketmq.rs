//! Three NameServers, three controllers, a group of three, and a proxy for gRPC clients: all ours, or all Java's.
//!
//! **Invariant:** the load starts only when every member is in sync, and a secured master has refused a client without TLS
//! and one with a wrong password.

use super::load::java_client;
use super::plan::{Clients, Flush, Plan};
use super::servers::{Kind, MEMBERS, Servers, addresses};
use crate::options::{Options, System};
use anyhow::Context as _;
use rmq_admin::{AdminClient, AdminOptions, Controllers};
use rmq_e2e::access::{APPLICATION, Login, ROOT, broker_keys};
use rmq_e2e::cluster::program;
use rmq_e2e::java::{JavaTools, broker_conf, lines};
use rmq_e2e::ports;
use rmq_e2e::process::output;
use rmq_e2e::suite::durability::build_preload;
use rmq_net::ClientSecurity;
use rmq_net::tls::PeerMode;
use rmq_protocol::body::ReplicasInfo;
use rmq_types::BrokerName;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use tokio::runtime::{Builder, Runtime};

const GROUP: &str = "compared";

type Keys = Vec<(&'static str, String)>;

/// The group as its controllers see it.
pub(super) struct Group {
    controllers: Controllers,
    runtime: Runtime,
}

impl Group {
    fn decided(&self) -> anyhow::Result<ReplicasInfo> {
        let names = [BrokerName::parse(GROUP)?];
        let mut groups = self.runtime.block_on(self.controllers.groups(&names))?;
        groups
            .remove(GROUP)
            .context("the controllers do not know the group")
    }

    /// It grows with every election of a master.
    pub(super) fn epoch(&self) -> anyhow::Result<i32> {
        let decided =
            rmq_e2e::poll::until_done(super::servers::START, "the epoch", || self.decided());
        Ok(decided?.master_epoch)
    }
}

/// Returns the command of the load's client, and the group.
pub(super) fn start(
    servers: &mut Servers,
    plan: &Plan,
    system: System,
    options: &Options,
) -> anyhow::Result<(Command, Group)> {
    let layout = Layout {
        binary: match system {
            System::Baseline => rmq_e2e::suite::quota_baseline_binary()?,
            System::Release => rmq_e2e::suite::health_baseline_binary()?,
            _ => program()?,
        },
        more: more_lines(plan, system, options),
        flush: plan.flush,
        java: (system == System::Java)
            .then(JavaTools::prepare_with_proxy)
            .transpose()?,
        name_servers: addresses()?,
        controllers: addresses()?,
    };
    std::fs::write(servers.file("admins.json"), format!("[{}]", ROOT.json()))?;
    for member in 0..MEMBERS {
        layout.start_coordinators(servers, member)?;
    }
    servers.await_ports(&layout.name_servers)?;
    let group = layout.group(servers)?;
    servers.await_done("a controller that leads", || {
        Ok(group.runtime.block_on(group.controllers.leader())?)
    })?;
    for (member, address) in addresses()?.iter().enumerate() {
        layout.start_broker(servers, member, address)?;
    }
    let master = servers.await_done("a master with every member in sync", || {
        let decided = group.decided()?;
        anyhow::ensure!(decided.in_sync_replicas.len() == MEMBERS, "{decided:?}");
        decided.master_address.context("no master")
    })?;
    if matches!(plan.flush, Flush::SlowSync(_)) {
        require_preload(servers)?;
    }
    let name_servers = layout.name_servers.join(";");
    if servers.is_secured {
        prepare(servers, &name_servers, &master)?;
    } else {
        for line in [
            // Java's proxy refuses sends to a topic without a type.
            &*format!("topic create load -q 8 -a message.type=NORMAL -b {master}"),
            &*format!("group create load -b {master}"),
            "send load probe",
        ] {
            let mut admin = Command::new(program()?);
            admin
                .args(["admin", "-n", &name_servers])
                .args(line.split(' '));
            servers.await_done(line, || output(&mut admin))?;
        }
    }
    let client = if plan.clients == Clients::Grpc {
        let proxy = layout.start_proxy(servers)?;
        java_client(servers, "grpc", &proxy)?
    } else {
        java_client(servers, "rocketmq", &name_servers)?
    };
    Ok((client, group))
}

/// A static binary ignores the library that delays flushes.
fn require_preload(servers: &Servers) -> anyhow::Result<()> {
    for (name, pid) in servers.pids() {
        let maps = std::fs::read_to_string(format!("/proc/{pid}/maps"))?;
        anyhow::ensure!(
            !name.starts_with("broker") || maps.contains("preload.so"),
            "the flushes of {name} cannot be delayed; measure a binary of `cargo build --release`"
        );
    }
    Ok(())
}

/// What the scenario and the options add to the configuration of a system's brokers.
fn more_lines(plan: &Plan, system: System, options: &Options) -> String {
    let mut keys = Vec::new();
    if plan.flush != Flush::Async {
        keys.push(("flushDiskType", "SYNC_FLUSH".to_owned()));
    }
    let io_threads = match system {
        System::Java => None,
        System::OneThread => Some(1),
        _ => plan.io_threads,
    };
    keys.extend(io_threads.map(|count| ("serverSelectorThreads", count.to_string())));
    if matches!(system, System::Ours | System::OneThread) {
        keys.extend(options.keys());
    }
    lines(&keys)
}

/// Creates the load's topic, group and user, and checks that others are refused.
fn prepare(servers: &Servers, name_servers: &str, master: &str) -> anyhow::Result<()> {
    let ca = servers.file("ca.crt");
    let admin =
        |login: Login, line: &str| login.admin(&format!("-n {name_servers} --tls-ca {ca} {line}"));
    let (user, password) = (APPLICATION.user, servers.file("password"));
    std::fs::write(&password, APPLICATION.password)?;
    for line in [
        "topic create load -q 8".to_owned(),
        "group create load".to_owned(),
        format!("user create {user} --password-file {password}"),
        format!("acl set {user} Topic:load Group:load --allow Pub,Sub"),
    ] {
        servers.await_done(&line, || admin(ROOT, &format!("{line} -b {master}")))?;
    }
    // The load ignores this message.
    let send = "send load probe";
    servers.await_done("an accepted send", || admin(APPLICATION, send))?;
    let mistyped = Login {
        password: "mistyped",
        ..APPLICATION
    };
    let refused = admin(mistyped, send);
    let is_denied = |error: &anyhow::Error| error.to_string().contains("NO_PERMISSION");
    anyhow::ensure!(
        refused.as_ref().is_err_and(is_denied),
        "a send with a wrong password: {refused:?}"
    );
    let users = ["admin", "user", "list", "-b", master];
    output(ROOT.rocketmq()?.args(users).args(["--tls-ca", &ca]))?;
    let plain = output(ROOT.rocketmq()?.args(users));
    anyhow::ensure!(plain.is_err(), "the master served a client without TLS");
    Ok(())
}

struct Layout {
    binary: PathBuf,
    /// More lines for the brokers.
    more: String,
    flush: Flush,
    java: Option<JavaTools>,
    name_servers: Vec<String>,
    controllers: Vec<String>,
}

impl Layout {
    fn group(&self, servers: &Servers) -> anyhow::Result<Group> {
        let mut options = AdminOptions::default();
        if servers.is_secured {
            options.security = ClientSecurity {
                tls: servers.certificates.client().tls,
                ..ROOT.security()
            };
        }
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        // The client's connections belong to this runtime.
        let controllers = runtime.block_on(async {
            AdminClient::new(&self.name_servers, options).controllers_at(&self.controllers)
        });
        Ok(Group {
            controllers,
            runtime,
        })
    }

    fn start_coordinators(&self, servers: &mut Servers, member: usize) -> anyhow::Result<()> {
        let peers = self.controllers.iter().enumerate();
        let peers: Vec<_> = peers.map(|(id, it)| format!("n{id}-{it}")).collect();
        let quorum = [
            ("controllerDLegerGroup", "g".to_owned()),
            ("controllerDLegerPeers", peers.join(";")),
            ("controllerDLegerSelfId", format!("n{member}")),
        ];
        let (name, address) = (format!("namesrv-{member}"), &self.name_servers[member]);
        if self.java.is_some() {
            // Java's NameServer can hold the controller, which saves three JVMs.
            let file = |file| servers.file(&format!("{name}/{file}"));
            let own = [
                ("listenPort", port(address)?.to_string()),
                ("bindAddress", "127.0.0.1".to_owned()),
                ("kvConfigPath", file("kv.json")),
                ("enableControllerInNamesrv", "true".to_owned()),
                ("controllerStorePath", file("controller")),
                ("mappedFileSize", "16777216".to_owned()),
            ];
            let conf = lines(&[&own[..], &quorum].concat());
            return self.launch(servers, &name, address, &conf);
        }
        let mut keys = Keys::new();
        if servers.is_secured {
            keys.extend(our_security(servers));
            keys.push(("authenticationEnabled", "true".to_owned()));
            keys.push(("adminCredentialsFile", servers.file("admins.json")));
        }
        self.launch(servers, &name, address, &lines(&keys))?;
        keys.extend(quorum);
        keys.push(("replicationAck", "Quorum:2".to_owned()));
        let name = format!("controller-{member}");
        self.launch(servers, &name, &self.controllers[member], &lines(&keys))
    }

    fn start_broker(
        &self,
        servers: &mut Servers,
        member: usize,
        address: &str,
    ) -> anyhow::Result<()> {
        let name = format!("broker-{member}");
        let data = servers.folder().join(&name).join("data");
        let file = |file| data.join(file).display().to_string();
        let mut keys = Keys::from([
            ("brokerName", GROUP.to_owned()),
            ("brokerIP2", "127.0.0.1".to_owned()),
            ("namesrvAddr", self.name_servers.join(";")),
            ("enableControllerMode", "true".to_owned()),
            ("controllerAddr", self.controllers.join(";")),
            ("storePathEpochFile", file("epochFileCheckpoint")),
            ("storePathBrokerIdentity", file("brokerIdentity")),
            ("inSyncReplicas", "2".to_owned()),
            ("minInSyncReplicas", "2".to_owned()),
            ("bindAddress", "127.0.0.1".to_owned()),
        ]);
        if servers.is_secured {
            keys.push(("autoCreateTopicEnable", "false".to_owned()));
            keys.extend(broker_keys(servers.folder())?);
            keys.extend(if self.java.is_some() {
                java_broker_keys()
            } else {
                our_security(servers)
            });
        }
        let conf = broker_conf(port(address)?, &data, &keys) + &self.more;
        self.launch(servers, &name, address, &conf)
    }

    /// Returns its address.
    fn start_proxy(&self, servers: &mut Servers) -> anyhow::Result<String> {
        let address = format!("127.0.0.1:{}", ports::free()?);
        let conf = serde_json::json!({
            "rocketMQClusterName": "DefaultCluster",
            "namesrvAddr": self.name_servers.join(";"),
            "grpcServerPort": port(&address)?,
            "remotingListenPort": ports::free()?,
        });
        self.launch(servers, "proxy-0", &address, &conf.to_string())?;
        servers.await_ports(std::slice::from_ref(&address))?;
        Ok(address)
    }

    /// `name` is the role, a hyphen and a number.
    fn launch(
        &self,
        servers: &mut Servers,
        name: &str,
        address: &str,
        conf: &str,
    ) -> anyhow::Result<()> {
        let home = servers.home(name, conf)?;
        let role = name.split('-').next().unwrap_or(name);
        let (kind, main) = match role {
            "broker" => (Kind::Broker, "org.apache.rocketmq.broker.BrokerStartup"),
            "proxy" => (Kind::Proxy, "org.apache.rocketmq.proxy.ProxyStartup"),
            _ => (
                Kind::Coordinator,
                "org.apache.rocketmq.namesrv.NamesrvStartup",
            ),
        };
        let mut command;
        if let Some(tools) = &self.java {
            command = Command::new("java");
            command.args(servers.jvm_options(kind));
            if servers.is_secured {
                command.args(java_security(servers));
            }
            command.args(tools.arguments(&home, role, main));
        } else {
            command = Command::new(&self.binary);
            command.args([role, "--listen", address, "--http", "127.0.0.1:0", "--data"]);
            command.arg(home.join("data"));
        }
        let is_java_proxy = kind == Kind::Proxy && self.java.is_some();
        command.arg(if is_java_proxy { "-pc" } else { "-c" });
        command.arg(home.join("server.conf"));
        if let (Kind::Broker, Flush::SlowSync(delay)) = (kind, self.flush) {
            command.env("LD_PRELOAD", build_preload(&home)?);
            command.env("E2E_FLUSH_MICROS", delay.as_micros().to_string());
        }
        servers.launch(kind, &home, command)
    }
}

fn our_security(servers: &Servers) -> Keys {
    let mut keys = servers.certificates.keys(PeerMode::Require);
    keys.push(("tls.server.mode", "enforcing".to_owned()));
    keys
}

/// These cover remoting, also between servers. Java cannot encrypt its replication.
fn java_security(servers: &Servers) -> [String; 6] {
    [
        "-Dtls.server.mode=enforcing".to_owned(),
        "-Dtls.test.mode.enable=false".to_owned(),
        "-Dtls.client.authServer=true".to_owned(),
        format!("-Dtls.server.certPath={}", servers.file("tls.crt")),
        format!("-Dtls.server.keyPath={}", servers.file("tls.key")),
        format!("-Dtls.client.trustCertPath={}", servers.file("ca.crt")),
    ]
}

/// Java's cheapest settings: it remembers the verdicts on a connection, and has no timer wheel to scan.
fn java_broker_keys() -> Keys {
    const PACKAGE: &str = "org.apache.rocketmq.auth";
    vec![
        ("innerClientAuthenticationCredentials", ROOT.json()),
        (
            "authenticationStrategy",
            format!("{PACKAGE}.authentication.strategy.StatefulAuthenticationStrategy"),
        ),
        (
            "authorizationStrategy",
            format!("{PACKAGE}.authorization.strategy.StatefulAuthorizationStrategy"),
        ),
        ("timerWheelEnable", "false".to_owned()),
    ]
}

fn port(address: &str) -> anyhow::Result<u16> {
    Ok(address.parse::<SocketAddr>()?.port())
}
