//! `minInSyncReplicas` is changed in running broker processes.

use crate::process::End;
use crate::suite::fixtures::group::{Processes as _, Role};
use crate::suite::fixtures::trio::Trio;
use crate::suite::fixtures::wire::Sent;
use rmq_admin::ConfigMap;
use std::time::Duration;

const KEY: &str = "minInSyncReplicas";
/// Longer than a send waits for replicas.
const SEND: Duration = Duration::from_secs(5);
const WITHIN: Duration = Duration::from_mins(1);

/// Both replicas are killed. The minimum is lowered, outlasts a restart of the master, and is raised again.
pub(super) fn lowered_and_raised() -> anyhow::Result<String> {
    let mut trio = Trio::start(None, &[("inSyncReplicas", "2"), (KEY, "2")])?;
    trio.await_whole()?;
    let master = trio.master()?;
    await_sends(&trio, &master, true)?;
    for member in trio.group.cluster.addresses(Role::Broker) {
        if member != master {
            trio.group.cluster.end(&member, End::Kill)?;
        }
    }
    trio.group.await_set(1, "only the master is in sync")?;
    await_sends(&trio, &master, false)?;
    set(&trio, &master, "1")?;
    await_sends(&trio, &master, true)?;
    trio.group.cluster.end(&master, End::Orderly)?;
    trio.group.cluster.start(&[&master])?;
    await_sends(&trio, &master, true)?;
    set(&trio, &master, "2")?;
    await_sends(&trio, &master, false)?;
    Ok(String::new())
}

fn set(trio: &Trio, broker: &str, value: &str) -> anyhow::Result<()> {
    let group = &trio.group;
    let keys = ConfigMap::from([(KEY.to_owned(), value.to_owned())]);
    Ok(group
        .runtime
        .block_on(group.admin.set_broker_config(broker, &keys))?)
}

fn await_sends(trio: &Trio, master: &str, are_stored: bool) -> anyhow::Result<()> {
    let group = &trio.group;
    let what = if are_stored {
        "a send is stored"
    } else {
        "a send is refused"
    };
    crate::until(WITHIN, what, || {
        let sent = group.runtime.block_on(group.wire.send(master, 0, SEND));
        Ok(sent.is_ok_and(|sent| matches!(sent, Sent::Stored(..)) == are_stored))
    })
}
