//! Archives in a folder, written as a broker writes them.

use rmq_archive::{Base, Branch, Lineage, Next, Place, Policy, Retention, Source, Volume, Writer};
use rmq_bucket::{Bucket, BucketSettings};
use rmq_protocol::message::{Record, body_crc, record::MAGIC_FILLER};
use rmq_types::AgreedTime;
use std::{collections::BTreeMap, path::PathBuf};
use tempfile::TempDir;

/// Store times count from here.
pub(super) const BEGIN: i64 = 1_700_000_000_000;
const POLICY: Policy = Policy {
    interval_millis: 30_000,
    window_millis: 86_400_000,
    grace_millis: 0,
};

pub(super) struct Archive {
    pub(super) dir: TempDir,
    pub(super) url: String,
    bucket: Bucket,
}

/// A message to store.
#[derive(Clone, Copy)]
pub(super) struct Stored<'a> {
    pub(super) topic: &'a str,
    pub(super) queue: i32,
    pub(super) body: &'a str,
    pub(super) properties: &'a str,
    /// Milliseconds after [`BEGIN`].
    pub(super) at: i64,
}

pub(super) const fn order(body: &str, at: i64) -> Stored<'_> {
    Stored {
        topic: "orders",
        queue: 0,
        body,
        properties: "",
        at,
    }
}

/// The writer of one group.
pub(super) struct Group {
    pub(super) writer: Writer,
    place: Place,
    root: PathBuf,
    bucket: Bucket,
    now: i64,
    /// The next offset of each queue.
    queues: BTreeMap<(String, i32), i64>,
}

impl Archive {
    pub(super) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let url = format!("file://{}/bucket", dir.path().display());
        let settings = BucketSettings {
            url: url.clone(),
            ..BucketSettings::default()
        };
        let bucket = Bucket::open(&settings).unwrap();
        Self { dir, url, bucket }
    }

    pub(super) fn args<'a>(&'a self, args: &[&'a str]) -> Vec<&'a str> {
        [&["archive"], args, &["--url", self.url.as_str()]].concat()
    }

    /// A single broker of incarnation `first` that starts on an empty volume.
    pub(super) async fn group(&self, cluster: &str, name: &str) -> Group {
        self.restart(cluster, name, &[0], 0).await
    }

    /// One that has started at these log offsets, the last of which is its log's end.
    pub(super) async fn restart(
        &self,
        cluster: &str,
        name: &str,
        starts: &[u64],
        at: i64,
    ) -> Group {
        let place = Place {
            cluster: cluster.to_owned(),
            incarnation: "first".to_owned(),
            group: name.to_owned(),
        };
        let branches = starts.iter().zip(1..).map(|(&start, name)| Branch {
            epoch: 0,
            name,
            start,
        });
        let source = Source {
            history: 1,
            lineage: Lineage(branches.collect()),
            log: 0..*starts.last().unwrap(),
            file_bytes: 1 << 20,
            restored_from: None,
        };
        let (now, random) = (BEGIN + at, (starts.len() as u64) << 32);
        let writer = Writer::open(&self.bucket, place.clone(), source, random, now).await;
        let mut writer = writer.unwrap();
        writer.note_base(Base {
            at: BEGIN,
            log_start: 0,
            from: 0,
            to: 0,
        });
        Group {
            writer,
            place,
            root: self.dir.path().join("bucket"),
            bucket: self.bucket.clone(),
            now,
            queues: BTreeMap::new(),
        }
    }
}

/// A volume whose log has expired.
struct Expired;

impl Volume for Expired {
    fn holds(&self, _log_offset: u64, _record: &[u8]) -> bool {
        false
    }

    fn queue_start(&self, _topic: &str, _id: u32) -> u64 {
        u64::MAX
    }
}

impl Group {
    /// Starts again after the same log has gone on in `other`, and copies the history of `orders` from there.
    pub(super) async fn return_from(&mut self, other: &Self) {
        let (end, now, bucket) = (other.writer.next(), other.now, self.bucket.clone());
        let source = Source {
            history: 1,
            lineage: other.writer.head().line.lineage.clone(),
            log: end..end,
            file_bytes: 1 << 20,
            restored_from: None,
        };
        let writer = Writer::open(&bucket, self.place.clone(), source.clone(), 2 << 32, now).await;
        (self.writer, self.now) = (writer.unwrap(), now);
        self.retain_orders(end);
        let others = [&other.bucket];
        let search = self
            .writer
            .inherit((&bucket, &others[..]), (&source, &Expired), now);
        assert!(Box::pin(search).await.unwrap());
        self.publish().await;
        self.settle(&others).await;
    }

