//! Counts the requests that checking adds to a busy archive at default settings, and with ten times the history.
//!
//! The broker's writer, compactor and checker run over a store in memory with a simulated clock, so every run gives
//! the same counts. It fails if checking adds more than a tenth. An argument names the only case to run.

use std::{
    error::Error,
    io::Write as _,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use bytes::Bytes;
use rmq_archive::{
    Base, Branch, Checker, Lineage, MemoryStorage, Next, Place, Policy, Retention, Sizes, Source,
    Storage, StorageError, Writer, at_once,
};
use rmq_protocol::message::{Record, body_crc};
use rmq_protocol::retention::AgreedTime;

const HOUR: i64 = 3_600_000;
const DAY: i64 = 24 * HOUR;
const INTERVAL: i64 = 30_000;
/// Each interval stores one record, which stands for a log object. A segment holds those of an hour.
const RECORD_BYTES: u64 = 100;
const HEADER_BYTES: usize = 92;
const HOUR_BYTES: u64 = RECORD_BYTES * (HOUR / INTERVAL) as u64;
const VOLUME_BYTES: u64 = 72 * HOUR_BYTES;
/// One period of snapshots, expiry and compaction.
const WRITER_HOURS: i64 = 3;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

struct Counted<'a>(&'a MemoryStorage, AtomicU64);

impl Counted<'_> {
    fn request(&self) -> &MemoryStorage {
        self.1.fetch_add(1, Relaxed);
        self.0
    }
}

impl Storage for Counted<'_> {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StorageError> {
        self.request().put(key, bytes).await
    }

    async fn get(&self, key: &str) -> Result<Option<Bytes>, StorageError> {
        self.request().get(key).await
    }

    async fn list(&self, folder: &str, limit: usize) -> Result<Vec<String>, StorageError> {
        self.request().list(folder, limit).await
    }

    async fn sizes(&self, folder: &str, limit: usize) -> Result<Vec<(String, u64)>, StorageError> {
        let found = self.request().sizes(folder, limit).await?;
        // S3 lists a thousand keys at a time.
        self.1.fetch_add(found.len() as u64 / 1000, Relaxed);
        Ok(found)
    }

    async fn folders(&self, folder: &str) -> Result<Vec<String>, StorageError> {
        self.request().folders(folder).await
    }

    async fn delete(&self, key: &str) -> Result<(), StorageError> {
        self.request().delete(key).await
    }
}

struct Group<'a> {
    storage: Counted<'a>,
    writer: Writer,
    policy: Policy,
    retention: Retention,
    now: i64,
    records: i64,
}

impl Group<'_> {
    /// Uploads one object for this much time.
    async fn upload(&mut self, millis: i64) -> Outcome {
        self.now += millis;
        let (from, at, host) = (self.writer.next(), self.now, "127.0.0.1:1".parse()?);
        let mut log = vec![0; RECORD_BYTES as usize * (millis / INTERVAL) as usize];
        let body = &vec![0; log.len() - HEADER_BYTES];
        let record = Record {
            body_crc: body_crc(body),
            queue_id: 0,
            flag: 0,
            queue_offset: self.records,
            physical_offset: from as i64,
            sys_flag: 0,
            born_at: at,
            born_host: host,
            stored_at: at,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body,
            topic: "t",
            properties: b"",
        };
        record.encode_into(&mut log)?;
        self.records += 1;
        self.writer.append(&self.storage, &log, at).await?;
        if at % (WRITER_HOURS * HOUR) == millis {
            let (log_start, to) = (from.saturating_sub(VOLUME_BYTES), self.writer.next());
            self.writer.note_base(Base {
                at,
                log_start,
                from,
                to,
            });
            self.retention.volume_start = log_start;
            self.writer.note_retention(self.retention.clone());
        }
        Ok(())
    }

    async fn publish(&mut self) -> Outcome {
        let (storage, writer, now) = (&self.storage, &mut self.writer, self.now);
        writer
            .publish(storage, self.policy, AgreedTime::assumed(now))
            .await?;
        while now % HOUR == 0 && writer.sweep(storage).await? > 0 {}
        loop {
            match writer
                .compact(storage, AgreedTime::assumed(now))
                .await?
                .next
            {
                Next::Idle => return Ok(()),
                Next::Publish => {
                    writer
                        .publish(storage, self.policy, AgreedTime::assumed(now))
                        .await?;
                }
                Next::Delete => writer.delete_garbage(storage).await.map(drop)?,
                Next::Continue | Next::Copy => {}
            }
        }
    }
}

