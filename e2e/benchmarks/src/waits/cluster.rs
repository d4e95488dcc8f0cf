//! The cluster that `waits` disturbs: a group of three in controller mode, and a proxy of the same system.
//!
//! **Invariant:** it counts as started when every member is in sync and messages flow for every client.

use crate::host::let_pass;
use crate::systems::System;
use rmq_e2e::java::{JavaTools, start_gateway};
use rmq_e2e::process::{End, Process};
use rmq_e2e::server::Server;
use rmq_e2e::suite::fixtures::group::{Processes as _, Role};
use rmq_e2e::suite::fixtures::trio::{CLUSTER, Setup, Trio};
use rmq_e2e::suite::unnoticed::{Applications, Endpoints, now};
use std::time::Duration;

pub(super) struct Cluster {
    _proxy: Process,
    pub(super) trio: Trio,
}

impl Cluster {
    pub(super) fn start(
        system: System,
        setup: &Setup,
        start_clients: impl FnOnce(&Endpoints) -> anyhow::Result<Applications>,
    ) -> anyhow::Result<(Self, Applications)> {
        // The load is light, and six JVMs with the optimising compiler would saturate a small host.
        let java = (system == System::Java).then(JavaTools::prepare_with_proxy);
        let java = java.transpose()?;
        let trio = Trio::start_with(java.as_ref(), setup)?;
        Applications::create_topics(|arguments| trio.group.admin_verb(arguments).map(drop))?;
        let nodes = &trio.group.cluster;
        let name_servers = nodes.addresses(Role::NameServer).join(";");
        let (process, proxy) = if let Some(tools) = &java {
            start_gateway(tools, nodes.folder.path(), &name_servers, CLUSTER)?
        } else {
            let proxy = Server::proxy(nodes.folder.path(), &name_servers, &[])?;
            (proxy.process, proxy.address)
        };
        let mut load = start_clients(&Endpoints {
            name_servers,
            proxy,
            network_of: None,
        })?;
        // A Java replica copies topics, groups and request modes from its master every ten seconds.
        let_pass(Duration::from_secs(11));
        trio.await_whole()?;
        load.await_flow()?;
        let cluster = Self {
            _proxy: process.disposable(),
            trio,
        };
        Ok((cluster, load))
    }

    /// Kills the master and starts it again at once. Returns the time of that start.
    pub(super) fn kill_master(&mut self) -> anyhow::Result<u64> {
        self.trio.await_whole()?;
        let master = self.trio.master()?;
        let nodes = &mut self.trio.group.cluster;
        nodes.end(&master, End::Kill)?;
        let started = now();
        nodes.start(&[&master])?;
        self.trio.await_whole()?;
        Ok(started)
    }
}
