//! How fast and how cheap reads from the bucket are, as ratios within one run.
//!
//! **Invariant:** every read starts with a broker that has just started, and so with an empty cache. A read that
//! skips a message is an error. The bucket is MinIO on this host, and bodies compress about 2:1.

use super::super::cost::{
    MIB, ROUNDS, Row, bench, download, figure, median, memory, print, run_bench,
};
use super::super::lab::{LIMIT, Lab};
use super::super::lone::Lone;
use super::LONG;
use super::aging::{BRIEF, log_files};
use super::feed::{BATCH, BODY_BYTES, Feed, Link};
use crate::bucket::Store;
use crate::poll::until_every;
use crate::process::{End, output};
use anyhow::Context as _;
use rmq_protocol::body::ArchiveStatus;
use rustix::fs::Advice;
use std::time::{Duration, Instant};

const FILE_BYTES: u64 = 16 << 20;
const WIDE_QUEUES: u64 = 1000;
/// Batches that `orders` gets for each one of `wide` and of `brief`.
const WEIGHT: u64 = 4;
const DELAY: Duration = Duration::from_millis(50);
const REPLAY_SECONDS: f64 = 2.0;
const SEND_RATE: f64 = 10_000.0;
const STARTS: usize = 5;

/// `rmq-e2e compare-retention`
#[derive(Debug, clap::Args)]
pub struct RetentionOptions {
    /// Size of the topic that is replayed, and of the longer history. Keep it well above the broker's read cache
    #[arg(long, default_value_t = 1024, value_parser = clap::value_parser!(u64).range(16..=65_536))]
    mib: u64,
    /// Seconds that one run of sends is measured
    #[arg(short, long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=600))]
    seconds: u32,
    /// Messages a second of the paced replay
    #[arg(long, default_value_t = 40_000, value_parser = clap::value_parser!(u32).range(100..))]
    pace: u32,
    /// Measure only these
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Subject>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Subject {
    /// The rate of a replay, against a plain download
    Replay,
    /// The same with 50 ms added to every request
    Delay,
    /// Bytes fetched for one queue of 1,000
    Queue,
    /// Size of the compacted part
    Size,
    /// Send latency beside a paced replay
    Sends,
    /// Memory and start time with ten times the history
    History,
}

impl RetentionOptions {
    fn wants(&self, subject: Subject) -> bool {
        self.only.is_empty() || self.only.contains(&subject)
    }

    fn batches(&self) -> u64 {
        (self.mib << 20) / (BATCH * BODY_BYTES as u64)
    }
}

/// Measures and prints the table. Returns whether every row meets its goal.
pub fn compare_retention(options: &RetentionOptions) -> anyhow::Result<bool> {
    let mut rows = Vec::new();
    let measured = measure(options, &mut rows);
    print(&rows)?;
    measured.map(|()| rows.iter().all(Row::holds))
}

fn measure(options: &RetentionOptions, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    type Measure = fn(&mut Filled, &RetentionOptions) -> anyhow::Result<Vec<Row>>;
    // The last lowers the bucket's priority for good.
    let subjects: [(Subject, Measure); 5] = [
        (Subject::Replay, |it, _| it.replay()),
        (Subject::Delay, |it, _| it.delay()),
        (Subject::Queue, |it, _| it.one_queue()),
        (Subject::Size, |it, _| Ok(it.size())),
        (Subject::Sends, |it, options| it.sends(options)),
    ];
    let wanted = subjects.iter().filter(|(it, _)| options.wants(*it));
    let wanted: Vec<_> = wanted.collect();
    if !wanted.is_empty() {
        Lab::run(Store::Minio, |lab| {
            let mut filled = Filled::new(lab, options)?;
            for (_, measure) in wanted {
                rows.extend(measure(&mut filled, options)?);
            }
            Ok(())
        })?;
    }
    if options.wants(Subject::History) {
        rows.extend(Lab::run(Store::Minio, |lab| history(lab, options))?);
    }
    Ok(())
}

/// A running broker without rate limits on its archive.
fn start(lab: &Lab) -> anyhow::Result<Lone<'_>> {
    let mut lone = Lone::archiving(lab, "source")?;
    lone.set("mappedFileSizeCommitLog", &FILE_BYTES.to_string())
        .set("archiveMaxBytesPerSecond", "0")
        .set("archiveCompactionBytesPerSecond", "0")
        // The scrub would read the volume into the page cache.
        .set("scrubBytesPerSecond", "0");
    lone.serve_topic()?;
    lone.group.create(&BRIEF, &[])?;
    Ok(lone)
}