fn retention(days: Option<i64>) -> Retention {
    Retention {
        topics: days
            .map(|days| ("t".into(), days * DAY))
            .into_iter()
            .collect(),
        sizes: Sizes {
            segment_bytes: HOUR_BYTES as usize,
            ..Sizes::default()
        },
        ..Retention::default()
    }
}

fn empty_log() -> (Place, Source) {
    let place = Place {
        cluster: "c".into(),
        incarnation: "i".into(),
        group: "g".into(),
    };
    let source = Source {
        history: 1,
        lineage: Lineage(vec![Branch {
            epoch: 1,
            name: 1,
            start: 0,
        }]),
        log: 0..0,
        file_bytes: HOUR_BYTES,
        restored_from: None,
    };
    (place, source)
}

/// Builds the history, and counts the writer's requests for some hours, and then the checker's from the start of
/// one pass to the start of the next. Only in those hours does every interval get its head, which is slow to encode.
async fn measure(days: i64, is_retained: bool) -> Outcome {
    let memory = MemoryStorage::default();
    let (place, source) = empty_log();
    // The log objects also cover the volume's three days and a day of grace.
    let window_days = if is_retained { 7 } else { days - 4 };
    let mut group = Group {
        storage: Counted(&memory, AtomicU64::new(0)),
        writer: Writer::open(&memory, place, source, 0, 0).await?,
        policy: Policy {
            interval_millis: INTERVAL,
            window_millis: window_days * DAY,
            grace_millis: DAY,
        },
        retention: retention(is_retained.then_some(days)),
        now: 0,
        records: 0,
    };
    while group.now < days * DAY {
        // Of what is older than twelve days only the segments remain, so one object for each is enough.
        let is_old = is_retained && group.now < (days - 12) * DAY;
        group.upload(if is_old { HOUR } else { INTERVAL }).await?;
        if group.now % (10 * DAY) == 0 || group.now == days * DAY {
            group.publish().await?;
        }
    }
    group.storage.1.store(0, Relaxed);
    for _ in 0..WRITER_HOURS * HOUR / INTERVAL {
        group.upload(INTERVAL).await?;
        group.publish().await?;
    }
    let others = group.storage.1.load(Relaxed) as f64 / WRITER_HOURS as f64;
    let (began, objects) = (group.now, memory.objects().len());
    let (mut checker, checks, mut added) =
        (Checker::default(), Counted(&memory, AtomicU64::new(0)), 0);
    loop {
        while checker.is_due(&group.writer, group.now) {
            checker.step(&checks, &mut group.writer, group.now).await?;
        }
        if group.writer.head().checked_at > Some(began) {
            break;
        }
        added = checks.1.load(Relaxed);
        group.upload(INTERVAL).await?;
        if group.now % (WRITER_HOURS * HOUR) == 0 {
            group.publish().await?;
        }
    }
    let hours = (group.now - began) as f64 / HOUR as f64;
    let added = added as f64 / hours;
    writeln!(
        std::io::stdout(),
        "{days} days, {window_days} of them in the window, {objects} objects: a pass every {hours:.1} h; \
         checking adds {added:.1} to {others:.0} requests an hour ({:.1}%)",
        100.0 * added / others
    )?;
    if 10.0 * added > others || group.writer.head().losses().next().is_some() {
        return Err("checking adds more than a tenth, or reports a loss".into());
    }
    Ok(())
}

fn main() -> Outcome {
    let only = std::env::args().nth(1);
    for (name, days, is_retained) in [
        ("default", 11, false),
        ("window", 110, false),
        ("retained", 110, true),
    ] {
        if only.as_ref().is_none_or(|it| it == name) {
            at_once(Box::pin(measure(days, is_retained))).ok_or("a request has waited")??;
        }
    }
    Ok(())
}
