//! A whole new cluster, as on a laptop: the time until its first message is consumed, and its idle memory.
//!
//! **Invariant:** all systems start a NameServer, a broker and a proxy in turn, and have the same client.
//! The memory is that of every process, so ours includes `up` and the console.

use crate::compare;
use crate::host::let_pass;
use crate::options::Options;
use crate::results::Figure::{Millis, ResidentMib};
use crate::results::{Figures, JAVA, OURS, Row};
use crate::systems;
use crate::systems::System::{Itself, Java, Ours, Release};
use anyhow::Context as _;
use rmq_e2e::cluster::{Cluster, manifest, program};
use rmq_e2e::java::{JavaServer, JavaTools};
use rmq_e2e::poll::until_done;
use rmq_e2e::process::output;
use std::process::Command;
use std::time::{Duration, Instant};

pub(crate) const NAME: &str = "laptop: laptop cluster";
const LIMIT: Duration = Duration::from_mins(1);

pub(crate) fn measure(options: &Options) -> anyhow::Result<Vec<Row>> {
    let systems = options.systems(&[Ours, Java, Release], &[Itself]);
    let mut row = compare::row(NAME, &systems::names(&systems), options.rounds(), |index| {
        if systems[index] == Java {
            let tools = JavaTools::prepare_for_measurements()?;
            let begun = Instant::now();
            let mut server = JavaServer::start_with(&tools, &[])?;
            server.gateway()?;
            return first_use(server.name_servers(), begun, options.rest);
        }
        let builder = Cluster::builder(manifest::example("quickstart.yaml")?)
            .binary(&options.binary(systems[index])?);
        let begun = Instant::now();
        let cluster = builder.start()?;
        first_use(&cluster.name_servers(), begun, options.rest)
    })?;
    row.show_all_ratios();
    row.judge(OURS, &[Millis.goal(0.1, JAVA), ResidentMib.goal(0.1, JAVA)]);
    row.require_no_regression(OURS, &[Millis, ResidentMib]);
    Ok(vec![row])
}

/// The time until the first message is consumed, and the memory after a rest.
fn first_use(name_servers: &str, begun: Instant, rest: Duration) -> anyhow::Result<Figures> {
    let admin = |line: &str| {
        let mut command = Command::new(program()?);
        command
            .args(["admin", "-n", name_servers])
            .args(line.split(' '));
        until_done(LIMIT, line, || output(&mut command))
    };
    admin("topic create first")?;
    admin("send first hello")?;
    let read = admin("consume first --from first --max 1 --body-only")?;
    let millis = begun.elapsed().as_secs_f64() * 1e3;
    anyhow::ensure!(read.trim() == "hello", "consumed {read:?}");
    let_pass(rest);
    let mib = mib_below(&std::process::id().to_string())?;
    Ok([(Millis, millis), (ResidentMib, mib)].into())
}

/// The proportional set size of a process's descendants, in which a page that they share counts once.
fn mib_below(pid: &str) -> anyhow::Result<f64> {
    let mut mib = 0.0;
    for entry in std::fs::read_dir("/proc")?.flatten() {
        let field = |file: &str, key: &str| {
            let text = std::fs::read_to_string(entry.path().join(file)).ok()?;
            let mut words = text.split_whitespace().skip_while(|word| *word != key);
            words.nth(1).map(str::to_owned)
        };
        if field("status", "PPid:").as_deref() == Some(pid) {
            let kib = field("smaps_rollup", "Pss:").context("a server has ended")?;
            mib += kib.parse::<f64>()? / 1024.0 + mib_below(&entry.file_name().to_string_lossy())?;
        }
    }
    Ok(mib)
}