    fn retain_orders(&mut self, volume_start: u64) {
        self.writer.note_retention(Retention {
            topics: BTreeMap::from([("orders".to_owned(), 365 * POLICY.window_millis)]),
            volume_start,
            ..Retention::default()
        });
    }

    /// Uploads one object, which counts once it is published.
    pub(super) async fn append(&mut self, messages: &[Stored<'_>]) {
        let mut log = Vec::new();
        for message in messages {
            self.now = self.now.max(BEGIN + message.at);
            let host = "127.0.0.1:10911".parse().unwrap();
            let queue = (message.topic.to_owned(), message.queue);
            let next = self.queues.entry(queue).or_default();
            *next += 1;
            let record = Record {
                body_crc: body_crc(message.body.as_bytes()),
                queue_id: message.queue,
                flag: 0,
                queue_offset: *next - 1,
                physical_offset: self.writer.next() as i64 + log.len() as i64,
                sys_flag: 0,
                born_at: BEGIN,
                born_host: host,
                stored_at: BEGIN + message.at,
                store_host: host,
                reconsume_times: 0,
                prepared_transaction_offset: 0,
                body: message.body.as_bytes(),
                topic: message.topic,
                properties: message.properties.as_bytes(),
            };
            let mut bytes = vec![0; record.encoded_len()];
            record.encode_into(&mut bytes).unwrap();
            log.extend(bytes);
        }
        let appended = self.writer.append(&self.bucket, &log, self.now).await;
        appended.unwrap();
    }

    pub(super) async fn publish(&mut self) {
        self.writer.note_complete(self.now);
        let published = self
            .writer
            .publish(&self.bucket, POLICY, AgreedTime::assumed(self.now))
            .await;
        published.unwrap();
    }

    pub(super) async fn upload(&mut self, messages: &[Stored<'_>]) {
        self.append(messages).await;
        self.publish().await;
    }

    /// Begins a new log file with a snapshot, and compacts the messages of `orders` before it.
    pub(super) async fn compact(&mut self) {
        let start = self.writer.next().next_multiple_of(1 << 20);
        let mut filler = vec![0; (start - self.writer.next()) as usize];
        let head = [
            (filler.len() as i32).to_be_bytes(),
            MAGIC_FILLER.to_be_bytes(),
        ]
        .concat();
        filler[..8].copy_from_slice(&head);
        let appended = self.writer.append(&self.bucket, &filler, self.now).await;
        appended.unwrap();
        self.writer.note_base(Base {
            at: self.now,
            log_start: start,
            from: start,
            to: start,
        });
        self.retain_orders(start);
        self.settle(&[]).await;
    }

    /// Compacts, and copies from `others`, until nothing is left to do.
    async fn settle(&mut self, others: &[&Bucket]) {
        loop {
            let step = self
                .writer
                .compact(&self.bucket, AgreedTime::assumed(self.now))
                .await;
            match step.unwrap().next {
                Next::Idle => return,
                Next::Publish => self.publish().await,
                Next::Copy => {
                    let copy = self.writer.copy_origin(
                        &self.bucket,
                        others,
                        AgreedTime::assumed(self.now),
                    );
                    Box::pin(copy).await.unwrap();
                }
                Next::Continue | Next::Delete => {}
            }
        }
    }

    /// Its files with this extension, in the order of the log; heads have none.
    pub(super) fn files(&self, extension: &str) -> Vec<PathBuf> {
        let (mut left, mut found) = (vec![self.root.join(self.place.folder())], Vec::new());
        while let Some(path) = left.pop() {
            if path.is_dir() {
                left.extend(path.read_dir().unwrap().map(|it| it.unwrap().path()));
            } else if path.extension().unwrap_or_default() == extension {
                found.push(path);
            }
        }
        found.sort();
        found
    }
}

/// Flips a bit near the start of a file, which in a log object lies in its first block.
pub(super) fn damage(file: &std::path::Path) {
    let mut bytes = std::fs::read(file).unwrap();
    bytes[14] ^= 1;
    std::fs::write(file, bytes).unwrap();
}
