//! Many topics of 8 queues: the time to create them, then the rate of sends over all of them, and memory.
//!
//! **Invariant:** every stage has a limit. A broker that meets one goes on with the topics that it has, and
//! the others count as failures.

use crate::Options;
use crate::alone::{Alone, Side, in_turn, send};
use crate::results::{Figure, Figures, Row};
use crate::turns::bench;
use rmq_e2e::requests::{self, topic_header};
use rmq_net::{Client, ClientOptions};
use rmq_protocol::remoting::{Command, response_code};
use rustix::process::{Resource, getrlimit};
use std::fmt;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

pub(crate) const NAME: &str = "broker: many topics of 8 queues";
const QUEUES: usize = 8;
/// `bench send` appends `-0`, `-1` and so on.
const PREFIX: &str = "many";
/// Requests at once; few enough that none waits in Java's queue for its 5 s.
const WAVE: usize = 2 * QUEUES;
/// Open files and mappings that a JVM needs for other things than queues.
const FILES_SPARE: u64 = 2000;
/// Java's files of 6 MB for each queue have holes, but not on every file system.
const DISK_SPARE: u64 = 4 << 30;
const WHEN_BUSY: Duration = Duration::from_millis(10);

/// How far a broker came with something that is done for each topic.
#[derive(Debug)]
struct Stage {
    topics: usize,
    seconds: f64,
    cut_off: Option<String>,
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} topics in {:.1} s", self.topics, self.seconds)?;
        let cut_off = self.cut_off.as_ref();
        cut_off.map_or(Ok(()), |why| write!(f, " (CUT OFF: {why})"))
    }
}

/// Resident memory is not judged: it counts mapped pages of the log, of which the faster one has more.
pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    let goals = [
        Figure::TopicsPerSecond,
        Figure::MessagesPerSecond,
        Figure::AnonymousMib,
    ]
    .map(|it| it.goal(1.0));
    in_turn(name, options, &goals, |broker| runs(broker, options))
}

fn runs(broker: &Alone<'_>, options: &Options) -> anyhow::Result<Vec<Figures>> {
    let limit = Duration::from_secs(options.limit_seconds);
    let name = |topic| format!("{PREFIX}-{topic}");
    let to_one = sends(broker, options, "send")?;
    let all = options.topics as usize;
    let created = stage(broker, limit, (all, 1), |topic, _| create(&name(topic)));
    let (fit, why) = topics_that_fit(broker.side);
    let first = |topic, queue| send(&name(topic), queue as i32);
    let mut begun = stage(broker, limit, (created.topics.min(fit), QUEUES), first);
    if fit < created.topics {
        begun.cut_off.get_or_insert(why);
    }
    anyhow::ensure!(begun.topics > 1, "created {created}, sent to {begun}");
    eprintln!("created {created}; sent a message into each queue of {begun}");
    let load = format!(
        "send --no-create --topic={PREFIX} --topics={}",
        begun.topics
    );
    let mut runs = sends(broker, options, &load)?;
    for (run, one) in runs.iter_mut().zip(to_one) {
        let share = run[&Figure::MessagesPerSecond] / one[&Figure::MessagesPerSecond];
        run.insert(Figure::ShareOfOneTopic, share);
    }
    *runs[0].entry(Figure::Failures).or_default() += (all - begun.topics) as f64;
    runs[0].insert(
        Figure::TopicsPerSecond,
        created.topics as f64 / created.seconds,
    );
    runs[0].insert(Figure::AnonymousMib, broker.usage()?.anonymous_mib);
    Ok(runs)
}

/// How many topics can have messages, and why no more. Beyond that a Java broker accepts no connection.
fn topics_that_fit(side: Side<'_>) -> (usize, String) {
    let mappings = std::fs::read_to_string("/proc/sys/vm/max_map_count").unwrap_or_default();
    let mappings = mappings.trim().parse().unwrap_or(u64::MAX);
    let files = getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX);
    let queues = match side {
        Side::Ours | Side::Binary(_) => u64::MAX,
        Side::Java(_) => files.min(mappings).saturating_sub(FILES_SPARE),
    };
    let why = format!(
        "each queue takes an open file and a mapping; ulimit -Hn is {files}, vm.max_map_count {mappings}"
    );
    (queues as usize / QUEUES, why)
}

fn sends(broker: &Alone<'_>, options: &Options, load: &str) -> anyhow::Result<Vec<Figures>> {
    let run = |_| Ok(bench(&broker.address, load, options.window())?.figures());
    (0..options.rounds).map(run).collect()
}

/// Makes `each` requests for each of `topics`, in their order, until all are done or one cannot be.
fn stage(
    broker: &Alone<'_>,
    limit: Duration,
    (topics, each): (usize, usize),
    request: impl Fn(usize, usize) -> Command,
) -> Stage {
    let (begun, mut done) = (Instant::now(), 0);
    let work = async {
        let client = Client::new(ClientOptions::default());
        while done < topics {
            let disk = rustix::fs::statvfs(broker.folder())?;
            let is_roomy = disk.f_bavail * disk.f_frsize > DISK_SPARE;
            anyhow::ensure!(is_roomy, "the disk is nearly full");
            let next = topics.min(done + WAVE / each);
            let mut wave = JoinSet::new();
            for index in done * each..next * each {
                let (client, address) = (client.clone(), broker.address.clone());
                let command = request(index / each, index % each);
                wave.spawn(async move { insist(&client, &address, command, limit).await });
            }
            let mut outcomes = wave.join_all().await.into_iter();
            outcomes.try_for_each(|outcome| outcome)?;
            done = next;
        }
        Ok(())
    };
    let limited = async { tokio::time::timeout(limit, work).await };
    let cut_off = match broker.runtime.block_on(limited) {
        Ok(outcome) => outcome.err().map(|error| format!("{error:#}")),
        Err(_) => Some(format!("its {} s were over", limit.as_secs())),
    };
    Stage {
        topics: done,
        seconds: begun.elapsed().as_secs_f64(),
        cut_off,
    }
}

/// Asks for as long as the broker is busy.
async fn insist(
    client: &Client,
    address: &str,
    command: Command,
    limit: Duration,
) -> anyhow::Result<()> {
    loop {
        let answer = client.call(address, command.clone(), limit).await?;
        match answer.code {
            response_code::SUCCESS => return Ok(()),
            response_code::SYSTEM_BUSY => tokio::time::sleep(WHEN_BUSY).await,
            code => anyhow::bail!("code {code}: {}", answer.remark.unwrap_or_default()),
        }
    }
}

fn create(topic: &str) -> Command {
    requests::create_topic(&topic_header(topic, QUEUES as i32))
}
