//! The events that applications should not notice, on any group of three.
//!
//! **Invariant:** an event starts and ends with every member in sync.

use super::applications::Applications;
use crate::process::End;
use std::time::Duration;

pub(super) const SWITCHOVER: &str = "two switchovers";
pub(super) const MASTER_KILLED: &str = "master killed and restarted";
pub(super) const ROLL: &str = "rolling restart";

/// Clients refresh their routes every 30 s. The move to the new route is part of an event.
pub const ROUTE_REFRESH: Duration = Duration::from_secs(31);
/// Much shorter than that, so that most clients still hold the route from before the first switchover.
const BETWEEN_SWITCHOVERS: Duration = Duration::from_secs(2);
/// Longer than the 3 s after which clients time out a send or repeat a pull.
pub(crate) const AFTERMATH: Duration = Duration::from_secs(4);

/// A broker group of three, whose members are named by their addresses.
pub trait Servers {
    fn members(&self) -> Vec<String>;
    fn master(&self) -> anyhow::Result<String>;
    fn switch_over(&mut self, to: &str) -> anyhow::Result<()>;
    /// Ends a member and starts it again in place. Returns when its new process started, once all are in sync.
    fn restart(&mut self, member: &str, how: End) -> anyhow::Result<u64>;

    fn replicas(&self) -> anyhow::Result<Vec<String>> {
        let mut members = self.members();
        let master = self.master()?;
        members.retain(|member| *member != master);
        Ok(members)
    }
}

/// Makes each replica master in turn.
pub fn switch_over_twice(servers: &mut dyn Servers, load: &mut Applications) -> anyhow::Result<()> {
    let watch = ROUTE_REFRESH.saturating_sub(BETWEEN_SWITCHOVERS);
    load.through(SWITCHOVER, watch, || {
        for replica in servers.replicas()? {
            servers.switch_over(&replica)?;
            std::thread::park_timeout(BETWEEN_SWITCHOVERS);
        }
        Ok(None)
    })
}

pub fn kill_master(servers: &mut dyn Servers, load: &mut Applications) -> anyhow::Result<()> {
    load.through(MASTER_KILLED, AFTERMATH, || {
        let master = servers.master()?;
        servers.restart(&master, End::Kill).map(Some)
    })
}

/// Restarts the replicas, moves the master, and restarts the old master, as the operator does.
pub fn roll(servers: &mut dyn Servers, load: &mut Applications) -> anyhow::Result<()> {
    load.through(ROLL, AFTERMATH, || {
        let (master, replicas) = (servers.master()?, servers.replicas()?);
        for replica in &replicas {
            servers.restart(replica, End::Orderly)?;
        }
        if let Some(successor) = replicas.first() {
            servers.switch_over(successor)?;
        }
        servers.restart(&master, End::Orderly)?;
        Ok(None)
    })
}
