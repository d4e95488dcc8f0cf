//! Our brokers in a group whose controller is the Java one, while the official client goes on.
//!
//! **Invariant:** nothing here is ours but the NameServer and the brokers. A Java controller grants no
//! lease and looks for the dead every five seconds: times are its own.

use super::java::Endurance;
use crate::java::JavaTools;
use crate::poll::until_done;
use crate::process::End;
use crate::suite::fixtures::group::{Group, Processes as _, Role};
use crate::suite::fixtures::nodes::Nodes;
use std::time::Duration;

const TOPIC: &str = "ruled";
const CREATE: &[&str] = &["topic", "create", TOPIC, "-q", "4"];
const MOVED: Duration = Duration::from_mins(2);

pub(super) fn play(tools: &JavaTools) -> anyhow::Result<String> {
    let mut nodes = Nodes::new("Ruled", "ruled-by-java")?;
    let name_server = nodes.launch(Role::NameServer, None, &[])?;
    let controller = nodes.launch(Role::Controller, Some(tools), &[])?;
    let mut group = Group::on(nodes)?;
    for members in 1..=2 {
        let keys = [("allAckInSyncStateSet", "true".to_owned())];
        group.cluster.launch(Role::Broker, None, &keys)?;
        group.await_set(members, "all members in sync")?;
    }
    until_done(MOVED, "a topic", || group.admin_verb(CREATE))?;
    let mut client = Endurance::start(tools, &name_server, TOPIC, group.cluster.folder.path())?;
    let first = group.master_address()?;
    group.cluster.end(&first, End::Kill)?;
    group.await_decided("another master", |decided| {
        let master = decided.master_address.as_ref();
        master.is_some_and(|master| !master.is_empty() && *master != first)
    })?;
    group.cluster.start(&[&first])?;
    group.await_set(2, "all members in sync")?;
    let said = client.finish()?;
    after_everybody_was_gone(&mut group, &controller)?;
    Ok(said.to_string())
}

/// The controller comes back with a master that has restarted, and so declines its epoch. Then it has
/// none, and waits to be asked.
fn after_everybody_was_gone(group: &mut Group<Nodes>, controller: &str) -> anyhow::Result<()> {
    let master = group.master_address()?;
    let nodes = &mut group.cluster;
    nodes.end(controller, End::Kill)?;
    for broker in nodes.addresses(Role::Broker) {
        nodes.end(&broker, End::Kill)?;
    }
    nodes.start(&[controller])?;
    nodes.start(&[&master])?;
    until_done(MOVED, "a master takes changes", || group.admin_verb(CREATE)).map(drop)
}
