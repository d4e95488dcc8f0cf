//! The replicated floor: three processes that do only the work that no group of brokers could skip.
//!
//! **Invariant:** it gets the same client as our group. Its master is also its NameServer.

use super::load::java_client;
use super::servers::{Kind, Servers, addresses};
use rmq_e2e::cluster::project_root;
use rmq_e2e::process::output;
use std::path::PathBuf;
use std::process::Command;

/// Returns the command of the load's client.
pub(super) fn start(servers: &mut Servers) -> anyhow::Result<Command> {
    let (binary, addresses) = (binary()?, addresses()?);
    for (member, address) in addresses.iter().enumerate().rev() {
        let mut command = Command::new(&binary);
        if member == 0 {
            command.args(["master", address, "--queues=8"]);
            command.args(addresses[1..].iter().map(|it| format!("--replica={it}")));
        } else {
            command.args(["replica", address]);
        }
        let home = servers.home(&format!("floor-{member}"), "")?;
        servers.launch(Kind::Broker, &home, command)?;
        servers.await_ports(std::slice::from_ref(address))?;
    }
    java_client(servers, "rocketmq", &addresses[0])
}

fn binary() -> anyhow::Result<PathBuf> {
    if let Some(path) = std::env::var_os("E2E_FLOOR_BIN") {
        return Ok(path.into());
    }
    // With these packages, the dependencies are those of the release build.
    let build = "build --release -p rocketmq -p rmq-features -p rmq-bench --example group_floor";
    output(
        Command::new(env!("CARGO"))
            .args(build.split(' '))
            .current_dir(project_root()),
    )?;
    let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    Ok(project_root()
        .join(target)
        .join("release/examples/group_floor"))
}