/// Moves everything out of the volume, and into compacted objects.
fn age(lone: &Lone) -> anyhow::Result<ArchiveStatus> {
    let store = lone.group.cluster.data_of(&lone.address);
    let volumes = vec![(lone.address.clone(), store)];
    lone.group.expire(&volumes, FILE_BYTES)?;
    let began = Instant::now();
    lone.group.allow_compaction()?;
    let status = lone.group.await_compacted(2 * FILE_BYTES)?;
    eprintln!(
        "{:.0} MiB of log, {:.0} MiB compacted within {:.0?}; the broker holds {:.0} MiB",
        status.archived_offset as f64 / MIB,
        status.compacted_bytes as f64 / MIB,
        began.elapsed(),
        memory(lone.group.cluster.process(&lone.address)?.pid())?
    );
    Ok(status)
}

/// Stops the broker, does `meanwhile`, and returns how long it then takes to find the start of the feed's topic.
fn restart(
    lone: &mut Lone,
    feed: &Feed,
    meanwhile: impl FnOnce(&mut Lone) -> anyhow::Result<()>,
) -> anyhow::Result<Duration> {
    lone.group.cluster.end(&lone.address, End::Orderly)?;
    meanwhile(lone)?;
    let (began, topic) = (Instant::now(), feed.topic.parse()?);
    lone.begin()?;
    let (group, pause) = (&lone.group, Duration::from_millis(1));
    until_every(pause, LIMIT, "a queue that starts at 0", || {
        let first = group.admin.min_offset(&lone.address, &topic, 0);
        Ok(group.runtime.block_on(first).is_ok_and(|it| it.get() == 0))
    })?;
    Ok(began.elapsed())
}

/// A broker whose topics `orders` and `wide` are compacted. They were sent interleaved, with one that is not retained.
struct Filled<'a> {
    lab: &'a Lab,
    lone: Lone<'a>,
    orders: Feed,
    wide: Feed,
    /// What a batch took in the archive before compaction.
    batch_bytes: f64,
    compacted_bytes: f64,
    /// The records of `orders`, as a consumer gets them.
    replay_bytes: u64,
}

impl<'a> Filled<'a> {
    fn new(lab: &'a Lab, options: &RetentionOptions) -> anyhow::Result<Self> {
        let lone = start(lab)?;
        let (mut orders, mut wide) = (Feed::new("orders", 8), Feed::new("wide", WIDE_QUEUES));
        lone.group.create(&orders, &LONG)?;
        lone.group.create(&wide, &LONG)?;
        let (link, mut brief) = (Link::to(&lone.address)?, BRIEF);
        for _ in 0..(options.batches() / WEIGHT / WIDE_QUEUES).max(1) * WIDE_QUEUES {
            link.send(&mut orders, WEIGHT)?;
            link.send(&mut wide, 1)?;
            link.send(&mut brief, 1)?;
        }
        let plain = lone.group.flush_archive()?.stored_bytes as f64;
        Ok(Self {
            batch_bytes: plain / (orders.batches + wide.batches + brief.batches) as f64,
            compacted_bytes: age(&lone)?.compacted_bytes as f64,
            replay_bytes: link.read(&orders)?,
            lab,
            lone,
            orders,
            wide,
        })
    }

    /// The MiB of `orders` that come in a second through this endpoint. The binary reads, because it is optimised.
    fn replay_from(&mut self, endpoint: &str, delay: Duration) -> anyhow::Result<f64> {
        self.reconnect(endpoint)?;
        let (Feed { topic, queues, .. }, address) = (&self.orders, &self.lone.address);
        let proxy = self.lab.bucket.proxy()?;
        proxy.delay(delay);
        let line = format!(
            "pull {address} --topic {topic} -q {queues} -c {queues} --no-create --fill 0 --warmup 0s"
        );
        let report = run_bench(REPLAY_SECONDS, &line);
        proxy.delay(Duration::ZERO);
        let each = self.replay_bytes as f64 / (self.orders.batches * BATCH) as f64;
        Ok(figure(&report?, "/rate")? * each / MIB)
    }

