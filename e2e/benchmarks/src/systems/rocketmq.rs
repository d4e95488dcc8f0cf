//! NameServers, controllers, brokers and a proxy: all of one binary of this project, or all Java's.
//!
//! **Invariant:** both get the same configuration, except for the keys that only one of them has. They count as
//! started when every member is in sync and the master has accepted a send.

mod security;

use super::servers::{STEADY_JVM, Servers, addresses};
use super::{Endpoints, Flush, Setup, System};
use crate::options::Options;
use anyhow::Context as _;
use rmq_admin::{AdminClient, AdminOptions, Controllers};
use rmq_e2e::access::{ROOT, broker_keys};
use rmq_e2e::client::Caller;
use rmq_e2e::cluster::program;
use rmq_e2e::java::{AS_A_SERVER, JavaTools, broker_conf, lines};
use rmq_e2e::ports;
use rmq_e2e::process::output;
use rmq_e2e::suite::durability::build_preload;
use rmq_net::ClientSecurity;
use rmq_protocol::body::ReplicasInfo;
use rmq_protocol::remoting::{self, request_code::GET_BROKER_RUNTIME_INFO};
use rmq_types::BrokerName;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

const GROUP: &str = "compared";
/// The time limits after which Java's members would take a pause between their turns for a failure.
const JAVA_TIME_LIMITS: [&str; 3] = [
    "controllerHeartBeatTimeoutMills",
    "haHousekeepingInterval",
    "haMaxTimeSlaveNotCatchup",
];

