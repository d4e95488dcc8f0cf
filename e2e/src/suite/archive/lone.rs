//! A NameServer and a single broker that is configured by keys, as without Kubernetes and without `up`.
//!
//! **Invariant:** the broker keeps its address and its folder through restarts. Of a key that is set twice, the
//! later value counts.

use super::lab::{CLUSTER, FILE_BYTES, GROUP, LIMIT, Lab};
use crate::cluster::program;
use crate::java::broker_conf;
use crate::poll::until_done;
use crate::ports;
use crate::process::End;
use crate::server::await_port;
use crate::suite::fixtures::group::{Group, Processes as _, Role, http_get};
use crate::suite::fixtures::nodes::Nodes;
use crate::target::one_below;
use anyhow::Context as _;
use rmq_protocol::body::RestoreStatus;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

#[derive(Debug)]
pub struct Lone<'a> {
    lab: &'a Lab,
    pub group: Group<Nodes>,
    pub address: String,
    keys: BTreeMap<String, String>,
}

impl<'a> Lone<'a> {
    /// Starts only the NameServer.
    pub fn new(lab: &'a Lab, name: &str) -> anyhow::Result<Self> {
        let mut nodes = Nodes::new(CLUSTER, GROUP)?;
        nodes.folder = lab.folder(name)?;
        let name_server = nodes.launch(Role::NameServer, None, &[])?;
        let mut lone = Self {
            lab,
            group: Group::on(nodes)?,
            address: format!("127.0.0.1:{}", ports::free()?),
            keys: BTreeMap::new(),
        };
        lone.set("brokerClusterName", CLUSTER)
            .set("brokerName", GROUP)
            .set("namesrvAddr", &name_server)
            .set("mappedFileSizeCommitLog", FILE_BYTES);
        Ok(lone)
    }

    /// The same for a broker that archives every second, with `name` as its incarnation.
    pub fn archiving(lab: &'a Lab, name: &str) -> anyhow::Result<Self> {
        let mut lone = Self::new(lab, name)?;
        lone.keys.extend(lab.bucket.keys("archive"));
        lone.set("archiveIncarnation", name)
            .set("archiveIntervalMillis", "1000");
        Ok(lone)
    }

    /// The same for a broker that restores the incarnation `source` first.
    pub(super) fn restoring(lab: &'a Lab, name: &str) -> anyhow::Result<Self> {
        let mut lone = Self::archiving(lab, name)?;
        lone.keys.extend(lab.bucket.keys("restore"));
        lone.set("restoreIncarnation", "source");
        Ok(lone)
    }

    /// A running broker with the load's topic, which archives as the incarnation `source`.
    pub(super) fn source(lab: &'a Lab) -> anyhow::Result<Self> {
        let mut lone = Self::archiving(lab, "source")?;
        lone.serve_topic()?;
        Ok(lone)
    }

    /// Sets a key for the next start.
    pub fn set(&mut self, key: &str, value: &str) -> &mut Self {
        self.keys.insert(key.to_owned(), value.to_owned());
        self
    }

    /// The broker's configuration, with this store folder.
    pub(super) fn conf(&self, store: &Path) -> anyhow::Result<String> {
        let keys = self.keys.iter();
        let keys: Vec<_> = keys.map(|(key, it)| (key.as_str(), it.clone())).collect();
        let port = self.address.parse::<SocketAddr>()?.port();
        Ok(broker_conf(port, store, &keys))
    }

    /// Kills the broker if it runs, starts it, and does not wait for it.
    pub fn begin(&mut self) -> anyhow::Result<()> {
        let conf = self.conf(&self.group.cluster.data_of(&self.address))?;
        let command = self.lab.bucket.command(program()?);
        let nodes = &mut self.group.cluster;
        nodes.run(command, Role::Broker, self.address.clone(), conf)
    }

    /// The same, and waits until it takes connections.
    pub(super) fn serve(&mut self) -> anyhow::Result<()> {
        self.begin()?;
        await_port(&self.address).with_context(|| self.group.cluster.log_tail())
    }

    /// The same, and creates the load's topic.
    pub fn serve_topic(&mut self) -> anyhow::Result<()> {
        self.serve()?;
        self.group.create_topic()
    }

    /// Kills the broker and deletes its volume.
    pub fn destroy(&mut self) -> anyhow::Result<()> {
        self.group.cluster.end(&self.address, End::Kill)?;
        Ok(std::fs::remove_dir_all(
            self.group.cluster.data_of(&self.address),
        )?)
    }

    pub(super) fn name_server(&self) -> String {
        self.group.cluster.addresses(Role::NameServer).concat()
    }

    /// The whole response of the broker's HTTP port.
    pub(super) fn http_get(&self, path: &str) -> anyhow::Result<String> {
        http_get(&one_below(&self.address), path)
    }

    /// Waits until the status of the broker's restore meets a condition, and returns it.
    pub(super) fn await_restore(
        &self,
        what: &str,
        holds: impl Fn(&RestoreStatus) -> bool,
    ) -> anyhow::Result<RestoreStatus> {
        until_done(LIMIT, what, || {
            let response = self.http_get("/restore")?;
            let (_, body) = response.split_once("\r\n\r\n").unwrap_or_default();
            let status = RestoreStatus::from_json(body.as_bytes())?;
            anyhow::ensure!(holds(&status), "{status:?}");
            Ok(status)
        })
        .with_context(|| self.group.cluster.log_tail())
    }

    /// Fails if the broker takes connections of clients.
    pub(super) fn expect_closed(&self) -> anyhow::Result<()> {
        let is_open = std::net::TcpStream::connect(&self.address).is_ok();
        anyhow::ensure!(!is_open, "the broker serves before its restore has ended");
        Ok(())
    }
}