    fn reconnect(&mut self, endpoint: &str) -> anyhow::Result<()> {
        self.lone.set("archiveEndpoint", endpoint);
        restart(&mut self.lone, &self.orders, |_| Ok(())).map(drop)
    }

    /// Both sides go to MinIO directly. The download is as large as the records that the consumer gets.
    fn replay(&mut self) -> anyhow::Result<Vec<Row>> {
        let (lab, mut objects) = (self.lab, self.lab.bucket.objects()?);
        objects.retain(|(_, size)| *size >= 1 << 20);
        anyhow::ensure!(!objects.is_empty(), "no object has a MiB; raise --mib");
        let (endpoint, home) = (format!("http://{}", lab.bucket.direct), lab.folder("list")?);
        let (mut plain, mut replayed) = ([0.0; ROUNDS], [0.0; ROUNDS]);
        for round in 0..ROUNDS {
            replayed[round] = self.replay_from(&endpoint, Duration::ZERO)?;
            // Objects that were only waiting for their deletion are gone by now.
            objects.retain(|(key, _)| lab.bucket.files().join(key).exists());
            let (mut keys, mut total) = (Vec::new(), 0);
            for (key, size) in objects.iter().cycle() {
                if total >= self.replay_bytes {
                    break;
                }
                keys.push(key.clone());
                total += size;
            }
            let mut command = download(lab, &keys, home.path())?;
            let began = Instant::now();
            output(&mut command)?;
            plain[round] = total as f64 / MIB / began.elapsed().as_secs_f64();
        }
        eprintln!("download {plain:.0?} MiB/s, replay {replayed:.0?} MiB/s");
        let name = "MiB a second: plain download, replay";
        let rates = [plain, replayed].map(median);
        Ok(vec![Row::at_least(name, rates, 0.5)])
    }

    /// Both sides go through the proxy.
    fn delay(&mut self) -> anyhow::Result<Vec<Row>> {
        let (endpoint, mut rates) = (self.lab.bucket.endpoint.clone(), [[0.0; ROUNDS]; 2]);
        for round in 0..ROUNDS {
            for (side, delay) in rates.iter_mut().zip([Duration::ZERO, DELAY]) {
                side[round] = self.replay_from(&endpoint, delay)?;
            }
        }
        eprintln!("replay without and with the delay: {rates:.0?} MiB/s");
        let name = "MiB a second: replay, with 50 ms more for each request";
        Ok(vec![Row::at_least(name, rates.map(median), 0.7)])
    }

    /// Indexes count too. What the broker fetches to start does not.
    fn one_queue(&mut self) -> anyhow::Result<Vec<Row>> {
        let (bucket, mut fetched) = (&self.lab.bucket, [0.0; ROUNDS]);
        let proxy = bucket.proxy()?;
        for (sample, queue) in fetched.iter_mut().zip([1, 500, 998]) {
            let at_stop = proxy.settled_bytes()?;
            self.reconnect(&bucket.endpoint)?;
            let before = proxy.settled_bytes()?;
            let link = Link::to(&self.lone.address)?;
            link.read_at(&self.wide, queue..queue + 1, self.wide.length(), None)?;
            *sample = (proxy.settled_bytes()? - before) as f64 / 1024.0;
            let start = (before - at_stop) >> 10;
            eprintln!("{start} KiB fetched to start, {sample:.0} KiB for queue {queue}");
        }
        let stored = (self.wide.batches / WIDE_QUEUES) as f64 * self.batch_bytes / 1024.0;
        let name = "KiB of one queue of 1,000: stored, fetched";
        Ok(vec![Row::at_most(name, [stored, median(fetched)], 2.0)])
    }

    fn size(&self) -> Vec<Row> {
        let retained = (self.orders.batches + self.wide.batches) as f64 * self.batch_bytes;
        let name = "MiB: retained topics compressed, the compacted part";
        let sizes = [retained / MIB, self.compacted_bytes / MIB];
        vec![Row::at_most(name, sizes, 1.3)]
    }

