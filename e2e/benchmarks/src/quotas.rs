//! How exact and how cheap quotas are, and what a busy neighbour costs a paced client.
//!
//! **Invariant:** every row has fresh brokers, and its ratios are between runs that take turns.

use crate::alone::{Alone, Side};
use crate::options::{Options, System};
use crate::results::{Figure, Figures, Row, Series};
use crate::turns::{Priority, Window, bench, bench_at, beside, fill};
use crate::{catch_up, jit};
use anyhow::Context as _;
use rmq_e2e::access::{APPLICATION, ROOT, broker_keys};
use rmq_e2e::java::JavaTools;
use rmq_protocol::body::{Quota, QuotaEntry, QuotaKind, QuotaLimit, QuotaList};
use rmq_protocol::header::SET_QUOTAS;
use rmq_protocol::java_properties;
use rmq_protocol::remoting::{Command, request_code, response_code};
use rustix::process::{Resource, getrlimit, setrlimit};
use std::time::Duration;

pub(crate) const NAMES: [&str; 6] = [UNREACHED, SIGNED, LIMITED, UNLIMITED, DISK, MEMORY];
pub(crate) const RATE: &str = "quotas: rate against the quota";
const UNREACHED: &str = "quotas: 10,000 quotas that are not reached";
const SIGNED: &str = "quotas: signed sends below a quota, against 0.2.0";
const LIMITED: &str = "quotas: beside a flood that has a quota";
const UNLIMITED: &str = "quotas: beside a flood without a quota";
const DISK: &str = "quotas: beside a consumer that catches up from disk";
const MEMORY: &str = "quotas: memory with 1,000 throttled connections";

const ALONE: &str = "alone";
const FLOODED: &str = "flooded";
/// The flood goes to another broker, which shows how much of its effect comes from the host.
const ELSEWHERE: &str = "flood elsewhere";
const JAVA_ALONE: &str = "Java alone";
const JAVA_FLOODED: &str = "Java flooded";

const PACED_RATE: f64 = 5000.0;
const FLOOD: &str = "send -c8 -w32 --topic=flood";
const FLOOD_QUOTA: u64 = 5000;
/// The key with the bound of what a broker holds because of quotas.
const HELD_BYTES_KEY: &str = "quotaHeldBytesMax";
/// What a connection may cost beside that: the beginning of a frame, and its responses.
const CONNECTION_MIB: f64 = 1.0 / 16.0;

impl Options {
    /// Ours, with the keys of `--set`.
    pub(crate) fn start_broker(&self) -> anyhow::Result<Alone<'static>> {
        Alone::start_with(Side::Ours, &self.keys(), rmq_net::ClientSecurity::default())
    }
}

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    match name {
        RATE => rates(options),
        UNREACHED => unreached(options),
        SIGNED => signed(options),
        LIMITED => limited_flood(options),
        UNLIMITED => unlimited_flood(options),
        DISK => catch_up::measure_with(name, options, 1536, Priority::Idle),
        _ => memory(options),
    }
}

/// Without a value, the entry deletes the quota.
fn quota(kind: QuotaKind, name: &str, limit: QuotaLimit, value: Option<u64>) -> QuotaEntry {
    QuotaEntry {
        kind,
        name: name.to_owned(),
        quota: Quota::default().with(limit, value),
    }
}

fn send_quota(topic: &str, value: Option<u64>) -> QuotaEntry {
    let limit = QuotaLimit::SendMessagesPerSecond;
    quota(QuotaKind::Topic, topic, limit, value)
}

fn set_quotas(broker: &Alone<'_>, quotas: Vec<QuotaEntry>) -> anyhow::Result<()> {
    let request = Command::request(SET_QUOTAS).with_body(QuotaList { quotas }.to_json());
    broker.call(request).context("cannot set quotas").map(drop)
}

