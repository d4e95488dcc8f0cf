//! The suite `outages`: lost controllers and replicas as tools and alerts report them, servers that run out of open
//! files or inodes, and a volume that is mounted again.
//!
//! **Invariant:** every limit and mount applies only to the processes of its test.

mod open_files;
mod reports;
mod volume;

use crate::cluster::{Cluster, manifest, program};
use crate::process::output;
use crate::suite::{Case, Chosen};
use std::process::Command;
use std::time::Duration;

type Play = fn() -> anyhow::Result<String>;

const LIMIT: Duration = Duration::from_mins(1);

pub(super) const TESTS: &[(&str, Play)] = &[
    (
        "the critical alert fires when only the controllers' leader is left",
        || reports::one_controller_left(reports::Survivor::Leader),
    ),
    (
        "the critical alert fires when only a following controller is left",
        || reports::one_controller_left(reports::Survivor::Follower),
    ),
    (
        "the status warns while a pair has no successor",
        reports::no_successor,
    ),
    (
        "idle connections leave every server the open files that it needs",
        open_files::play,
    ),
    (
        "a crashed store is trusted in a new container, and not on a volume that was mounted again",
        volume::mounted_again,
    ),
    (
        "a volume without free inodes is reported as such",
        volume::no_inodes,
    ),
];

const PAIR: &str = "proxy: {replicas: 1}, brokers: {groups: 1, replicasPerGroup: 1}";

pub(super) fn run(chosen: &Chosen) -> Vec<Case> {
    chosen.side_by_side(TESTS, |(_, play)| play())
}

/// A pair with three controllers and a proxy, started by `command`.
fn start_pair(command: Command) -> anyhow::Result<Cluster> {
    let cluster = Cluster::builder(manifest::cluster("shop", PAIR))
        .command(command)
        .without_console()
        .kept_on_failure()
        .start()?;
    crate::until(LIMIT, "both members are in sync", || {
        Ok(admin(&cluster, "status").is_ok_and(|status| status.contains("2/2")))
    })?;
    Ok(cluster)
}

/// The error has all that the command printed.
fn admin(cluster: &Cluster, line: &str) -> anyhow::Result<String> {
    let mut command = Command::new(program()?);
    command.args(["admin", "-n", &cluster.name_servers()]);
    output(command.args(line.split(' ')))
}

fn get(address: &str, path: &str) -> anyhow::Result<String> {
    let mut curl = Command::new("curl");
    curl.args(["-sSf", "--noproxy", "*", "--max-time", "20"]);
    output(curl.arg(format!("http://{address}{path}")))
}

/// The value of a metric's first series.
fn metric(address: &str, name: &str) -> anyhow::Result<Option<u64>> {
    let text = get(address, "/metrics")?;
    let line = text.lines().find(|line| line.starts_with(name));
    Ok(line.and_then(|line| line.rsplit(' ').next()?.parse().ok()))
}
