//! The official clients with right and wrong credentials, with and without TLS.
//!
//! **Invariant:** a refusal counts only if the client reports the server's reason and the topic is
//! unchanged. A timeout or a broken connection fails the test.

mod probe;
mod secured;

use super::{Case, Chosen, failover};
use crate::access::{APPLICATION, Login, ROOT};
use crate::process::Process;
use anyhow::Context as _;
use probe::{Port, Probe};
use secured::{NEIGHBOUR, Secured};
use std::path::Path;
use std::time::Duration;

const STEP_LIMIT: Duration = Duration::from_mins(2);
const MIXED: &str = "a mixed group with a Java broker enforces permissions under either master";

const JAVA: &[Probe] = &[Probe::Java5, Probe::JavaGrpc];
const OTHERS: &[Probe] = &[
    Probe::Java4,
    Probe::Spring,
    Probe::Mqadmin,
    Probe::GoRemoting,
    Probe::GoGrpc,
    Probe::Python,
    Probe::Node,
    Probe::Rust,
];

fn name(probe: Probe) -> String {
    format!("{probe:?} is served only with the right credentials and permissions")
}

pub(super) fn tests() -> Vec<String> {
    JAVA.iter().copied().map(name).collect()
}

pub(super) fn other_tests() -> Vec<String> {
    let probes = OTHERS.iter().copied().map(name);
    probes.chain([MIXED.to_owned()]).collect()
}

pub(super) fn run(chosen: &Chosen, log: &Path) -> anyhow::Result<Vec<Case>> {
    let mut cases = run_probes(chosen, log)?;
    if chosen.has(MIXED) {
        cases.push(Case::of(MIXED, failover::secured_mixed_group()));
    }
    Ok(cases)
}

fn run_probes(chosen: &Chosen, log: &Path) -> anyhow::Result<Vec<Case>> {
    let mut probes = [JAVA, OTHERS].concat();
    probes.retain(|probe| chosen.has(&name(*probe)));
    if probes.is_empty() {
        return Ok(Vec::new());
    }
    let (plain, tls) = (Secured::start(false)?, Secured::start(true)?);
    let mut cases = Vec::new();
    for probe in probes {
        let mut attempts = Attempt::all(probe, &plain);
        if probe.speaks_tls() {
            attempts.extend(Attempt::all(probe, &tls));
        }
        let name = name(probe);
        cases.push(Case::of(&name, play(probe, &attempts, &tls.ca(), log)));
    }
    cases.push(Case::of(
        "the logs hold the expected denials and no password",
        plain.check_logs(),
    ));
    Ok(cases)
}

/// One set of credentials at one port.
struct Attempt<'a> {
    name: String,
    cluster: &'a Secured,
    port: Port,
    login: Login,
    /// A part of the error that the client must report.
    refusal: Option<&'static str>,
}

impl<'a> Attempt<'a> {
    fn all(probe: Probe, cluster: &'a Secured) -> Vec<Self> {
        let right = if probe == Probe::Mqadmin {
            ROOT
        } else {
            APPLICATION
        };
        let unauthenticated = Some("authentication failed");
        let callers = [
            ("right", right, None),
            (
                "mistyped",
                Login {
                    password: "mistyped",
                    ..right
                },
                unauthenticated,
            ),
            (
                "anonymous",
                Login {
                    user: "",
                    password: "",
                },
                unauthenticated,
            ),
            ("unauthorized", NEIGHBOUR, Some("no permission")),
        ];
        let transport = transport(cluster);
        let at = |&port: &Port| {
            callers.map(|(caller, login, refusal)| Self {
                name: format!("probe-{probe:?}-{port:?}-{transport}-{caller}"),
                cluster,
                port,
                login,
                refusal,
            })
        };
        probe.ports().iter().flat_map(at).collect()
    }

    fn argument(&self) -> String {
        let Login { user, password } = self.login;
        let (address, transport) = (self.cluster.address(self.port), transport(self.cluster));
        format!("{},{address},{transport},{user},{password}", self.name)
    }

    fn check(&self, step: &str, results: &[String]) -> anyhow::Result<()> {
        let start = format!("{} {step} ", self.name);
        let outcome = results
            .iter()
            .find_map(|line| line.strip_prefix(&start))
            .context("no result")?;
        let is_expected = self
            .refusal
            .map_or(outcome == "ok", |reason| outcome.contains(reason));
        anyhow::ensure!(
            is_expected,
            "expected {}, got {outcome:.600}",
            self.refusal.unwrap_or("ok")
        );
        if step == "send" {
            let stored = self.cluster.has_grown(&self.name)?;
            anyhow::ensure!(
                stored == self.refusal.is_none(),
                "stored is {stored} after: {outcome}"
            );
        }
        Ok(())
    }
}

fn transport(cluster: &Secured) -> &'static str {
    if cluster.tls { "tls" } else { "plain" }
}

fn play(probe: Probe, attempts: &[Attempt<'_>], ca: &Path, log: &Path) -> anyhow::Result<String> {
    let steps: &[&str] = if probe == Probe::Mqadmin {
        &["administer"]
    } else {
        &["send", "receive"]
    };
    let home = tempfile::tempdir()?;
    let mut command = probe.command(home.path(), ca)?;
    for attempt in attempts {
        attempt.cluster.seed(&attempt.name)?;
        command.arg(attempt.argument());
    }
    let mut process = Process::start("the probe", command, log)?.disposable();
    let mut results = Vec::new();
    while results.len() < attempts.len() * steps.len() {
        let result = process.wait_for_line(STEP_LIMIT, "result", |line| {
            line.strip_prefix("RESULT ").map(str::to_owned)
        });
        results.push(result.with_context(|| format!("after {:?}", results.last()))?);
    }
    let mut failures = Vec::new();
    for attempt in attempts {
        for step in steps {
            if let Err(error) = attempt.check(step, &results) {
                failures.push(format!("{} {step}: {error:#}", attempt.name));
            }
        }
    }
    anyhow::ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(format!("{} combinations", attempts.len()))
}