/// Four clients, each held by another of the four rates, ask for as much as they can get.
fn rates(options: &Options) -> anyhow::Result<Row> {
    use QuotaKind::{ConsumerGroup, Topic};
    const MESSAGES: u64 = 500;
    // So large that a record's other bytes count for little.
    const SIZE: u64 = 32 * 1024;
    let loads = [
        ("sent messages", Topic, QuotaLimit::SendMessagesPerSecond, 1),
        ("sent bytes", Topic, QuotaLimit::SendBytesPerSecond, SIZE),
        (
            "read messages",
            ConsumerGroup,
            QuotaLimit::ReadMessagesPerSecond,
            1,
        ),
        (
            "read bytes",
            ConsumerGroup,
            QuotaLimit::ReadBytesPerSecond,
            SIZE,
        ),
    ];
    let broker = options.start_broker()?;
    let address = broker.address.as_str();
    let mut arguments = Vec::new();
    for (_, kind, limit, size) in loads {
        let name = limit.name();
        let what = format!("--topic={name} -s{}", size.max(1024));
        arguments.push(if kind == Topic {
            format!("send -c4 {what}")
        } else {
            fill(address, &format!("{what} --group={name}"), 2048)?;
            format!("pull -c8 --fill=0 --no-create {what} --group={name}")
        });
        set_quotas(
            &broker,
            vec![quota(kind, name, limit, Some(MESSAGES * size))],
        )?;
    }
    let window = Window {
        warmup: Duration::from_secs(2),
        duration: options.rate_duration,
    };
    let reports: Vec<_> = std::thread::scope(|scope| {
        let runs: Vec<_> = (arguments.iter())
            .map(|load| scope.spawn(move || bench(address, load, window)))
            .collect();
        runs.into_iter().map(|run| run.join().ok()).collect()
    });
    let allowed = Figures::from([(Figure::MessagesPerSecond, MESSAGES as f64)]);
    let mut row = Row::new(RATE, vec![Series::new("quota", vec![allowed])]);
    for ((name, ..), report) in loads.into_iter().zip(reports) {
        let mut figures = report.context("a load panicked")??.figures();
        // It is that of all four.
        figures.remove(&Figure::CpuMicrosPerMessage);
        row.series.push(Series::new(name, vec![figures]));
        row.compare(name, "quota", &[Figure::MessagesPerSecond.goal(0.9)]);
        if row.value(name, Figure::MessagesPerSecond) > Some(MESSAGES as f64 * 1.05) {
            row.missed.push(format!("{name}: above 1.05 of the quota"));
        }
    }
    Ok(row)
}

/// One of the quotas is that of the topic under load.
fn unreached(options: &Options) -> anyhow::Result<Row> {
    const NAMES: [&str; 4] = ["none, 64×1", "quotas, 64×1", "none, 8×32", "quotas, 8×32"];
    let (broker, turns) = (options.start_broker()?, options.turns());
    let series = turns.take(&NAMES, |name| {
        let value = name.starts_with("quotas").then_some(1_000_000_000);
        let each = |number| send_quota(&format!("topic-{number}"), value);
        set_quotas(&broker, (0..10_000).map(each).collect())?;
        let shape = shape_of(name);
        let load = format!("send {shape} --topic=topic-0");
        Ok(bench(&broker.address, &load, turns.window)?.figures())
    })?;
    let mut row = Row::new(UNREACHED, series);
    for pair in NAMES.chunks(2) {
        row.compare(pair[1], pair[0], &[Figure::MessagesPerSecond.goal(0.95)]);
    }
    Ok(row)
}

