//! The program as tests run it: every process ends with its test, whatever the test does.

use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, ChildStderr, ChildStdout, Command, ExitStatus, Output, Stdio};
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

/// Longest wait for anything; only a failing test waits that long.
const PATIENCE: Duration = Duration::from_mins(1);
/// Longest life of a process: whoever waits for more of it then sees its end and fails. The floods of requests
/// need minutes on a busy host, and the test runner would end a test after fifteen.
const LIFE: Duration = Duration::from_mins(14);

/// The program with these arguments.
pub(crate) fn rocketmq(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rocketmq"));
    isolate(&mut command).args(args).stdin(Stdio::null());
    command
}

/// Keeps the settings of whoever runs the tests away from the program.
pub(crate) fn isolate(command: &mut Command) -> &mut Command {
    let home = Path::new(env!("CARGO_TARGET_TMPDIR")).join("home");
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"ROCKETMQ_") {
            command.env_remove(name);
        }
    }
    command
        .env_remove("RUST_LOG")
        .env_remove("NAMESRV_ADDR")
        .env("XDG_CONFIG_HOME", home.join("config"))
        .env("HOME", home)
}

/// Runs it to its end.
pub(crate) fn run(args: &[&str]) -> Output {
    outcome(&mut rocketmq(args))
}

pub(crate) fn outcome(command: &mut Command) -> Output {
    let command = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn().unwrap();
    let _guard = guard(child.id());
    child.wait_with_output().unwrap()
}

/// Ends a process that lives too long, unless what is returned was dropped before.
fn guard(process: u32) -> SyncSender<()> {
    let (guard, dropped) = sync_channel(0);
    std::thread::spawn(move || {
        if dropped.recv_timeout(LIFE) == Err(RecvTimeoutError::Timeout) {
            eprintln!("process {process} was killed: a test waited {LIFE:?} for it");
            let _ = kill_process(pid(process), Signal::KILL);
        }
    });
    guard
}

/// Runs it, wants a failure with exit code 1 and exactly one line, and gives the line.
#[track_caller]
pub(crate) fn refusal(args: &[&str]) -> String {
    refusal_of(&mut rocketmq(args))
}

#[track_caller]
pub(crate) fn refusal_of(command: &mut Command) -> String {
    let output = outcome(command);
    let text = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert_eq!(
        String::from_utf8(output.stdout).unwrap(),
        "",
        "nothing belongs on stdout"
    );
    let lines: Vec<&str> = text
        .lines()
        .filter(|line| line.starts_with("error: "))
        .collect();
    assert_eq!(lines.len(), 1, "one clear line, not: {text}");
    lines[0].trim_start_matches("error: ").to_owned()
}

/// A running process that is killed when the test ends.
pub(crate) struct Running {
    pub(crate) child: Child,
    stdout: BufReader<ChildStdout>,
    /// None once nobody reads it any more.
    stderr: Option<BufReader<ChildStderr>>,
    _guard: SyncSender<()>,
}

impl Running {
    pub(crate) fn start(args: &[&str]) -> Self {
        Self::start_by(&mut rocketmq(args))
    }

    /// Starts it as a command says, which becomes the program itself.
    pub(crate) fn start_by(command: &mut Command) -> Self {
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let stderr = Some(BufReader::new(child.stderr.take().unwrap()));
        let guard = guard(child.id());
        Self {
            child,
            stdout,
            stderr,
            _guard: guard,
        }
    }

    /// The next line of standard output; everything on standard error if there is none.
    #[track_caller]
    pub(crate) fn line(&mut self) -> String {
        let mut line = String::new();
        self.stdout.read_line(&mut line).unwrap();
        if line.is_empty() {
            let mut text = String::new();
            if let Some(stderr) = &mut self.stderr {
                let _ = stderr.read_to_string(&mut text);
            }
            panic!("it ended without a line: {text}");
        }
        line
    }

    /// The next line as JSON.
    #[track_caller]
    pub(crate) fn json(&mut self) -> serde_json::Value {
        serde_json::from_str(&self.line()).unwrap()
    }

    /// Reads standard error up to a line that holds `text`, and gives that line.
    #[track_caller]
    pub(crate) fn said(&mut self, text: &str) -> String {
        loop {
            let mut line = String::new();
            let stderr = self.stderr.as_mut().expect("nobody listens any more");
            let count = stderr.read_line(&mut line).unwrap();
            assert!(count > 0, "it ended without saying {text:?}");
            if line.contains(text) {
                return line;
            }
        }
    }

    /// Closes standard error, as `2>&1 | head` does after its lines.
    pub(crate) fn stop_listening(&mut self) {
        self.stderr = None;
    }

    /// Asks it to stop and waits; the rest of standard output must be empty.
    pub(crate) fn terminate(mut self) -> ExitStatus {
        signal(self.child.id(), Signal::TERM);
        let mut rest = String::new();
        self.stdout.read_to_string(&mut rest).unwrap();
        assert_eq!(rest, "");
        self.child.wait().unwrap()
    }

    /// Ends it without asking.
    pub(crate) fn kill(mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

impl Drop for Running {
    /// Stops it in order: the processes of a killed cluster would write into its folder when the test
    /// has removed it.
    fn drop(&mut self) {
        self.stderr = None;
        if matches!(self.child.try_wait(), Ok(None)) {
            let _ = kill_process(pid(self.child.id()), Signal::TERM);
            // A test may have failed while it held the process.
            let _ = kill_process(pid(self.child.id()), Signal::CONT);
        }
        let has_ended = || !matches!(self.child.try_wait(), Ok(None));
        rmq_testing::blocking::within(PATIENCE, Duration::from_millis(1), has_ended);
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn pid(raw: u32) -> Pid {
    Pid::from_raw(i32::try_from(raw).unwrap()).unwrap()
}

pub(crate) fn signal(process: u32, signal: Signal) {
    kill_process(pid(process), signal).unwrap();
}

/// Whether it runs; one that has ended and waits for its parent does not.
pub(crate) fn is_alive(process: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    let state = stat
        .rsplit(')')
        .next()
        .and_then(|rest| rest.trim().chars().next());
    test_kill_process(pid(process)).is_ok() && state != Some('Z')
}

/// Code and body of an answer of a health page.
pub(crate) fn get(addr: &str, path: &str) -> Option<(u16, String)> {
    let addr: SocketAddr = addr.parse().unwrap();
    let mut stream = TcpStream::connect(addr).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).ok()?;
    stream
        .write_all(
            format!("GET {path} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\n\r\n").as_bytes(),
        )
        .ok()?;
    let mut text = String::new();
    stream.read_to_string(&mut text).ok()?;
    let (head, body) = text.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
}

/// A file with this text.
pub(crate) fn write(dir: &Path, name: &str, text: &str) -> String {
    let path = dir.join(name);
    std::fs::write(&path, text).unwrap();
    path.display().to_string()
}

/// Compares a generated page of `docs/reference` with `text`, or writes it if `RMQ_GOLDEN=write` is set.
#[track_caller]
pub(crate) fn assert_reference_is_current(page: &str, text: &str) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference");
    let file = folder.join(page);
    if std::env::var_os("RMQ_GOLDEN").is_some_and(|value| value == "write") {
        std::fs::write(&file, text).unwrap();
    }
    let is_current = std::fs::read_to_string(&file).unwrap() == text;
    assert!(is_current, "{page} is stale: run `cargo xtask generate`");
}
