//! How fast and how cheap reads from the bucket are, as ratios within one run.
//!
//! **Invariant:** every read starts with a broker that has just started, and so with an empty cache. A read that
//! skips a message is an error. The bucket is MinIO on this host, and bodies compress about 2:1.

use crate::Options;
use crate::archive::{MIB, PACED, download, memory};
use crate::results::{Figure, Row};
use crate::turns::{Window, bench};
use anyhow::Context as _;
use rmq_e2e::bucket::Store;
use rmq_e2e::poll::until_every;
use rmq_e2e::process::{End, output};
use rmq_e2e::suite::archive::lab::{LIMIT, Lab};
use rmq_e2e::suite::archive::lone::Lone;
use rmq_e2e::suite::archive::retention::LONG;
use rmq_e2e::suite::archive::retention::aging::{BRIEF, log_files};
use rmq_e2e::suite::archive::retention::feed::{BATCH, BODY_BYTES, Feed, Link};
use rmq_protocol::body::ArchiveStatus;
use rustix::fs::Advice;
use std::time::{Duration, Instant};

const FILE_BYTES: u64 = 16 << 20;
const WIDE_QUEUES: u64 = 1000;
/// Batches that `orders` gets for each one of `wide` and of `brief`.
const WEIGHT: u64 = 4;
const DELAY: Duration = Duration::from_millis(50);
const REPLAY: Window = Window::without_warmup(Duration::from_secs(2));
pub(crate) const SENDS: &str = "retention: sends";
pub(crate) const NAMES: [&str; 5] = [
    "retention: replay",
    "retention: delay",
    "retention: queue",
    "retention: size",
    "retention: history",
];

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Vec<Row>> {
    Lab::run(Store::Minio, |lab| {
        let filled = || Filled::new(lab, options);
        Ok(vec![match name {
            "retention: replay" => filled()?.replay(options.rounds)?,
            "retention: delay" => filled()?.delay(options)?,
            "retention: queue" => filled()?.one_queue()?,
            "retention: size" => filled()?.size(),
            SENDS => filled()?.sends(options)?,
            _ => return history(lab, options),
        }])
    })
}