type Keys = Vec<(&'static str, String)>;

enum Build {
    Binary(PathBuf),
    Java(JavaTools),
}

pub(crate) struct RocketMq {
    build: Build,
    setup: Setup,
    /// The lines of `--set`.
    more: String,
    name_servers: Vec<String>,
    controllers: Vec<String>,
    brokers: Vec<String>,
    security: ClientSecurity,
    quorum: Controllers,
    runtime: Runtime,
}

impl RocketMq {
    pub(super) fn new(
        servers: &Servers,
        setup: &Setup,
        system: System,
        options: &Options,
    ) -> anyhow::Result<Self> {
        let name_servers = addresses(setup.members())?;
        let controllers = addresses(setup.members())?;
        let mut admin = AdminOptions::default();
        if setup.is_secured {
            admin.security = ClientSecurity {
                tls: servers.certificates.client().tls,
                ..ROOT.security()
            };
        }
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        Ok(Self {
            build: match system {
                System::Java => Build::Java(JavaTools::prepare_with_proxy()?),
                _ => Build::Binary(options.binary(system)?),
            },
            setup: *setup,
            more: if system == System::Ours {
                options.set.concat()
            } else {
                String::new()
            },
            brokers: addresses(setup.members())?,
            security: admin.security.clone(),
            // The client's connections belong to this runtime.
            quorum: runtime.block_on(async {
                AdminClient::new(&name_servers, admin).controllers_at(&controllers)
            }),
            name_servers,
            controllers,
            runtime,
        })
    }

    pub(super) fn start(&self, servers: &mut Servers) -> anyhow::Result<Endpoints> {
        std::fs::write(servers.file("admins.json"), format!("[{}]", ROOT.json()))?;
        let members = 0..self.setup.members();
        for member in members.clone() {
            self.start_coordinators(servers, member)?;
        }
        servers.await_ports(&self.name_servers)?;
        if self.setup.is_replicated {
            servers.await_done("a controller that leads", || {
                Ok(self.runtime.block_on(self.quorum.leader())?)
            })?;
        }
        for member in members {
            self.start_broker(servers, member)?;
        }
        let mut endpoints = Endpoints {
            bootstrap: self.name_servers.join(";"),
            master: self.await_master(servers)?,
            proxy: String::new(),
        };
        if matches!(self.setup.flush, Flush::SlowSync(_)) {
            require_preload(servers.pid_at(&endpoints.master)?)?;
        }
        if self.setup.is_secured {
            security::prepare(servers, &endpoints.bootstrap, &endpoints.master)?;
        } else {
            self.prepare(servers, &endpoints.master)?;
        }
        if self.setup.has_proxy {
            endpoints.proxy = self.start_proxy(servers)?;
        }
        Ok(endpoints)
    }

    /// Stops the only broker in order, passes its store to `meanwhile`, and starts it again.
    pub(crate) fn restart(
        &self,
        servers: &mut Servers,
        meanwhile: impl FnOnce(&Path) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        servers.stop(&self.brokers[0])?;
        meanwhile(&store(servers, 0))?;
        self.start_broker(servers, 0)?;
        self.prepare(servers, &self.brokers[0])
    }

    /// The master's epoch, which grows with every election. A single broker has none.
    pub(super) fn epoch(&self, servers: &Servers) -> anyhow::Result<Option<i32>> {
        let epoch = || servers.await_done("the epoch", || Ok(self.decided()?.master_epoch));
        self.setup.is_replicated.then(epoch).transpose()
    }

    pub(super) fn stores(&self, servers: &Servers) -> Vec<PathBuf> {
        (0..self.brokers.len())
            .map(|member| store(servers, member))
            .collect()
    }

    /// The offset up to which every member has stored and indexed the log.
    pub(super) fn indexed_end(&self) -> anyhow::Result<u64> {
        let mut least = u64::MAX;
        for broker in &self.brokers {
            let request = remoting::Command::request(GET_BROKER_RUNTIME_INFO);
            let response = self.runtime.block_on(async {
                let caller = Caller::secured(self.security.clone(), Duration::from_secs(30));
                caller.ask(broker, request).await
            })?;
            let info: serde_json::Value = serde_json::from_slice(&response.body)?;
            let number = |key: &str| {
                let parsed = info["table"][key]
                    .as_str()
                    .and_then(|it| it.parse::<i64>().ok());
                parsed.with_context(|| format!("{broker} reports no {key}"))
            };
            let end = number("commitLogMaxOffset")? - number("dispatchBehindBytes")?.max(0);
            least = least.min(end.max(0) as u64);
        }
        Ok(least)
    }

    fn decided(&self) -> anyhow::Result<ReplicasInfo> {
        let names = [BrokerName::parse(GROUP)?];
        let mut groups = self.runtime.block_on(self.quorum.groups(&names))?;
        groups
            .remove(GROUP)
            .context("the controllers do not know the group")
    }

    fn await_master(&self, servers: &Servers) -> anyhow::Result<String> {
        if !self.setup.is_replicated {
            return Ok(self.brokers[0].clone());
        }
        servers.await_done("a master with every member in sync", || {
            let decided = self.decided()?;
            anyhow::ensure!(
                decided.in_sync_replicas.len() == self.brokers.len(),
                "{decided:?}"
            );
            decided.master_address.context("no master")
        })
    }

    /// Creates the topic and the consumer group of the official clients, which ignore the probe.
    fn prepare(&self, servers: &Servers, master: &str) -> anyhow::Result<()> {
        for line in [
            // Java's proxy refuses sends to a topic without a type.
            &*format!("topic create load -q 8 -a message.type=NORMAL -b {master}"),
            &*format!("group create load -b {master}"),
            "send load probe",
        ] {
            let mut admin = Command::new(program()?);
            admin
                .args(["admin", "-n", &self.name_servers.join(";")])
                .args(line.split(' '));
            servers.await_done(line, || output(&mut admin))?;
        }
        Ok(())
    }

    fn is_java(&self) -> bool {
        matches!(self.build, Build::Java(_))
    }

    /// A NameServer, and for a group also a controller.
    fn start_coordinators(&self, servers: &mut Servers, member: usize) -> anyhow::Result<()> {
        let peers = self.controllers.iter().enumerate();
        let peers: Vec<_> = peers.map(|(id, it)| format!("n{id}-{it}")).collect();
        let quorum = [
            ("controllerDLegerGroup", "g".to_owned()),
            ("controllerDLegerPeers", peers.join(";")),
            ("controllerDLegerSelfId", format!("n{member}")),
        ];
        let name = format!("namesrv-{member}");
        let address = &self.name_servers[member];
        if self.is_java() {
            // Java's NameServer can hold the controller, which saves three JVMs.
            let file = |file| servers.file(&format!("{name}/{file}"));
            let own = [
                ("listenPort", port(address)?.to_string()),
                ("bindAddress", "127.0.0.1".to_owned()),
                ("kvConfigPath", file("kv.json")),
                (
                    "enableControllerInNamesrv",
                    self.setup.is_replicated.to_string(),
                ),
                ("controllerStorePath", file("controller")),
                ("mappedFileSize", "16777216".to_owned()),
            ];
            return self.launch(servers, &name, address, &(lines(&own) + &lines(&quorum)));
        }
        let mut keys = Keys::new();
        if self.setup.is_secured {
            keys.extend(security::our_keys(servers));
            keys.push(("authenticationEnabled", "true".to_owned()));
            keys.push(("adminCredentialsFile", servers.file("admins.json")));
        }
        self.launch(servers, &name, address, &lines(&keys))?;
        if !self.setup.is_replicated {
            return Ok(());
        }
        keys.extend(quorum);
        keys.push(("replicationAck", "Quorum:2".to_owned()));
        let name = format!("controller-{member}");
        self.launch(servers, &name, &self.controllers[member], &lines(&keys))
    }

    fn start_broker(&self, servers: &mut Servers, member: usize) -> anyhow::Result<()> {
        let store = store(servers, member);
        let file = |file| store.join(file).display().to_string();
        let mut keys = Keys::from([
            ("brokerName", GROUP.to_owned()),
            ("brokerIP2", "127.0.0.1".to_owned()),
            ("bindAddress", "127.0.0.1".to_owned()),
            ("namesrvAddr", self.name_servers.join(";")),
        ]);
        if self.setup.is_replicated {
            keys.extend([
                ("enableControllerMode", "true".to_owned()),
                ("controllerAddr", self.controllers.join(";")),
                ("storePathEpochFile", file("epochFileCheckpoint")),
                ("storePathBrokerIdentity", file("brokerIdentity")),
                ("inSyncReplicas", "2".to_owned()),
                ("minInSyncReplicas", "2".to_owned()),
            ]);
        }
        if self.setup.flush != Flush::Async {
            keys.push(("flushDiskType", "SYNC_FLUSH".to_owned()));
        }
        if self.is_java() {
            keys.extend(JAVA_TIME_LIMITS.map(|key| (key, "600000".to_owned())));
        } else {
            keys.extend(
                self.setup
                    .io_threads
                    .map(|it| ("serverSelectorThreads", it.to_string())),
            );
            keys.extend((!self.setup.has_scrub).then(|| ("scrubBytesPerSecond", "0".to_owned())));
        }
        if self.setup.is_secured {
            keys.push(("autoCreateTopicEnable", "false".to_owned()));
            keys.extend(broker_keys(servers.folder())?);
            keys.extend(if self.is_java() {
                security::java_broker_keys()
            } else {
                security::our_keys(servers)
            });
        }
        let address = &self.brokers[member];
        let conf = broker_conf(port(address)?, &store, &keys) + &self.more;
        self.launch(servers, &format!("broker-{member}"), address, &conf)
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
        self.launch(servers, "proxy", &address, &conf.to_string())?;
        servers.await_ports(std::slice::from_ref(&address))?;
        Ok(address)
    }

    /// `name` is the role, and perhaps a hyphen and a number.
    fn launch(
        &self,
        servers: &mut Servers,
        name: &str,
        address: &str,
        conf: &str,
    ) -> anyhow::Result<()> {
        let home = servers.home(name, conf)?;
        let role = name.split('-').next().unwrap_or(name);
        let mut command;
        match &self.build {
            Build::Java(tools) => {
                let (heap, main): (&[_], _) = match role {
                    "broker" => (AS_A_SERVER, "org.apache.rocketmq.broker.BrokerStartup"),
                    "proxy" => (AS_A_SERVER, "org.apache.rocketmq.proxy.ProxyStartup"),
                    _ => (
                        &["-Xms256m", "-Xmx256m"],
                        "org.apache.rocketmq.namesrv.NamesrvStartup",
                    ),
                };
                command = Command::new("java");
                command.args(heap).args(STEADY_JVM);
                if self.setup.is_secured {
                    command.args(security::java_options(servers));
                }
                command.args(tools.arguments(&home, role, main));
                command.arg(if role == "proxy" { "-pc" } else { "-c" });
            }
            Build::Binary(binary) => {
                command = Command::new(binary);
                command.args([role, "--listen", address, "--http", "127.0.0.1:0", "--data"]);
                command.arg(home.join("data")).arg("-c");
            }
        }
        command.arg(home.join("server.conf"));
        if role == "broker" {
            delay_flushes(&mut command, self.setup.flush, &home)?;
        }
        servers.launch(name, address, command)
    }
}

/// Preloads a library that slows each flush, if the mode asks for that.
pub(super) fn delay_flushes(
    command: &mut Command,
    flush: Flush,
    home: &Path,
) -> anyhow::Result<()> {
    if let Flush::SlowSync(delay) = flush {
        command.env("LD_PRELOAD", build_preload(home)?);
        command.env("E2E_FLUSH_MICROS", delay.as_micros().to_string());
    }
    Ok(())
}

/// A static binary ignores that library.
fn require_preload(pid: u32) -> anyhow::Result<()> {
    anyhow::ensure!(
        std::fs::read_to_string(format!("/proc/{pid}/maps"))?.contains("preload.so"),
        "the flushes of this binary cannot be delayed; measure one of `cargo build --release`"
    );
    Ok(())
}

fn store(servers: &Servers, member: usize) -> PathBuf {
    servers.folder().join(format!("broker-{member}/data"))
}

fn port(address: &str) -> anyhow::Result<u16> {
    Ok(address.parse::<SocketAddr>()?.port())
}
