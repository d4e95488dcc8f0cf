//! The suite `kubernetes`: what is promised of RocketMQ on Kubernetes, on a real cluster.
//!
//! **Invariant:** the cluster is had once and shared; each promise has a file in `promises/`, works
//! in namespaces of its own or of its stage, and says the figure that it found.

mod api;
pub(crate) mod charts;
mod cluster;
mod command;
mod container;
mod crashes;
mod cut;
mod docker;
mod earlier;
pub(crate) mod interruptions;
mod inventory;
mod minio;
mod namespace;
mod no_room;
mod node_image;
mod operator;
mod outage;
mod own;
mod pod;
pub(crate) mod program;
mod promises;
mod relay;
pub(crate) mod release;
mod rocketmq;
mod skew;
mod small_disk;
mod source;
mod tools;
mod writes;

use crate::lanes::side_by_side;
use crate::suite::unnoticed::EventReport;
use crate::suite::{Case, Chosen, NotHere, Outcome};
use cluster::KubeCluster;
use promises::{Promise, Shared};
use source::Source;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::time::Instant;

/// What came of a promise: figures of a success.
type Found = anyhow::Result<String>;

/// Which tests a cluster is started for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Set {
    Usual,
    /// They take too long for every run.
    Soaks,
}

/// The tests after the first ones; those in the middle run side by side.
fn turns(set: Set) -> [&'static [Promise]; 3] {
    if set == Set::Soaks {
        [&[], promises::SOAKS, &[]]
    } else {
        [promises::EARLY, promises::TOGETHER, promises::LATE]
    }
}

pub(crate) fn tests(set: Set) -> Vec<String> {
    let all = promises::FIRST
        .iter()
        .chain(turns(set).into_iter().flatten());
    all.map(Promise::title).collect()
}

/// Gets a cluster and runs the chosen tests. A cluster that does not start is an error.
pub(crate) fn run(set: Set, chosen: &Chosen) -> anyhow::Result<Vec<Case>> {
    let first: Vec<&Promise> = promises::FIRST.iter().collect();
    let is_chosen = |promise: &&Promise| chosen.has(&promise.title());
    let [early, together, late]: [Vec<&Promise>; 3] =
        turns(set).map(|turn| turn.iter().filter(is_chosen).collect());
    let cluster = KubeCluster::ready(&Source::from_environment()?)?;
    let try_series = |series: &&[&Promise]| -> Vec<Case> {
        let mut shared = Shared::default();
        let cases = series
            .iter()
            .map(|promise| try_one(&cluster, promise, &mut shared));
        cases.collect()
    };
    let mut cases: Vec<Case> = series(&first).iter().flat_map(try_series).collect();
    if cases.iter().all(|case| case.outcome != Outcome::Failed) {
        cases.extend(series(&early).iter().flat_map(try_series));
        cases.extend(side_by_side(&series(&together), try_series).concat());
        cases.extend(series(&late).iter().flat_map(try_series));
    }
    cases.extend(finish(cluster));
    Ok(cases)
}

/// Removes the cluster, with the checks that belong to no single test.
fn finish(cluster: KubeCluster) -> Vec<Case> {
    let Ok(own) = cluster.own() else {
        return Vec::new();
    };
    let is_kept = own.is_kept();
    let case = |name, checked: anyhow::Result<()>| Case::of(name, checked.map(|()| String::new()));
    let crashes = cluster.crashes.check();
    let mut cases = vec![case("no server crashed after its test", crashes)];
    if !is_kept {
        let name = "the cluster leaves no container, volume, network or iptables rule";
        cases.push(case(name, cluster.remove()));
    }
    cases
}

/// What a frozen node costs default clients, in each of so many runs, on a new cluster with the tested binary.
pub fn frozen_node_reports(runs: u32) -> anyhow::Result<Vec<EventReport>> {
    let cluster = KubeCluster::with_tested_binary()?;
    operator::install(&cluster)?;
    (0..runs)
        .map(|_| promises::frozen_node::play(&cluster))
        .collect()
}