/// The size of the topic that is replayed, and of the longer history. It must be well above the broker's read cache.
fn batches(options: &Options) -> u64 {
    (options.backlog_mib.unwrap_or(1024) << 20) / (BATCH * BODY_BYTES as u64)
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
    fn new(lab: &'a Lab, options: &Options) -> anyhow::Result<Self> {
        let lone = start(lab)?;
        let (mut orders, mut wide) = (Feed::new("orders", 8), Feed::new("wide", WIDE_QUEUES));
        lone.group.create(&orders, &LONG)?;
        lone.group.create(&wide, &LONG)?;
        let (link, mut brief) = (Link::to(&lone.address)?, BRIEF);
        for _ in 0..(batches(options) / WEIGHT / WIDE_QUEUES).max(1) * WIDE_QUEUES {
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
        let line = format!("pull --topic {topic} -q {queues} -c {queues} --no-create --fill 0");
        let report = bench(address, &line, REPLAY);
        proxy.delay(Duration::ZERO);
        let each = self.replay_bytes as f64 / (self.orders.batches * BATCH) as f64;
        Ok(report?.figure(Figure::MessagesPerSecond)? * each / MIB)
    }

    fn reconnect(&mut self, endpoint: &str) -> anyhow::Result<()> {
        self.lone.set("archiveEndpoint", endpoint);
        restart(&mut self.lone, &self.orders, |_| Ok(())).map(drop)
    }

    /// Both sides go to MinIO directly. The download is as large as the records that the consumer gets.
    fn replay(&mut self, rounds: u32) -> anyhow::Result<Row> {
        let (lab, mut objects) = (self.lab, self.lab.bucket.objects()?);
        objects.retain(|(_, size)| *size >= 1 << 20);
        anyhow::ensure!(
            !objects.is_empty(),
            "no object has a MiB; raise --backlog-mib"
        );
        let (endpoint, home) = (format!("http://{}", lab.bucket.direct), lab.folder("list")?);
        let (mut plain, mut replayed) = (Vec::new(), Vec::new());
        for _ in 0..rounds {
            replayed.push(self.replay_from(&endpoint, Duration::ZERO)?);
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
            plain.push(total as f64 / MIB / began.elapsed().as_secs_f64());
        }
        Ok(Row::pair(
            "replay",
            Figure::MibPerSecond.goal(0.5),
            [("plain download", &plain), ("pulls", &replayed)],
        ))
    }

    /// Both sides go through the proxy.
    fn delay(&mut self, options: &Options) -> anyhow::Result<Row> {
        let (endpoint, mut near, mut far) =
            (self.lab.bucket.endpoint.clone(), Vec::new(), Vec::new());
        for _ in 0..options.rounds {
            near.push(self.replay_from(&endpoint, Duration::ZERO)?);
            far.push(self.replay_from(&endpoint, DELAY)?);
        }
        Ok(Row::pair(
            "replay through a proxy",
            Figure::MibPerSecond.goal(0.7),
            [("no delay", &near), ("50 ms for each request", &far)],
        ))
    }

    /// Indexes count too. What the broker fetches to start does not.
    fn one_queue(&mut self) -> anyhow::Result<Row> {
        let (bucket, mut fetched) = (&self.lab.bucket, [0.0; 3]);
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
        Ok(Row::pair(
            "one queue of 1,000",
            Figure::Kib.goal(2.0),
            [("stored", &[stored]), ("fetched", &fetched)],
        ))
    }

    fn size(&self) -> Row {
        let retained = (self.orders.batches + self.wide.batches) as f64 * self.batch_bytes;
        Row::pair(
            "retained topics",
            Figure::Mib.goal(1.3),
            [
                ("compressed", &[retained / MIB]),
                ("compacted", &[self.compacted_bytes / MIB]),
            ],
        )
    }

    /// The topic `recent` is on the volume, and is dropped from the page cache before each run.
    fn sends(&mut self, options: &Options) -> anyhow::Result<Row> {
        let (seconds, pace) = (
            (options.warmup + options.window().duration).as_secs_f64(),
            f64::from(options.pace),
        );
        let mut recent = Feed::new("recent", self.orders.queues);
        // The reader also runs through the warm-up, and while the sender starts.
        let batches = ((seconds + 0.5) * pace) as u64 / BATCH / recent.queues * recent.queues;
        anyhow::ensure!(
            batches <= self.orders.batches,
            "the replay would end before the sends; raise --backlog-mib, or lower --duration or --pace"
        );
        self.lone.group.create(&recent, &[])?;
        Link::to(&self.lone.address)?.send(&mut recent, batches)?;
        let endpoint = format!("http://{}", self.lab.bucket.direct);
        // The default, so that uploads disturb both sides as little as they do in production.
        self.lone
            .set("archiveEndpoint", &endpoint)
            .set("archiveIntervalMillis", "30000");
        self.lab.bucket.yield_cores()?;
        let (sides, mut p99) = (
            [recent.clone(), self.orders.clone()],
            [Vec::new(), Vec::new()],
        );
        let mut slowest = f64::INFINITY;
        for round in 0..options.rounds as usize {
            for side in [round % 2, 1 - round % 2] {
                self.lone.group.flush_archive()?;
                restart(&mut self.lone, &self.orders, evict)?;
                let (address, feed) = (&self.lone.address, &sides[side]);
                let (read, report) = std::thread::scope(|scope| {
                    let reader = scope.spawn(|| {
                        let (link, began) = (Link::to(address)?, Instant::now());
                        link.read_at(feed, 0..feed.queues, recent.length(), Some(pace))?;
                        anyhow::Ok((batches * BATCH) as f64 / began.elapsed().as_secs_f64())
                    });
                    let report = bench(address, PACED, options.window());
                    (reader.join(), report)
                });
                slowest = slowest.min(read.ok().context("the reader panicked")??);
                p99[side].push(report?.figure(Figure::P99Micros)?);
            }
        }
        let mut row = Row::pair(
            "sends beside a paced reader",
            Figure::P99Micros.goal(1.5),
            [("from the volume", &p99[0]), ("from the bucket", &p99[1])],
        );
        // A reader that falls behind its pace disturbs less than it should.
        if slowest < 0.9 * pace {
            row.missed.push("the reader fell behind".to_owned());
        }
        Ok(row)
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
fn history(lab: &Lab, options: &Options) -> anyhow::Result<Vec<Row>> {
    let (mut lone, mut orders) = (start(lab)?, Feed::new("orders", 100));
    lone.group.create(&orders, &LONG)?;
    let (mut millis, mut mib) = ([Vec::new(), Vec::new()], [Vec::new(), Vec::new()]);
    for (side, tenths) in [1, 9].into_iter().enumerate() {
        Link::to(&lone.address)?.send(&mut orders, batches(options) / 10 * tenths)?;
        age(&lone)?;
        for _ in 0..options.rounds {
            millis[side].push(restart(&mut lone, &orders, |_| Ok(()))?.as_secs_f64() * 1000.0);
            lab.bucket.proxy()?.settled_bytes()?;
            mib[side].push(memory(lone.group.cluster.process(&lone.address)?.pid())?);
        }
        Link::to(&lone.address)?.read_at(&orders, 0..1, orders.length(), None)?;
    }
    let row = |name, figure: Figure, [short, long]: [Vec<f64>; 2]| {
        Row::pair(
            name,
            figure.goal(1.5),
            [("a history", &short), ("ten times that", &long)],
        )
    };
    Ok(vec![
        row("broker after a start", Figure::AnonymousMib, mib),
        row("start", Figure::Millis, millis),
    ])
}
