//! The docker command, and its daemon where none runs.
//!
//! **Invariant:** a daemon that was running is left running; one that was started here is ended with
//! its owner. If this process is interrupted or killed, that daemon ends after the children that have a lease on it.
//! No registry is asked but for the image of the nodes.

use super::command;
use super::command::Progress;
use super::tools;
use crate::process::Process;
use std::io::{PipeWriter, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const START: Duration = Duration::from_mins(1);
/// Bit of `CAP_SYS_RESOURCE`, without which Docker before 23 cannot start privileged containers.
const SYS_RESOURCE: u64 = 1 << 24;
/// Becomes the daemon, beside a watcher that ends it when the last writer closes standard input without a line.
const WATCHED_DAEMON: &str =
    r#"exec 3<&0 </dev/null; (read -r _ <&3 || kill 0) >/dev/null & exec dockerd "$@" 3<&-"#;

/// A daemon that answers.
#[derive(Debug)]
pub(super) struct Docker {
    started: Option<Daemon>,
}

/// A daemon that was started here.
#[derive(Debug)]
struct Daemon {
    process: Process,
    input: PipeWriter,
}

impl Docker {
    /// Finds the daemon, or starts it where that is allowed.
    pub(super) fn ready(logs: &Path, progress: Progress) -> anyhow::Result<Self> {
        if answers() {
            return Ok(Self { started: None });
        }
        anyhow::ensure!(
            is_root(),
            "no docker daemon answers: start it, or run this as root with docker installed"
        );
        progress.say("starting a docker daemon");
        let mut command = Command::new("sh");
        command.args(["-c", WATCHED_DAEMON, "sh"]);
        // Ctrl-C must not end it before the containers are removed.
        command.process_group(0);
        if lacks_capability() {
            let runtime = tools::bounded_runtime()?;
            let runtime = format!("bound={}", runtime.display());
            command.args(["--add-runtime", &runtime, "--default-runtime", "bound"]);
        }
        let (reader, input) = std::io::pipe()?;
        let log = logs.join("dockerd.log");
        let process = Process::start_with_input("dockerd", command, &log, reader.into())?;
        let docker = Self {
            started: Some(Daemon { process, input }),
        };
        command::until(START, "an answer of the docker daemon", || Ok(answers()))
            .map_err(|error| error.context(docker.log_tail()))?;
        Ok(docker)
    }

    /// Leaves a daemon that was started here running.
    pub(super) fn keep(&mut self) -> anyhow::Result<()> {
        if let Some(Daemon { process, mut input }) = self.started.take() {
            writeln!(input, "keep")?;
            std::mem::forget(process);
        }
        Ok(())
    }

    /// A descriptor that the children inherit which start while it is open. The daemon then outlives them.
    pub(super) fn lease(&self) -> anyhow::Result<Option<OwnedFd>> {
        let input = self.started.as_ref().map(|daemon| &daemon.input);
        Ok(input.map(rustix::io::dup).transpose()?)
    }

    fn log_tail(&self) -> String {
        let tail = self.started.as_ref().map(|it| it.process.log_tail());
        tail.unwrap_or_default()
    }
}

/// `docker` with these words.
pub(super) fn docker(words: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new("docker");
    command.args(words);
    command::output(command, None).map(|text| text.trim().to_owned())
}

/// The host's id of a container's first process, through which its namespaces can be entered.
pub(super) fn process_id(container: &str) -> anyhow::Result<u32> {
    Ok(docker(&["inspect", "-f", "{{.State.Pid}}", container])?.parse()?)
}

/// Puts an archive into the store of a node's containerd.
pub(super) fn load_into_node(node: &str, archive: &Path) -> anyhow::Result<()> {
    let file = std::fs::File::open(archive)?;
    let mut command = Command::new("docker");
    command.args([
        "exec", "-i", node, "ctr", "-n", "k8s.io", "images", "import",
    ]);
    command.args(["--digests=false", "-"]).stdin(file);
    let output = command.output()?;
    anyhow::ensure!(
        output.status.success(),
        "{node} does not take {}: {}",
        archive.display(),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

pub(super) fn answers() -> bool {
    docker(&["version", "--format", "{{.Server.Version}}"]).is_ok()
}

pub(super) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

fn lacks_capability() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let bounding = status.lines().find_map(|line| line.strip_prefix("CapBnd:"));
    let bits = bounding.and_then(|digits| u64::from_str_radix(digits.trim(), 16).ok());
    bits.is_some_and(|bits| bits & SYS_RESOURCE == 0)
}
