//! Servers that a test starts one by one, for what `rocketmq up` cannot run: Java's servers, and other networks.
//!
//! **Invariant:** each server has a folder of its own, which keeps its data and the log of every start. A server
//! that has ended is started again only by the test.

use super::group::{Processes, Role};
use crate::cluster::{program, signal};
use crate::java::{self, JavaTools, broker_conf, lines, path_text};
use crate::ports;
use crate::process::{End, Process};
use crate::target::one_below;
use anyhow::Context as _;
use rustix::process::Signal;
use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const JAVA_CONTROLLER: &str = "org.apache.rocketmq.controller.ControllerStartup";
const CONF: &str = "server.conf";
const START: Duration = Duration::from_mins(2);

/// The servers of a cluster with one broker group. They are known by their addresses, and killed when this is dropped.
#[derive(Debug)]
pub(super) struct Nodes {
    nodes: Vec<Node>,
    cluster: &'static str,
    pub(super) group: &'static str,
    pub(super) folder: TempDir,
}

#[derive(Debug)]
struct Node {
    role: Role,
    address: String,
    conf: String,
    java: Option<JavaTools>,
    process: Option<Process>,
}

impl Nodes {
    pub(super) fn new(cluster: &'static str, group: &'static str) -> anyhow::Result<Self> {
        Ok(Self {
            nodes: Vec::new(),
            cluster,
            group,
            folder: tempfile::tempdir().context("no temporary folder")?,
        })
    }

    /// Configures a server on loopback, Java's if there are tools, and returns its address. A broker joins the
    /// NameServer and the controller that were added before it.
    pub(super) fn add(
        &mut self,
        role: Role,
        java: Option<&JavaTools>,
        keys: &[(&str, String)],
    ) -> anyhow::Result<String> {
        let port = ports::free()?;
        let address = format!("127.0.0.1:{port}");
        let data = self.data_of(&address);
        let file = |name: &str| data.join(name).display().to_string();
        let conf = match role {
            Role::NameServer => lines(keys),
            Role::Controller => {
                let mut own = vec![
                    ("controllerDLegerPeers", format!("n0-{address}")),
                    ("controllerDLegerSelfId", "n0".to_owned()),
                ];
                if java.is_some() {
                    own.extend([
                        ("controllerDLegerGroup", "g".to_owned()),
                        ("controllerStorePath", file("controller")),
                        ("mappedFileSize", "16777216".to_owned()),
                    ]);
                }
                lines(&[&own[..], keys].concat())
            }
            Role::Broker => {
                let own = [
                    ("brokerClusterName", self.cluster.to_owned()),
                    ("brokerName", self.group.to_owned()),
                    ("brokerIP2", "127.0.0.1".to_owned()),
                    ("namesrvAddr", self.addresses(Role::NameServer).join(";")),
                    ("enableControllerMode", "true".to_owned()),
                    ("controllerAddr", self.addresses(Role::Controller).join(";")),
                    ("storePathEpochFile", file("epochFileCheckpoint")),
                    ("storePathBrokerIdentity", file("brokerIdentity")),
                ];
                broker_conf(port, &data, &[&own[..], keys].concat())
            }
        };
        self.nodes.push(Node {
            role,
            address: address.clone(),
            conf,
            java: java.cloned(),
            process: None,
        });
        Ok(address)
    }

    /// Starts servers that were added, side by side, and waits until they serve.
    pub(super) fn start(&mut self, addresses: &[&str]) -> anyhow::Result<()> {
        let folder = self.folder.path();
        std::thread::scope(|scope| {
            let nodes = self.nodes.iter_mut();
            let starts: Vec<_> = nodes
                .filter(|node| addresses.contains(&node.address.as_str()))
                .map(|node| scope.spawn(move || node.start(&home(folder, &node.address))))
                .collect();
            let mut starts = starts.into_iter();
            starts.try_for_each(|start| start.join().ok().context("a start panicked")?)
        })
    }

    /// [`Self::add`] and [`Self::start`].
    pub(super) fn launch(
        &mut self,
        role: Role,
        java: Option<&JavaTools>,
        keys: &[(&str, String)],
    ) -> anyhow::Result<String> {
        let address = self.add(role, java, keys)?;
        self.start(&[&address])?;
        Ok(address)
    }

    /// Runs a server of ours through a command that puts it into another network, and does not wait for it.
    pub(super) fn run(
        &mut self,
        command: Command,
        role: Role,
        address: String,
        conf: String,
    ) -> anyhow::Result<()> {
        self.nodes.retain(|node| node.address != address);
        let home = home(self.folder.path(), &address);
        self.nodes.push(Node {
            process: Some(spawn(command, role, &address, &home, &conf)?),
            java: None,
            role,
            address,
            conf,
        });
        Ok(())
    }