/// An ordinary user sends, while both it and its topic have a quota.
fn signed(options: &Options) -> anyhow::Result<Row> {
    const NAMES: [&str; 4] = ["0.2.0, 64×1", "ours, 64×1", "0.2.0, 8×32", "ours, 8×32"];
    let (folder, user) = (tempfile::tempdir()?, APPLICATION.user);
    let (keys, password) = (broker_keys(folder.path())?, folder.path().join("password"));
    std::fs::write(&password, APPLICATION.password)?;
    let earlier = rmq_e2e::suite::quota_baseline_binary()?;
    let mut brokers = Vec::new();
    for side in [Side::Binary(&earlier), Side::Ours] {
        let broker = Alone::start_with(side, &keys, ROOT.security())?;
        APPLICATION.create(&broker.address, "*", "All")?;
        let (limit, high) = (QuotaLimit::SendMessagesPerSecond, Some(1_000_000_000));
        set_quotas(
            &broker,
            vec![
                quota(QuotaKind::User, user, limit, high),
                send_quota("signed", high),
            ],
        )?;
        brokers.push(broker);
    }
    let (turns, password) = (options.turns(), password.display());
    let series = turns.take(&NAMES, |name| {
        let broker = &brokers[usize::from(name.starts_with("ours"))];
        let shape = shape_of(name);
        let load =
            format!("send {shape} --topic=signed --access-key={user} --secret-key-file={password}");
        Ok(bench(&broker.address, &load, turns.window)?.figures())
    })?;
    let mut row = Row::new(SIGNED, series);
    for pair in NAMES.chunks(2) {
        row.compare(pair[1], pair[0], &[Figure::MessagesPerSecond.goal(0.97)]);
    }
    Ok(row)
}

/// The connections and requests in flight that the name of a series ends with.
fn shape_of(name: &str) -> &'static str {
    if name.ends_with("64×1") {
        "-c64"
    } else {
        "-c8 -w32"
    }
}

