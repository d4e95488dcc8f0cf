//! `rmq-e2e compare-lite`: what lite topics cost, beside Apache RocketMQ and as their number grows.
//!
//! **Invariant:** every row has fresh brokers, whose lite topics exist before anything is measured.

mod many;

use super::alone::{Alone, Side};
use super::idle::let_pass;
use super::row::{Figure, Figures, JAVA, OURS, Row, Series};
use super::turns::{Turns, Window, bench, require_space};
use super::{Output, duration, jit, measure_each, select_from};
use crate::java::JavaTools;
use anyhow::Context as _;
use rmq_net::ClientSecurity;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const SENDS: &str = "sends beside Java";
const RECEIVES: &str = "receive and acknowledge beside Java";
const SCALE: &str = "scale: sends over many lite topics and over few";
const MEMORY: &str = "memory and open files of idle lite topics";
const START: &str = "start after kill -9";
const PLAIN: &str = "plain sends beside a build without lite topics";

const BASELINE_VARIABLE: &str = "E2E_BEFORE_LITE_BIN";
const PARENT: &str = "bench-lite";
const BODY_BYTES: u64 = 1024;
/// The backlog of each lite topic for a consumer.
const BACKLOG: u64 = 2;
/// For a load that ends by itself.
const UNTIL_DONE: Window = Window {
    warmup: Duration::ZERO,
    duration: Duration::from_mins(3),
};
/// The share of a core below which a broker has finished what the last run left it.
const QUIET: f64 = 0.15;
const QUIET_STEP: Duration = Duration::from_millis(300);
const QUIET_LIMIT: Duration = Duration::from_secs(20);

/// Which rows are measured, and how large.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Only rows whose names contain one of these: "sends beside Java" receive scale memory start plain
    #[arg(long, num_args = 1.., value_delimiter = '|', value_name = "PART")]
    only: Vec<String>,
    /// The largest number of lite topics; Java gets a tenth of it, and "few" is a thousandth
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1000..))]
    lite_topics: u64,
    /// Runs of each load, and kills of each broker; plain sends get twice as many
    #[arg(short = 'n', long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..1000))]
    rounds: u32,
    /// How long one run of sends is measured; a consumer runs until it has its whole backlog
    #[arg(short, long, default_value = "4s", value_parser = duration)]
    duration: Duration,
    /// How long each run of sends warms up
    #[arg(long, default_value = "1s", value_parser = duration)]
    warmup: Duration,
    /// The longest that a Java broker warms up, until its compiler settles
    #[arg(long, default_value = "60s", value_parser = duration)]
    jvm_warmup: Duration,
    /// How long a broker is idle before its memory is read
    #[arg(long, default_value = "24s", value_parser = duration)]
    rest: Duration,
    /// Connections of each measured load
    #[arg(short, long, default_value_t = 64)]
    connections: u32,
    /// Requests in flight on each of them
    #[arg(short = 'w', long, default_value_t = 1)]
    inflight: u32,
    /// Where the Java broker has its queues
    #[arg(long, value_enum, default_value = "rocksdb")]
    java_store: JavaStore,
    /// Tables for people, or one JSON line per row with the tables on standard error
    #[arg(short, long, value_enum, default_value = "table")]
    output: Output,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum JavaStore {
    /// In RocksDB
    Rocksdb,
    /// In a mapped file each, so no more than the kernel lets a process map: 65,530 by default
    Files,
}

impl Options {
    fn window(&self) -> Window {
        Window {
            warmup: self.warmup,
            duration: self.duration,
        }
    }

    fn tenth(&self) -> u64 {
        self.lite_topics / 10
    }

    fn thousandth(&self) -> u64 {
        self.lite_topics / 1000
    }

    /// The arguments of a measured load.
    fn load(&self, verb: &str) -> String {
        format!("{verb} -c{} -w{}", self.connections, self.inflight)
    }

