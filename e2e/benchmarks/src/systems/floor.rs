//! The floor: `rocketmq bench floor`, alone or as a group.
//!
//! **Invariant:** it gets the same load and flush mode as our brokers. Its master is also its NameServer.

use super::rocketmq::delay_flushes;
use super::servers::{Servers, addresses};
use super::{Endpoints, Flush, Setup};
use rmq_e2e::cluster::program;
use std::process::Command;

pub(super) fn start(servers: &mut Servers, setup: &Setup) -> anyhow::Result<Endpoints> {
    let binary = std::env::var_os("E2E_FLOOR_BIN").map_or_else(program, |it| Ok(it.into()))?;
    let addresses = addresses(setup.members())?;
    // The master connects to its replicas, so it starts last.
    for (member, address) in addresses.iter().enumerate().rev() {
        let name = format!("floor-{member}");
        let home = servers.home(&name, "")?;
        let mut command = Command::new(&binary);
        command.args(["bench", "floor", "--addr", address]);
        if member == 0 {
            command.args(addresses[1..].iter().map(|it| format!("--replica={it}")));
        } else {
            command.arg("--follow");
        }
        if setup.flush != Flush::Async {
            command
                .args(["--flush=sync", "--file"])
                .arg(home.join("log"));
        }
        delay_flushes(&mut command, setup.flush, &home)?;
        servers.launch(&name, address, command)?;
        servers.await_ports(std::slice::from_ref(address))?;
    }
    Ok(Endpoints {
        bootstrap: addresses[0].clone(),
        master: addresses[0].clone(),
        ..Endpoints::default()
    })
}
