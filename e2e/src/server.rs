//! Single servers of ours beside a cluster that something else runs, and the wait for any server's port.
//!
//! **Invariant:** a server listens on a free port of loopback, and is killed when its process is dropped.

use crate::cluster::program;
use crate::ports;
use crate::process::Process;
use crate::target::one_below;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const START: Duration = Duration::from_mins(2);

/// A server that is ready.
#[derive(Debug)]
pub struct Server {
    pub process: Process,
    pub address: String,
}

impl Server {
    pub fn name_server(folder: &Path) -> anyhow::Result<Self> {
        let command = role_command("namesrv", folder)?;
        Self::start_at(free_address()?, "namesrv", command, folder)
    }

    /// A proxy with these keys. Clients of the remoting protocol find it one port below its address.
    pub fn proxy(
        folder: &Path,
        name_servers: &str,
        keys: &[(&str, String)],
    ) -> anyhow::Result<Self> {
        let address = free_address()?;
        let remoting: std::net::SocketAddr = one_below(&address).parse()?;
        let mut command = role_command("proxy", folder)?;
        command.args(["-n", name_servers]);
        command.arg(format!("remotingListenPort={}", remoting.port()));
        command.args(keys.iter().map(|(key, value)| format!("{key}={value}")));
        Self::start_at(address, "proxy", command, folder)
    }

    /// Any command that takes `--listen` and `--ready-line`. Its log is `NAME.log` in the folder.
    pub fn start(name: &str, command: Command, folder: &Path) -> anyhow::Result<Self> {
        Self::start_at(free_address()?, name, command, folder)
    }

    fn start_at(
        address: String,
        name: &str,
        mut command: Command,
        folder: &Path,
    ) -> anyhow::Result<Self> {
        command.args(["--ready-line", "--listen", &address]);
        let log = folder.join(format!("{name}.log"));
        let mut process = Process::start(name, command, &log)?.disposable();
        process.wait_for_line(START, "ready line", |_| Some(()))?;
        Ok(Self { process, address })
    }
}

/// Waits until a server takes connections.
pub fn await_port(address: &str) -> anyhow::Result<()> {
    crate::until(START, &format!("a server at {address}"), || {
        Ok(TcpStream::connect(address).is_ok())
    })
}

fn free_address() -> anyhow::Result<String> {
    Ok(format!("127.0.0.1:{}", ports::free()?))
}

fn role_command(role: &str, folder: &Path) -> anyhow::Result<Command> {
    let mut command = Command::new(program()?);
    command.args([role, "--http", "127.0.0.1:0", "--data"]);
    command.arg(folder.join(role));
    Ok(command)
}
