//! A master and a replica of ours, of Apache's 5.5 and of its 4.9, all with the same names.
//!
//! **Invariant:** a Java replica knows its master only for the log. It has no NameServer, through which it would
//! overwrite its tables at times that no trial could know. That of 4.9 also refuses to be given topics and groups, so
//! 5.5 is the judge of most requests at a replica.

use super::cases::Cases;
use super::link::Link;
use super::scene::{Pair, Side};
use super::vary::encoded;
use crate::java::{Release, broker_conf, for_tests, light_queues};
use crate::ports;
use crate::process::Process;
use crate::suite::fixtures::group::{Group, Processes as _, Role};
use crate::suite::fixtures::nodes::Nodes;
use anyhow::Context as _;
use rmq_protocol::remoting::{Command, Serializer, request_code, response_code};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

const CLUSTER: &str = "Compared";
const GROUP: &str = "compared";
const BROKER: &str = "org.apache.rocketmq.broker.BrokerStartup";
const START: Duration = Duration::from_mins(2);

/// They are killed when this is dropped.
#[derive(Debug)]
pub(super) struct Servers {
    /// Ours, then Java's from the newest on.
    pairs: [Pair; 3],
    _java: Vec<Process>,
    _name_server_of_java: Nodes,
    _ours: Group<Nodes>,
}

impl Servers {
    pub(super) fn start() -> anyhow::Result<Self> {
        let mut nodes = Nodes::new(CLUSTER, GROUP)?;
        let name_server = nodes.launch(Role::NameServer, None, &[])?;
        let mut java = Vec::new();
        let root = nodes.folder.path();
        // Only 5.5 reads routes, to assign queues.
        let newer = start_java(Release::V5_5, root, &name_server, &mut java)?;
        let older = start_java(Release::V4_9, root, "", &mut java)?;
        let ours = start_ours()?;
        for process in &mut java {
            let is_ready = |line: &str| line.contains("boot success").then_some(());
            process.wait_for_line(START, "ready line", is_ready)?;
        }
        introduce_master(&newer)?;
        let master = ours.master_address()?;
        let mut members = ours.cluster.addresses(Role::Broker).into_iter();
        let replica = members.find(|it| *it != master).context("no replica")?;
        Ok(Self {
            pairs: [Pair { master, replica }, newer, older],
            _java: java,
            _name_server_of_java: nodes,
            _ours: ours,
        })
    }

    pub(super) fn sides<'a>(&self, cases: &'a Cases) -> anyhow::Result<[Side<'a>; 3]> {
        let [ours, newer, older] = self.pairs.clone().map(|pair| Side::new(cases, pair));
        Ok([ours?, newer?, older?])
    }
}

fn start_ours() -> anyhow::Result<Group<Nodes>> {
    let mut nodes = Nodes::new(CLUSTER, GROUP)?;
    nodes.launch(Role::NameServer, None, &[])?;
    nodes.launch(Role::Controller, None, &[])?;
    let key_file = nodes.folder.path().join("password-key");
    std::fs::write(&key_file, "k".repeat(64))?;
    let keys = [
        ("authKeyFile", key_file.display().to_string()),
        ("slaveReadEnable", "true".to_owned()),
    ];
    // One after the other, so that the first is the master, and each has the same id in every run.
    nodes.launch(Role::Broker, None, &keys)?;
    let mut group = Group::on(nodes)?;
    group.await_set(1, "a master")?;
    group.cluster.launch(Role::Broker, None, &keys)?;
    group.await_set(2, "a replica in sync")?;
    Ok(group)
}

/// Adds the two processes to `started`, and does not wait for them.
fn start_java(
    release: Release,
    root: &Path,
    name_server: &str,
    started: &mut Vec<Process>,
) -> anyhow::Result<Pair> {
    let master = ports::free()?;
    let replica = ports::free()?;
    let of_master = vec![("namesrvAddr", name_server.to_owned())];
    let of_replica = vec![
        ("brokerId", "1".to_owned()),
        ("brokerRole", "SLAVE".to_owned()),
        ("haMasterAddress", format!("127.0.0.1:{}", master + 1)),
    ];
    for (port, mut keys) in [(master, of_master), (replica, of_replica)] {
        let home = root.join(format!("java-{port}"));
        let mut command = release.server(&home, BROKER, &[])?;
        keys.extend(java_keys(&home));
        keys.retain(|(_, value)| !value.is_empty());
        let conf = home.join("broker.conf");
        std::fs::write(&conf, broker_conf(port, &home.join("store"), &keys))?;
        command.env_remove("NAMESRV_ADDR").arg("-c").arg(conf);
        let name = format!("the Java broker {}", release.version());
        started.push(Process::start(&name, command, &home.join("stderr"))?.disposable());
    }
    Ok(Pair {
        master: format!("127.0.0.1:{master}"),
        replica: format!("127.0.0.1:{replica}"),
    })
}

/// 5.5 loses its `haMasterAddress`, which it applies before it has a link to apply it to.
fn introduce_master(pair: &Pair) -> anyhow::Result<()> {
    let mut address: SocketAddr = pair.master.parse()?;
    address.set_port(address.port() + 1);
    let request = Command::request(request_code::EXCHANGE_BROKER_HA_INFO)
        .with_ext("masterHaAddress", address.to_string());
    let response = Link::open(&pair.replica)?.call(&encoded(&request, Serializer::Json));
    let is_taken = response.is_ok_and(|it| it.code == response_code::SUCCESS);
    anyhow::ensure!(
        is_taken,
        "the Java replica refused the address of its master"
    );
    Ok(())
}

/// A release skips the keys that it does not know.
fn java_keys(home: &Path) -> Vec<(&'static str, String)> {
    let provider = |kind: &str| {
        let package = format!("org.apache.rocketmq.auth.{}", kind.to_lowercase());
        format!("{package}.provider.Local{kind}MetadataProvider")
    };
    let mut keys = vec![
        ("brokerClusterName", CLUSTER.to_owned()),
        ("brokerName", GROUP.to_owned()),
        ("brokerIP2", "127.0.0.1".to_owned()),
        ("slaveReadEnable", "true".to_owned()),
        ("mappedFileSizeCommitLog", (64 << 20).to_string()),
        ("mappedFileSizeConsumeQueue", "6000".to_owned()),
        ("maxHashSlotNum", "10000".to_owned()),
        ("maxIndexNum", "100000".to_owned()),
        // It would respond that it is busy, on a host that is.
        ("brokerFastFailureEnable", "false".to_owned()),
        // With more threads, the query for a lock can overtake a one-way lock, and then holds the queue itself.
        ("adminBrokerThreadPoolNums", "1".to_owned()),
        ("authConfigPath", home.join("auth").display().to_string()),
        ("authenticationMetadataProvider", provider("Authentication")),
        ("authorizationMetadataProvider", provider("Authorization")),
    ];
    keys.extend(for_tests());
    keys.extend(light_queues());
    keys
}
