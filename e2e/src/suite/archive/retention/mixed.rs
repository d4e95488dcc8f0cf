//! Changes in a group of which one member still runs release 0.2.0.

use super::super::lab::{CLUSTER, GROUP, LIMIT, Lab};
use super::aging::BRIEF;
use super::feed::{Feed, Link};
use super::{FILE_BYTES, LONG};
use crate::cluster::program;
use crate::poll::{until, until_done};
use crate::process::End;
use crate::suite::durability::earlier::{self, FORMAT_3, Profile};
use crate::suite::fixtures::group::{Group, Role};
use crate::suite::fixtures::nodes::Nodes;
use crate::suite::fixtures::wire::send_request;
use std::fs;
use std::path::PathBuf;

const OLD: usize = 0;
const NEW: usize = 1;

struct Mixed {
    group: Group<Nodes>,
    /// The address and the binary of each member.
    members: Vec<(String, PathBuf)>,
}

impl Mixed {
    /// The old member is the master.
    fn start(lab: &Lab, lines: &str) -> anyhow::Result<Self> {
        let mut nodes = Nodes::new(CLUSTER, GROUP)?;
        nodes.folder = lab.folder("mixed")?;
        nodes.launch(Role::NameServer, None, &[])?;
        nodes.launch(Role::Controller, None, &[])?;
        let (mut group, mut members) = (Group::on(nodes)?, Vec::new());
        let keys = [
            ("allAckInSyncStateSet", "true".to_owned()),
            ("syncBrokerMetadataPeriod", "200".to_owned()),
            ("mappedFileSizeCommitLog", FILE_BYTES.to_string()),
        ];
        for binary in [earlier::binary(FORMAT_3, Profile::Debug)?, program()?] {
            let address = group.cluster.add(Role::Broker, None, &keys)?;
            group.cluster.start_as(&address, &binary, lines)?;
            members.push((address, binary));
            group.await_set(members.len(), "all members in sync")?;
        }
        group.create_topic()?;
        Ok(Self { group, members })
    }

    /// Afterwards the other member is the master.
    fn restart(&mut self, member: usize, lines: &str) -> anyhow::Result<()> {
        let (address, binary) = &self.members[member];
        self.group.cluster.end(address, End::Orderly)?;
        self.group
            .await_decided("the other member as master", |it| {
                it.master_address.as_ref() == Some(&self.members[1 - member].0)
            })?;
        self.group.cluster.start_as(address, binary, lines)?;
        self.await_replication()
    }

    /// A replica that restarts quickly stays in the set before it follows again, so the set alone proves nothing.
    /// A send is acknowledged only once every member of the set has it.
    fn await_replication(&self) -> anyhow::Result<()> {
        until_done(LIMIT, "an acknowledged send", || {
            Link::to(&self.group.routed_master()?)?.ask(send_request(0))
        })?;
        self.group.await_whole()
    }
}

pub(super) fn deletion(lab: &Lab) -> anyhow::Result<String> {
    let mut mixed = Mixed::start(lab, "")?;
    let keys = [
        ("brokerName", "upgraded".to_owned()),
        ("enableControllerMode", "false".to_owned()),
        ("mappedFileSizeCommitLog", FILE_BYTES.to_string()),
    ];
    mixed.group.cluster.launch(Role::Broker, None, &keys)?;
    let group = &mut mixed.group;
    until_done(LIMIT, "the other group", || {
        group.admin_verb(&["topic", "create", "again", "-b", "upgraded"])
    })?;
    let config = group.cluster.data_of(&mixed.members[NEW].0).join("config");
    until(LIMIT, "a replica that knows its master's release", || {
        let joined = fs::read_to_string(config.join("joined.json"));
        Ok(joined.is_ok_and(|it| it.contains(&i64::MAX.to_string())))
    })?;
    // Only the other group records this deletion.
    for verb in ["create", "delete", "create"] {
        group.admin_verb(&["topic", verb, "again"])?;
    }
    group.cluster.end(&mixed.members[OLD].0, End::Orderly)?;
    let successor = &mixed.members[NEW].0;
    let records = config.join("deletions.json");
    until(LIMIT, "a successor that has dealt with the record", || {
        Ok(fs::read_to_string(&records).is_ok_and(|it| it.contains("topic:again")))
    })?;
    let topic = "again".parse()?;
    let config = group
        .runtime
        .block_on(group.admin.topic_config(successor, &topic))?;
    anyhow::ensure!(config.is_some(), "the successor has deleted the new topic");
    Ok("the new topic is kept".to_owned())
}

pub(super) fn moved_archive(lab: &Lab) -> anyhow::Result<String> {
    let (first, second) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let [before, after] = [&first, &second].map(|it| {
        format!(
            "archiveUrl=file://{}\narchiveIncarnation=i\narchiveIntervalMillis=500\n",
            it.path().display()
        )
    });
    let (mut mixed, mut feed) = (Mixed::start(lab, &before)?, Feed::new("audit", 1));
    let group = &mixed.group;
    group.create(&BRIEF, &[])?;
    group.create(&feed, &LONG)?;
    Link::to(&group.routed_master()?)?.send(&mut feed, 8)?;
    let members = mixed.members.iter();
    let volumes = members.map(|(it, _)| (it.clone(), group.cluster.data_of(it)));
    group.expire(&volumes.collect(), FILE_BYTES)?;

    // Each member leads in the new archive before the old one is upgraded.
    for member in [NEW, OLD, NEW] {
        mixed.restart(member, &after)?;
        mixed
            .group
            .await_archive("a catalogue", |it| it.window.is_some())?;
    }
    mixed.members[OLD].1 = program()?;
    mixed.restart(OLD, "")?;
    Link::to(&mixed.group.routed_master()?)?.read(&feed)?;
    mixed.group.await_archive("the end of the copy", |it| {
        it.compacted_bytes > 0 && it.source.is_none() && it.gaps.is_empty()
    })?;
    drop(first);
    mixed.restart(NEW, "")?;
    Link::to(&mixed.group.routed_master()?)?.read(&feed)?;
    Ok(format!("{} messages have moved", feed.length()))
}
