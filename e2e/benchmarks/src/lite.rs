//! What lite topics cost, beside Apache RocketMQ and as their number grows.
//!
//! **Invariant:** every row has fresh brokers, whose lite topics exist before anything is measured.

mod many;

use crate::alone::{Alone, Side};
use crate::idle::let_pass;
use crate::jit;
use crate::options::{JavaStore, Options};
use crate::results::{Figure, Figures, JAVA, OURS, Row, Series};
use crate::turns::{Window, bench, require_space};
use anyhow::Context as _;
use rmq_e2e::java::JavaTools;
use rmq_net::ClientSecurity;
use std::time::{Duration, Instant};

const SENDS: &str = "lite: sends beside Java";
const RECEIVES: &str = "lite: receive and acknowledge beside Java";
const SCALE: &str = "lite: scale, sends over many lite topics and over few";
const MEMORY: &str = "lite: memory and open files of idle lite topics";
const START: &str = "lite: start after kill -9";
pub(crate) const TIMED: [&str; 2] = [SENDS, SCALE];
pub(crate) const UNTIMED: [&str; 3] = [RECEIVES, MEMORY, START];

const PARENT: &str = "bench-lite";
const BODY_BYTES: u64 = 1024;
/// The backlog of each lite topic for a consumer.
const BACKLOG: u64 = 2;
/// The share of a core below which a broker has finished what the last run left it.
const QUIET: f64 = 0.15;
const QUIET_STEP: Duration = Duration::from_millis(300);
const QUIET_LIMIT: Duration = Duration::from_secs(20);

impl Options {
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
    fn take_turns(&self, contenders: &[Contender<'_>; 2]) -> anyhow::Result<Vec<Series>> {
        let (names, window) = (contenders.each_ref().map(|it| it.name), self.window());
        self.turns().take_backed(&names, |name| {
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
        let window = self.backlog.map_or(window, |_| Window::UNTIL_DONE);
        let report = bench(&self.broker.address, &self.load, window)?;
        let missing = self.backlog.map_or(0.0, |it| it as f64 - report.messages);
        let mut figures = report.figures();
        figures.insert(Figure::Failures, report.failures() + missing.abs());
        Ok(figures)
    }
}

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    match name {
        SENDS | RECEIVES => beside_java(name, options),
        SCALE => scale(options),
        MEMORY => many::memory(options),
        _ => many::start(options),
    }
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
    let mut row = Row::new(name, options.take_turns(&both)?);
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
    let mut row = Row::new(SCALE, options.take_turns(&both)?);
    row.compare(MANY, FEW, &[Figure::MessagesPerSecond.goal(0.7)]);
    row.notes
        .push(format!("bench {}, and bench {}", many.1, few.1));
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
    let report = bench(
        &broker.address,
        &format!("{load} -c8 -w32"),
        Window::UNTIL_DONE,
    )?;
    anyhow::ensure!(
        report.messages as u64 == messages && report.failures() < 1.0,
        "bench {load} did not complete {messages} messages: {report:?}"
    );
    Ok(())
}

/// Java indexes its log after it has responded, and must not do so in the other broker's turn.
pub(crate) fn await_quiet(broker: &Alone<'_>) -> anyhow::Result<()> {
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
