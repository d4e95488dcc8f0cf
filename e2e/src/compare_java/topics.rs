//! Many topics of 8 queues: the time to create them, then the rate of sends over all of them, and memory.
//!
//! **Invariant:** every stage has a limit. A broker that meets one goes on with the topics that it has, and
//! its line says where it was cut off and why.

use super::Options;
use super::alone::{Alone, Found, Side, Usage, median, send};
use rmq_net::{Client, ClientOptions};
use rmq_protocol::header::CreateTopic;
use rmq_protocol::remoting::{Command, request_code, response_code};
use rustix::process::{Resource, getrlimit};
use std::fmt;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

pub(super) const NAME: &str = "many topics of 8 queues";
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

impl Stage {
    fn rate(&self) -> f64 {
        self.topics as f64 / self.seconds
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} topics in {:.1} s", self.topics, self.seconds)?;
        let cut_off = self.cut_off.as_ref();
        cut_off.map_or(Ok(()), |why| write!(f, " (CUT OFF: {why})"))
    }
}

#[derive(Clone, Copy, Debug)]
struct Sends {
    rate: f64,
    failed: u64,
}

#[derive(Debug)]
pub(super) struct Topics {
    created: Stage,
    /// A first message into each queue, which makes its file.
    begun: Stage,
    to_one: Sends,
    to_all: Sends,
    usage: Usage,
}

impl Found for Topics {
    /// Resident memory is not judged: it counts mapped pages of the log, of which the faster one has more.
    fn is_ahead_of(&self, other: &Self) -> bool {
        let is_whole = self.created.cut_off.is_none() && self.begun.cut_off.is_none();
        is_whole
            && self.to_all.failed == 0
            && self.created.rate() > other.created.rate()
            && self.to_all.rate > other.to_all.rate
            && self.usage.anonymous_mib < other.usage.anonymous_mib
    }
}

impl fmt::Display for Topics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Sends { rate, failed }, one) = (self.to_all, self.to_one.rate);
        writeln!(f, "created {}", self.created)?;
        writeln!(f, "        a message into each queue of {}", self.begun)?;
        write!(
            f,
            "        over these {rate:.0} sends/s, {:.2} of one topic's {one:.0}, {failed} failed; {}",
            rate / one,
            self.usage.memory()
        )
    }
}

pub(super) fn measure(broker: &Alone<'_>, options: &Options) -> anyhow::Result<Topics> {
    let limit = Duration::from_secs(options.limit_seconds);
    let name = |topic| format!("{PREFIX}-{topic}");
    let to_one = sends(broker, options, &[])?;
    let all = options.topics as usize;
    let created = stage(broker, limit, (all, 1), |topic, _| create(&name(topic)));
    let (fit, why) = topics_that_fit(broker.side);
    let first = |topic, queue| send(&name(topic), queue as i32);
    let mut begun = stage(broker, limit, (created.topics.min(fit), QUEUES), first);
    if fit < created.topics {
        begun.cut_off.get_or_insert(why);
    }
    anyhow::ensure!(begun.topics > 1, "created {created}, sent to {begun}");
    let count = begun.topics.to_string();
    let over_all = ["--no-create", "--topic", PREFIX, "--topics", &count];
    Ok(Topics {
        to_all: sends(broker, options, &over_all)?,
        usage: broker.usage()?,
        created,
        begun,
        to_one,
    })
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

/// The median of some runs of `bench send`.
fn sends(broker: &Alone<'_>, options: &Options, topics: &[&str]) -> anyhow::Result<Sends> {
    let times = options.window().arguments();
    let times = times.each_ref().map(String::as_str);
    let (mut rates, mut failed) = (Vec::new(), 0);
    for _ in 0..options.rounds {
        let run = broker.bench("send", &[&times, topics].concat())?;
        rates.push(run.rate);
        failed += run.errors.values().sum::<u64>();
    }
    let rate = median(&rates);
    Ok(Sends { rate, failed })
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
    Command::request(request_code::UPDATE_AND_CREATE_TOPIC).with_header(&CreateTopic {
        topic: topic.into(),
        default_topic: "TBW102".into(),
        read_queue_nums: QUEUES as i32,
        write_queue_nums: QUEUES as i32,
        perm: 6,
        topic_filter_type: "SINGLE_TAG".into(),
        topic_sys_flag: Some(0),
        order: false,
        attributes: None,
        force: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(topics: usize, seconds: f64, cut_off: Option<&str>) -> Topics {
        let stage = || Stage {
            topics,
            seconds,
            cut_off: cut_off.map(ToOwned::to_owned),
        };
        let sends = Sends {
            rate: topics as f64,
            failed: 0,
        };
        Topics {
            created: stage(),
            begun: stage(),
            to_one: sends,
            to_all: sends,
            usage: Usage {
                cpu_seconds: 0.0,
                resident_mib: 0.0,
                anonymous_mib: 1e6 / topics as f64,
            },
        }
    }

    #[test]
    fn a_broker_that_was_cut_off_says_so_and_is_judged_by_its_pace() {
        let java = found(2000, 60.0, Some("its 60 s were over"));
        let line = "created 2000 topics in 60.0 s (CUT OFF: its 60 s were over)";
        assert!(java.to_string().starts_with(line), "{java}");
        assert!(found(10_000, 100.0, None).is_ahead_of(&java));
        assert!(!found(10_000, 400.0, None).is_ahead_of(&java));
        assert!(!found(9000, 60.0, Some("the same")).is_ahead_of(&java));
    }
}