    /// The topic `recent` is on the volume, and is dropped from the page cache before each run.
    fn sends(&mut self, options: &RetentionOptions) -> anyhow::Result<Vec<Row>> {
        let (seconds, pace) = (f64::from(options.seconds), f64::from(options.pace));
        let mut recent = Feed::new("recent", self.orders.queues);
        // The reader also runs through the warm-up, and while the sender starts.
        let batches = ((seconds + 1.5) * pace) as u64 / BATCH / recent.queues * recent.queues;
        anyhow::ensure!(
            batches <= self.orders.batches,
            "the replay would end before the sends; raise --mib, or lower --seconds or --pace"
        );
        self.lone.group.create(&recent, &[])?;
        Link::to(&self.lone.address)?.send(&mut recent, batches)?;
        let endpoint = format!("http://{}", self.lab.bucket.direct);
        // The default, so that uploads disturb both sides as little as they do in production.
        self.lone
            .set("archiveEndpoint", &endpoint)
            .set("archiveIntervalMillis", "30000");
        self.lab.bucket.yield_cores()?;
        let (sides, mut p99) = ([recent.clone(), self.orders.clone()], [[0.0; ROUNDS]; 2]);
        let mut slowest = f64::INFINITY;
        for (round, turns) in [[0, 1], [1, 0], [0, 1]].into_iter().enumerate() {
            for side in turns {
                self.lone.group.flush_archive()?;
                restart(&mut self.lone, &self.orders, evict)?;
                let (address, feed) = (&self.lone.address, &sides[side]);
                let (read, report) = std::thread::scope(|scope| {
                    let reader = scope.spawn(|| {
                        let (link, began) = (Link::to(address)?, Instant::now());
                        link.read_at(feed, 0..feed.queues, recent.length(), Some(pace))?;
                        anyhow::Ok((batches * BATCH) as f64 / began.elapsed().as_secs_f64())
                    });
                    let load = format!("--rate {SEND_RATE} --warmup 1s");
                    let report = bench(address, seconds, &load);
                    (reader.join(), report)
                });
                slowest = slowest.min(read.ok().context("the reader panicked")??);
                p99[side][round] = figure(&report?, "/latency_micros/p99")?;
            }
        }
        eprintln!("send p99 beside reads from the volume and from the bucket: {p99:.0?} µs");
        let name = "send p99, µs: beside a catch-up, beside a replay";
        Ok(vec![
            // A reader that falls behind its pace disturbs less than it should.
            Row::at_least(
                "reads a second: asked for, slowest run",
                [pace, slowest],
                0.9,
            ),
            Row::at_most(name, p99.map(median), 1.5),
        ])
    }
}

fn evict(lone: &mut Lone) -> anyhow::Result<()> {
    rustix::fs::sync();
    for (_, path) in log_files(&lone.group.cluster.data_of(&lone.address))? {
        rustix::fs::fadvise(std::fs::File::open(path)?, 0, None, Advice::DontNeed)?;
    }
    Ok(())
}

/// The volume holds equally little both times. A start ends when the broker knows where the history begins.
fn history(lab: &Lab, options: &RetentionOptions) -> anyhow::Result<Vec<Row>> {
    let (mut lone, mut orders) = (start(lab)?, Feed::new("orders", 100));
    lone.group.create(&orders, &LONG)?;
    let (mut millis, mut mib) = ([0.0; 2], [0.0; 2]);
    for (side, tenths) in [1, 9].into_iter().enumerate() {
        Link::to(&lone.address)?.send(&mut orders, options.batches() / 10 * tenths)?;
        age(&lone)?;
        let (mut times, mut sizes) = ([0.0; STARTS], [0.0; STARTS]);
        for (time, size) in times.iter_mut().zip(&mut sizes) {
            *time = restart(&mut lone, &orders, |_| Ok(()))?.as_secs_f64() * 1000.0;
            lab.bucket.proxy()?.settled_bytes()?;
            *size = memory(lone.group.cluster.process(&lone.address)?.pid())?;
        }
        Link::to(&lone.address)?.read_at(&orders, 0..1, orders.length(), None)?;
        eprintln!("starts: {times:.0?} ms, {sizes:.1?} MiB");
        (millis[side], mib[side]) = (median(times), median(sizes));
    }
    Ok(vec![
        Row::at_most("broker memory, MiB: a history, ten times that", mib, 1.5),
        Row::at_most("start time, ms: a history, ten times that", millis, 1.5),
    ])
}