    pub(super) fn end(&mut self, address: &str, how: End) -> anyhow::Result<()> {
        let node = self.nodes.iter_mut().find(|node| node.address == address);
        let process = node.and_then(|node| node.process.take());
        let mut process = process.with_context(|| format!("nothing runs at {address}"))?;
        process.end(how)
    }

    pub(super) fn process(&self, address: &str) -> anyhow::Result<&Process> {
        let node = self.nodes.iter().find(|node| node.address == address);
        let process = node.and_then(|node| node.process.as_ref());
        process.with_context(|| format!("nothing runs at {address}"))
    }

    /// A child is reaped only by [`Self::end`], so its pid is its own.
    pub(super) fn signal(&self, address: &str, which: Signal) -> anyhow::Result<()> {
        signal(self.process(address)?.pid(), which)
    }

    pub(super) fn data_of(&self, address: &str) -> PathBuf {
        home(self.folder.path(), address).join("data")
    }
}

impl Processes for Nodes {
    fn addresses(&self, role: Role) -> Vec<String> {
        let nodes = self.nodes.iter().filter(|node| node.role == role);
        nodes.map(|node| node.address.clone()).collect()
    }

    fn log_tail(&self) -> String {
        let running = self.nodes.iter().filter_map(|node| node.process.as_ref());
        let tails = running.map(|one| format!("{}: {}", one.log().display(), one.log_tail()));
        tails.collect::<Vec<_>>().join("\n")
    }
}

impl Node {
    fn start(&mut self, home: &Path) -> anyhow::Result<()> {
        let process = match &self.java {
            Some(tools) => self.start_java(tools, home)?,
            None => spawn(
                Command::new(program()?),
                self.role,
                &self.address,
                home,
                &self.conf,
            )?,
        };
        let process = self.process.insert(process);
        await_port(&self.address)
            .with_context(|| format!("its log ends with: {}", process.log_tail()))
    }

    fn start_java(&self, tools: &JavaTools, home: &Path) -> anyhow::Result<Process> {
        let conf = write_conf(home, &self.conf)?;
        match self.role {
            Role::NameServer => {
                java::start_name_server_on(tools, home, self.address.parse::<SocketAddr>()?.port())
            }
            Role::Controller => {
                let arguments = ["-c", path_text(&conf)?];
                let command = tools.program(home, "controller", JAVA_CONTROLLER, &arguments);
                Ok(Process::start("Java controller", command, &next_log(home))?.disposable())
            }
            Role::Broker => java::start_broker(tools, home, &conf),
        }
    }
}

/// Runs a server of ours on the folder `data` in `home`. `command` ends with the binary. A broker on loopback
/// serves HTTP one port below its address, which [`ports::free`] keeps free.
pub(super) fn spawn(
    mut command: Command,
    role: Role,
    address: &str,
    home: &Path,
    conf: &str,
) -> anyhow::Result<Process> {
    let http = if role == Role::Broker && address.starts_with("127.0.0.1:") {
        one_below(address)
    } else {
        "127.0.0.1:0".to_owned()
    };
    let role = match role {
        Role::NameServer => "namesrv",
        Role::Controller => "controller",
        Role::Broker => "broker",
    };
    command
        // A broker without a NameServer in its file would register at the developer's own.
        .env_remove("NAMESRV_ADDR")
        .args([role, "--listen", address, "--http", &http, "-c"])
        .arg(write_conf(home, conf)?)
        .arg("--data")
        .arg(home.join("data"));
    Ok(Process::start(&format!("{role} {address}"), command, &next_log(home))?.disposable())
}

/// Waits until a server takes connections.
pub(super) fn await_port(address: &str) -> anyhow::Result<()> {
    crate::until(START, &format!("a server at {address}"), || {
        Ok(TcpStream::connect(address).is_ok())
    })
}

fn home(folder: &Path, address: &str) -> PathBuf {
    folder.join(address.replace(':', "-"))
}

fn write_conf(home: &Path, conf: &str) -> anyhow::Result<PathBuf> {
    fs::create_dir_all(home)?;
    fs::write(home.join(CONF), conf)?;
    Ok(home.join(CONF))
}

fn next_log(home: &Path) -> PathBuf {
    let log = |number: u32| home.join(format!("start-{number}.log"));
    let mut number = 1;
    while log(number).exists() {
        number += 1;
    }
    log(number)
}