/// The paced client in series with these names, each beside a flood of the broker at that address, if there is one.
fn flood_in_turn(
    address: &str,
    floods: &[(&'static str, Option<&str>)],
    options: &Options,
) -> anyhow::Result<Vec<Series>> {
    let turns = options.turns();
    let priority = options.neighbour_priority.unwrap_or(Priority::Idle);
    let paced = format!("send -c4 -w16 --rate={PACED_RATE} --topic=paced");
    let send = || bench(address, &paced, turns.window);
    let names: Vec<_> = floods.iter().map(|(name, _)| *name).collect();
    turns.take(&names, |name| {
        let flooded = floods.iter().find(|it| it.0 == name).and_then(|it| it.1);
        let (sent, flood) = if let Some(flooded) = flooded {
            let flood = |window| bench_at(priority, flooded, FLOOD, window);
            let (sent, flood) = beside(turns.window, send, flood)?;
            (sent, Some(flood))
        } else {
            (send()?, None)
        };
        let mut figures = sent.figures();
        // It would charge the flood's cost to the paced client.
        figures.remove(&Figure::CpuMicrosPerMessage);
        if let Some(flood) = flood {
            anyhow::ensure!(flood.messages > 0.0, "the flood sent no message");
            figures.insert(Figure::FloodPerSecond, flood.messages / flood.seconds);
        }
        Ok(figures)
    })
}

fn limited_flood(options: &Options) -> anyhow::Result<Row> {
    let broker = options.start_broker()?;
    set_quotas(&broker, vec![send_quota("flood", Some(FLOOD_QUOTA))])?;
    let floods = [(ALONE, None), (FLOODED, Some(&*broker.address))];
    let series = flood_in_turn(&broker.address, &floods, options)?;
    let mut row = Row::new(LIMITED, series);
    row.compare(FLOODED, ALONE, &[Figure::P99Micros.goal(1.5)]);
    row.require_pace(FLOODED, PACED_RATE);
    Ok(row)
}

fn unlimited_flood(options: &Options) -> anyhow::Result<Row> {
    let (broker, other) = (options.start_broker()?, options.start_broker()?);
    let floods = [
        (ALONE, None),
        (FLOODED, Some(&*broker.address)),
        (ELSEWHERE, Some(&*other.address)),
    ];
    let series = flood_in_turn(&broker.address, &floods, options)?;
    drop((broker, other));
    let mut row = Row::new(UNLIMITED, series);
    row.compare(FLOODED, ALONE, &[Figure::P99Micros.goal(5.0)]);
    row.require_pace(FLOODED, PACED_RATE);
    if !options.wants(System::Java) {
        row.notes.push("Java was not measured".to_owned());
    } else if let Err(error) = add_java(&mut row, options) {
        row.missed.push(format!("Java was not measured: {error:#}"));
    }
    Ok(row)
}

fn add_java(row: &mut Row, options: &Options) -> anyhow::Result<()> {
    let tools = JavaTools::prepare_for_measurements()?;
    let java = Alone::start(Side::Java(&tools))?;
    let note = jit::warm_up("Java", options.jvm_warmup, |time| {
        bench(&java.address, FLOOD, Window::without_warmup(time))?;
        Ok(java.pid())
    })?;
    row.notes.extend(note);
    let floods = [(JAVA_ALONE, None), (JAVA_FLOODED, Some(&*java.address))];
    row.series
        .extend(flood_in_turn(&java.address, &floods, options)?);
    row.compare(FLOODED, JAVA_FLOODED, &[Figure::P99Micros.goal(1.0)]);
    let p99 = |name| row.value(name, Figure::P99Micros).unwrap_or(f64::NAN);
    let (ours, theirs) = (
        p99(FLOODED) / p99(ALONE),
        p99(JAVA_FLOODED) / p99(JAVA_ALONE),
    );
    (row.notes).push(format!(
        "the flood multiplies our p99 by {ours:.2}, and Java's by {theirs:.2}"
    ));
    if ours >= theirs {
        row.missed
            .push("that factor is not below Java's".to_owned());
    }
    Ok(())
}

/// The connections offer four times the bound, so some sends are held and the others are refused.
fn memory(options: &Options) -> anyhow::Result<Row> {
    const CONNECTIONS: u64 = 1000;
    const SIZE: u64 = 16 * 1024;
    // One quota may hold only a part of the bound.
    const TOPICS: u64 = 8;
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files).context("cannot raise the limit of open files")?;
    let broker = options.start_broker()?;
    // The quotas pass the bound in four seconds, so it is reached before the limit on the time of a hold.
    let longer = Command::request(request_code::UPDATE_BROKER_CONFIG);
    broker.call(longer.with_body("quotaHoldMillis=8000"))?;
    let config = broker.call(Command::request(request_code::GET_BROKER_CONFIG))?;
    let bound: u64 = java_properties::parse_map(&config.body)?
        .get(HELD_BYTES_KEY)
        .with_context(|| format!("the broker has no key {HELD_BYTES_KEY}"))?
        .parse()?;
    let rate = Some(bound / SIZE / TOPICS / 4);
    let each = |number| send_quota(&format!("flood-{number}"), rate);
    set_quotas(&broker, (0..TOPICS).map(each).collect())?;
    let in_flight = (4 * bound).div_ceil(CONNECTIONS * SIZE);
    let load =
        format!("send -c{CONNECTIONS} -w{in_flight} -s{SIZE} --topic=flood --topics={TOPICS}");
    let (address, window) = (
        broker.address.as_str(),
        Window::without_warmup(4 * options.window().duration),
    );
    let before = broker.usage()?.anonymous_mib;
    let mut peak = before;
    let report = std::thread::scope(|scope| {
        let run = scope.spawn(|| bench(address, &load, window));
        while !run.is_finished() {
            peak = peak.max(broker.usage()?.anonymous_mib);
            std::thread::park_timeout(Duration::from_millis(50));
        }
        run.join().ok().context("the load panicked")?
    })?;
    let mut row = Row::new(
        MEMORY,
        vec![Series::new("throttled", vec![report.figures()])],
    );
    let (grown, held) = (peak - before, bound as f64 / f64::from(1 << 20));
    let allowed = held + CONNECTIONS as f64 * CONNECTION_MIB;
    row.notes.push(format!(
        "anonymous memory grew by {grown:.0} MiB; the bound is {allowed:.0}, of which {held:.0} for held requests"
    ));
    if grown > allowed {
        row.missed.push("memory grew beyond the bound".to_owned());
    }
    let refused = report.failures_with(response_code::FLOW_CONTROL);
    if refused < 1.0 {
        row.missed
            .push("no send was refused, so the bound was not tested".to_owned());
    }
    if report.failures() > refused {
        row.missed
            .push("sends failed for another reason than the quota".to_owned());
    }
    Ok(row)
}