/// Those that share a cluster are one series, and every other one is its own.
fn series<'a>(promises: &'a [&'a Promise]) -> Vec<&'a [&'a Promise]> {
    promises
        .chunk_by(|one, next| one.shares_with(next))
        .collect()
}

/// Makes what [`run`] would make before it needs docker, whose daemon would change the network under other suites.
pub(crate) fn prepare() -> anyhow::Result<Vec<Case>> {
    tools::helm()?;
    let detail = if matches!(Source::from_environment()?, Source::Own { .. }) {
        tools::kind_fixture()?;
        node_image::prepare()?
    } else {
        "the cluster is somebody else's".to_owned()
    };
    Ok(vec![Case {
        name: "helm, the fixture and the parts of a node are there".to_owned(),
        outcome: Outcome::Passed,
        detail,
    }])
}

/// Writes what the operators, the API server and the servers logged while a promise was tried.
fn keep_logs(cluster: &KubeCluster, promise: &str, seconds: u64) -> anyhow::Result<PathBuf> {
    let folder = tools::workspace().join("target/xtask/kubernetes");
    std::fs::create_dir_all(&folder)?;
    let since = format!("--since={seconds}s");
    let selector = "app.kubernetes.io/name=rocketmq-operator";
    let mut text = String::new();
    for words in [
        &[
            "-n",
            operator::NAMESPACE,
            "logs",
            "-l",
            selector,
            "--prefix",
            "--tail=-1",
            &since,
        ][..],
        &["get", "events", "-A", "--sort-by=.lastTimestamp"][..],
        &["get", "rmq,rmqbg,pods,pvc", "-A", "-o", "wide"][..],
    ] {
        let said = cluster.try_kubectl(words, None)?;
        text.push_str(&said.out);
        text.push_str(&said.err);
    }
    text.push_str(&cluster.crashes.logs_of_thread()?);
    let path = folder.join(format!("{promise}.log"));
    std::fs::write(&path, text)?;
    Ok(path)
}

/// Whatever a promise does, the next one is tried, and a run that is cut off has told how far it came.
fn try_one<'a>(cluster: &'a KubeCluster, promise: &Promise, shared: &mut Shared<'a>) -> Case {
    let name = promise.title();
    cluster.progress.say(&format!("begins  {name}"));
    let started = Instant::now();
    cluster.crashes.begin_test();
    let check = AssertUnwindSafe(|| promise.check(cluster, shared));
    let found = std::panic::catch_unwind(check)
        .unwrap_or_else(|_| Err(anyhow::anyhow!("it panicked; why stands above")));
    let found = match (found, cluster.crashes.check()) {
        (found, Ok(())) => found,
        (Ok(_), Err(crashes)) => Err(crashes),
        (Err(error), Err(crashes)) => Err(anyhow::anyhow!("{error:#}\n{crashes:#}")),
    };
    let seconds = started.elapsed().as_secs_f64();
    let (outcome, detail) = match found {
        Ok(figures) => (Outcome::Passed, format!("{seconds:.1} s {figures}")),
        Err(error) if error.is::<NotHere>() => (Outcome::Skipped, error.to_string()),
        Err(error) => {
            let logs = keep_logs(cluster, promise.name, started.elapsed().as_secs() + 1);
            *shared = Shared::default();
            let at = logs.map_or_else(
                |error| format!("no logs: {error:#}"),
                |at| at.display().to_string(),
            );
            let detail =
                format!("{seconds:.1} s {error:#}\nthe logs of operators and servers: {at}");
            (Outcome::Failed, detail)
        }
    };
    let mark = match outcome {
        Outcome::Passed => "ok",
        Outcome::Failed => "FAILED",
        Outcome::Skipped => "skipped",
    };
    cluster
        .progress
        .say(&format!("{mark:<7} {name}: {}", detail.trim_end()));
    Case {
        name,
        outcome,
        detail,
    }
}
