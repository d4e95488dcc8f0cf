//! The clusters and the official clients of the suite `stalls`.
//!
//! **Invariant:** a test draws only its I/O threads; the kind of group decides the flush mode.

use crate::cluster::{manifest, program};
use crate::suite::durability::rig::Rig;
use crate::suite::unnoticed::{Applications, Endpoints, EventReport};
use crate::variant;
use rmq_testing::Flush;
use std::time::Duration;

/// One for each protocol.
const TOPICS: [&str; 2] = ["java5-plain", "grpc-plain"];
/// As with the default size, no log file fills during a test. The checker reads whole files.
pub(super) const LARGE_FILES: &str = "mappedFileSizeCommitLog: '33554432'";

/// The settings of a broker group.
#[derive(Clone, Copy, Debug)]
pub(in crate::suite) enum Kind {
    /// As in `examples/production.yaml`: three members, `minInSync: 2` and `flush: Sync`.
    Production,
    /// A master and a replica with the defaults.
    Pair,
    /// Five members, `minInSync: 3` and `flush: Sync`.
    ProductionOfFive,
    /// Five members with the defaults.
    Five,
}

impl Kind {
    pub(super) fn start(self) -> anyhow::Result<Rig> {
        self.start_with(1, LARGE_FILES)
    }

    /// Starts so many groups with these broker keys. Only the first group has topics.
    pub(super) fn start_with(self, groups: usize, keys: &str) -> anyhow::Result<Rig> {
        self.launch(groups, 3, keys)
    }

    pub(super) fn start_with_controllers(self, controllers: usize) -> anyhow::Result<Rig> {
        self.launch(1, controllers, LARGE_FILES)
    }

    fn launch(self, groups: usize, controllers: usize, keys: &str) -> anyhow::Result<Rig> {
        let (flush, members) = match self {
            Self::Production => (
                Flush::Sync,
                "replicasPerGroup: 2, replication: {ack: Quorum, minInSync: 2}",
            ),
            Self::Pair => (Flush::Async, "replicasPerGroup: 1"),
            Self::ProductionOfFive => (
                Flush::Sync,
                "replicasPerGroup: 4, replication: {ack: Quorum, minInSync: 3}",
            ),
            Self::Five => (Flush::Async, "replicasPerGroup: 4"),
        };
        variant::keep_flush(flush);
        let fields = format!(
            "nameServer: {{replicas: 2}}, controller: {{replicas: {controllers}}}, proxy: {{replicas: 1}}, \
             brokers: {{groups: {groups}, {members}, config: {{{keys}}}}}"
        );
        Rig::start_preloaded(&manifest::cluster("stalls", &fields), &program()?)
    }

    /// Runs a test under the official clients too. `judge` gets what they saw of each of its events.
    pub(super) fn with_clients(
        self,
        judge: fn(&EventReport) -> anyhow::Result<String>,
        play: impl FnOnce(&Rig, &mut Applications) -> anyhow::Result<String>,
    ) -> anyhow::Result<String> {
        under_clients(self.start()?, judge, play)
    }
}

/// As [`Kind::with_clients`], on a cluster that runs already.
pub(super) fn under_clients(
    rig: Rig,
    judge: fn(&EventReport) -> anyhow::Result<String>,
    play: impl FnOnce(&Rig, &mut Applications) -> anyhow::Result<String>,
) -> anyhow::Result<String> {
    rig.judge(|rig| {
        create_topics(rig)?;
        let mut clients = start_clients(rig, rig.group().cluster.name_servers())?;
        rig.settle()?;
        let figures = play(rig, &mut clients).map_err(|error| error.context(clients.logs()))?;
        clients.through("the recovery", Duration::ZERO, || {
            rig.settle().map(|()| None)
        })?;
        Ok(format!("{figures}\n{}", finish(rig, clients, judge)?))
    })
}

pub(super) fn create_topics(rig: &Rig) -> anyhow::Result<()> {
    let group = rig.group();
    for topic in TOPICS {
        group.admin_verb(&[
            "topic",
            "create",
            topic,
            "-q",
            "4",
            "-b",
            group.name.as_str(),
        ])?;
        group.admin_verb(&["group", "create", topic])?;
    }
    Ok(())
}

/// The remoting client asks `name_servers` for its routes.
pub(super) fn start_clients(rig: &Rig, name_servers: String) -> anyhow::Result<Applications> {
    let endpoints = Endpoints {
        name_servers,
        proxy: rig.group().cluster.gateway().to_owned(),
        network_of: None,
    };
    Applications::start_on(&TOPICS, &endpoints)
}

/// Stops the clients, and returns a table for each event.
pub(super) fn finish(
    rig: &Rig,
    mut clients: Applications,
    judge: fn(&EventReport) -> anyhow::Result<String>,
) -> anyhow::Result<String> {
    let tables: anyhow::Result<Vec<String>> = clients.finish()?.iter().map(judge).collect();
    let tables = tables.map_err(|error| error.context(clients.logs()))?;
    clients.discard_logs()?;
    rig.group().kill_proxy()?;
    Ok(tables.join("\n") + "\nno message is missing")
}