    fn start<'a>(&self, side: Side<'a>) -> anyhow::Result<Alone<'a>> {
        let mut keys = vec![(
            "maxLiteSubscriptionCount",
            (2 * self.lite_topics).to_string(),
        )];
        if matches!(side, Side::Java(_)) {
            let store = match self.java_store {
                JavaStore::Rocksdb => "defaultRocksDB",
                JavaStore::Files => "default",
            };
            let own = [
                ("enableLmq", "true"),
                ("enableMultiDispatch", "true"),
                ("storeType", store),
                // An empty timer wheel would take CPU from both brokers.
                ("timerWheelEnable", "false"),
            ];
            keys.extend(own.map(|(key, value)| (key, value.to_owned())));
        }
        Alone::start_with(side, &keys, ClientSecurity::default())
    }

    /// Lets two brokers take turns, each under its own load.
    fn take_turns(
        &self,
        rounds: u32,
        contenders: &[Contender<'_>; 2],
    ) -> anyhow::Result<Vec<Series>> {
        let (names, window) = (contenders.each_ref().map(|it| it.name), self.window());
        Turns { rounds, window }.take_backed(&names, |name| {
            contenders
                .iter()
                .try_for_each(|it| await_quiet(it.broker))?;
            contenders[usize::from(name != names[0])].run(window)
        })
    }
}

struct Contender<'a> {
    name: &'static str,
    broker: &'a Alone<'a>,
    /// The arguments of `rocketmq bench`.
    load: String,
    /// The messages of a consumer, which takes them all: what a shorter run leaves in flight would block the next.
    backlog: Option<u64>,
}

impl<'a> Contender<'a> {
    fn new(name: &'static str, broker: &'a Alone<'a>, load: &str) -> Self {
        let load = load.to_owned();
        Self {
            name,
            broker,
            load,
            backlog: None,
        }
    }

    fn run(&self, window: Window) -> anyhow::Result<Figures> {
        let window = self.backlog.map_or(window, |_| UNTIL_DONE);
        let report = bench(&self.broker.address, &self.load, window)?;
        let missing = self.backlog.map_or(0.0, |it| it as f64 - report.messages);
        let mut figures = report.figures();
        figures.insert(Figure::Failures, report.failures() + missing.abs());
        Ok(figures)
    }
}

/// Measures the selected rows. Returns whether all of them were measured and met their goals.
pub fn compare_lite(options: &Options) -> anyhow::Result<bool> {
    let names = select_from(
        vec![SENDS, RECEIVES, SCALE, MEMORY, START, PLAIN],
        &options.only,
    )?;
    measure_each(&names, options.output, |name| match name {
        SENDS | RECEIVES => beside_java(name, options),
        SCALE => scale(options),
        MEMORY => many::memory(options),
        START => many::start(options),
        _ => plain(options),
    })
}

fn beside_java(name: &str, options: &Options) -> anyhow::Result<Row> {
    let (verb, each, cpu_goal) = if name == SENDS {
        ("send", 1, Some(Figure::CpuMicrosPerMessage.goal(0.25)))
    } else {
        ("receive", BACKLOG, None)
    };
    let (tools, count) = (JavaTools::prepare_for_measurements()?, options.tenth());
    let load = options.load(&part(verb, count));
    let java = options.start(Side::Java(&tools)).context(JAVA)?;
    fill(&java, count, each, BODY_BYTES).context(JAVA)?;
    let contender = |side, broker| Contender {
        backlog: (name == RECEIVES).then_some(count * each),
        ..Contender::new(side, broker, &load)
    };
    let theirs = contender(JAVA, &java);
    let note = jit::warm_up(JAVA, options.jvm_warmup, |time| {
        theirs.run(Window::without_warmup(time)).map(|_| java.pid())
    })?;
    let ours = options.start(Side::Ours)?;
    fill(&ours, count, each, BODY_BYTES).context(OURS)?;
    let both = [contender(OURS, &ours), theirs];
    let mut row = Row::new(name, options.take_turns(options.rounds, &both)?);
    let goals: Vec<_> = cpu_goal
        .into_iter()
        .chain([Figure::MessagesPerSecond.goal(3.0)])
        .collect();
    row.compare(OURS, JAVA, &goals);
    row.notes.push(format!(
        "bench {load}; Java's store: {:?}",
        options.java_store
    ));
    row.notes.extend(note);
    Ok(row)
}

fn scale(options: &Options) -> anyhow::Result<Row> {
    const MANY: &str = "many";
    const FEW: &str = "few";
    let prepare = |count| {
        let broker = options.start(Side::Ours)?;
        fill(&broker, count, 1, many::BODY_BYTES)?;
        anyhow::Ok((broker, options.load(&part("send", count))))
    };
    let (many, few) = (
        prepare(options.lite_topics)?,
        prepare(options.thousandth())?,
    );
    let both = [
        Contender::new(MANY, &many.0, &many.1),
        Contender::new(FEW, &few.0, &few.1),
    ];
    let mut row = Row::new(SCALE, options.take_turns(options.rounds, &both)?);
    row.compare(MANY, FEW, &[Figure::MessagesPerSecond.goal(0.7)]);
    row.notes
        .push(format!("bench {}, and bench {}", many.1, few.1));
    Ok(row)
}

fn plain(options: &Options) -> anyhow::Result<Row> {
    const BEFORE: &str = "before";
    let binary = std::env::var_os(BASELINE_VARIABLE).map(PathBuf::from);
    let binary = binary.filter(|path| path.is_file()).with_context(|| {
        format!("set {BASELINE_VARIABLE} to the binary of a release build without lite topics")
    })?;
    let (ours, before) = (
        Alone::start(Side::Ours)?,
        Alone::start(Side::Binary(&binary))?,
    );
    let load = options.load("send");
    let both = [
        Contender::new(OURS, &ours, &load),
        Contender::new(BEFORE, &before, &load),
    ];
    // The goal is within the noise of a few runs.
    let mut row = Row::new(PLAIN, options.take_turns(2 * options.rounds, &both)?);
    row.compare(OURS, BEFORE, &[Figure::MessagesPerSecond.goal(0.97)]);
    Ok(row)
}

/// The arguments of `rocketmq bench` for one kind of load over so many lite topics.
fn part(kind: &str, count: u64) -> String {
    format!("lite --topic={PARENT} --part={kind} -n{count}")
}

/// Sends so many messages to each of `count` lite topics.
fn fill(broker: &Alone<'_>, count: u64, each: u64, body_bytes: u64) -> anyhow::Result<()> {
    require_space((2 * count * each * body_bytes) >> 20)?;
    let load = format!("{} --each={each} -s{body_bytes}", part("fill", count));
    complete(broker, &load, count * each)
}

/// Runs a load that ends by itself, and must do so after exactly this many messages.
fn complete(broker: &Alone<'_>, load: &str, messages: u64) -> anyhow::Result<()> {
    let report = bench(&broker.address, &format!("{load} -c8 -w32"), UNTIL_DONE)?;
    anyhow::ensure!(
        report.messages as u64 == messages && report.failures() < 1.0,
        "bench {load} did not complete {messages} messages: {report:?}"
    );
    Ok(())
}

/// Java indexes its log after it has responded, and must not do so in the other broker's turn.
fn await_quiet(broker: &Alone<'_>) -> anyhow::Result<()> {
    let begun = Instant::now();
    loop {
        let before = broker.usage()?.cpu_seconds;
        let_pass(QUIET_STEP);
        let used = broker.usage()?.cpu_seconds - before;
        if used < QUIET * QUIET_STEP.as_secs_f64() || begun.elapsed() > QUIET_LIMIT {
            return Ok(());
        }
    }
}
