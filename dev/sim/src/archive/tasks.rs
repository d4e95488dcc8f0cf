//! What the shells do: a master's uploader, and a restore.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
};

use rmq_archive::{
    ArchiveError, Catalogue, IDLE_MILLIS, MemoryStorage, Next, Object, Piece, Place, Policy,
    RestorePlan, Source, Storage, Volume, Writer,
};
use rmq_types::AgreedTime;

use super::{
    Bug, Counts,
    bucket::{Bucket, pause},
    clock::HostClock,
    group::{FILE_BYTES, Tenure},
    retention::Topics,
};

pub(super) const POLICY: Policy = Policy {
    interval_millis: 60_000,
    window_millis: 7_200_000,
    grace_millis: 1_800_000,
};
const OBJECT_LOG_BYTES: u64 = 700;
/// Objects between two heads, while the archive is behind.
const OBJECTS_PER_HEAD: usize = 8;
/// Steps of compaction between two uploads.
const STEPS_PER_ROUND: usize = 24;

pub(super) fn place() -> Place {
    Place {
        cluster: "c".to_owned(),
        incarnation: "i".to_owned(),
        group: "g".to_owned(),
    }
}

/// What the world shares with its tasks.
#[derive(Default)]
pub(super) struct Common {
    pub(super) now: Cell<i64>,
    pub(super) clock: HostClock,
    pub(super) counts: RefCell<Counts>,
    pub(super) bug: Option<Bug>,
    /// For the story of a run that is stuck.
    pub(super) last_failure: RefCell<Option<(i64, ArchiveError)>>,
    /// `None` in a run without retention.
    pub(super) topics: RefCell<Option<Topics>>,
}

impl Common {
    fn agreed(&self) -> AgreedTime {
        self.clock.review(self.now.get())
    }
}

pub(super) struct Uploader {
    pub(super) common: Rc<Common>,
    pub(super) tenure: Rc<RefCell<Tenure>>,
    pub(super) bucket: Bucket,
}

impl Volume for Uploader {
    fn holds(&self, log_offset: u64, record: &[u8]) -> bool {
        self.tenure.borrow().log[log_offset as usize..].starts_with(record)
    }

    fn queue_start(&self, topic: &str, id: u32) -> u64 {
        let tenure = self.tenure.borrow();
        let left = tenure.created_at(topic, u64::MAX)..tenure.start;
        let records = tenure.records.iter();
        records
            .filter(|it| it.queue == (topic, id) && left.contains(&it.at))
            .count() as u64
    }
}

impl Uploader {
    /// Ends only when it opens the archive and finds that it is deposed. An open writer never learns that.
    pub(super) async fn run(self) {
        loop {
            let random = self.bucket.conditions().rng.number();
            let opened = Writer::open_on(
                &self.bucket,
                place(),
                (self.source(), &self),
                random,
                self.common.now.get(),
            )
            .await;
            if self.tenure.borrow().is_deposed {
                return;
            }
            let Ok(mut writer) = opened else { continue };
            writer.accept_damage(random.is_multiple_of(2));
            let to = writer.head().line.compacted.as_ref().map(|it| it.to);
            let is_cut = to.is_some_and(|to| to > 0 && to == writer.next());
            self.common.counts.borrow_mut().compacted_forks += u64::from(is_cut);
            loop {
                let Err(error) = self.work(&mut writer).await else {
                    continue;
                };
                let ends_writer = error.ends_writer();
                let failure = (self.common.now.get(), error);
                self.common.last_failure.replace(Some(failure));
                if ends_writer {
                    break;
                }
            }
        }
    }

    /// A deposed master goes on compacting. It deletes nothing new, because its log no longer confirms it.
    async fn work(&self, writer: &mut Writer) -> Result<(), ArchiveError> {
        self.round(writer, false).await?;
        let bucket = self.bucket.steadier();
        for _ in 0..STEPS_PER_ROUND {
            self.brief(writer);
            if self.is_compaction_stalled() {
                break;
            }
            let now = if self.common.bug == Some(Bug::CompactsByWallClock) {
                AgreedTime::assumed(HostClock::wall(self.common.now.get()))
            } else {
                self.common.agreed()
            };
            let step = writer.compact(&bucket, now).await?;
            let is_deposed = self.tenure.borrow().is_deposed;
            self.common.counts.borrow_mut().deposed_steps +=
                u64::from(is_deposed && step.bytes > 0);
            match step.next {
                Next::Continue => {}
                Next::Publish => self.round(writer, true).await?,
                // A batch of deletions is long, and uploads must not wait for several.
                Next::Delete if !is_deposed => return self.delete(writer, &bucket).await,
                Next::Delete | Next::Idle | Next::Copy => break,
            }
        }
        Ok(())
    }

    async fn delete(&self, writer: &mut Writer, bucket: &Bucket) -> Result<(), ArchiveError> {
        let is_successor = self.tenure.borrow().lineage.0.len() > 1;
        let swept = if is_successor && self.common.bug == Some(Bug::SuccessorDeletesNothing) {
            writer.delete_garbage(&MemoryStorage::default()).await?
        } else {
            writer.delete_garbage(bucket).await?
        };
        self.common.counts.borrow_mut().swept += swept as u64;
        Ok(())
    }

    fn is_compaction_stalled(&self) -> bool {
        let topics = self.common.topics.borrow();
        (topics.as_ref()).is_some_and(|it| it.is_compaction_stalled(self.common.now.get()))
    }

    fn brief(&self, writer: &mut Writer) {
        let (tenure, bug) = (self.tenure.borrow(), self.common.bug);
        if bug != Some(Bug::IgnoresDeletion) {
            writer.note_deleted(tenure.deleted.iter().cloned());
        }
        let (topics, now) = (self.common.topics.borrow(), self.common.now.get());
        if let Some(retention) = topics
            .as_ref()
            .and_then(|it| it.retention(&tenure, now, bug))
        {
            writer.note_retention(retention);
        }
    }

    fn source(&self) -> Source {
        let tenure = self.tenure.borrow();
        let mut lineage = tenure.lineage.clone();
        if self.common.bug == Some(Bug::EmptyVolumeForgetsBranches) {
            for emptied in &tenure.emptied {
                lineage.0.retain(|it| !emptied.branches.contains(it));
            }
        }
        Source {
            history: tenure.history,
            lineage,
            log: tenure.start..tenure.end(),
            file_bytes: FILE_BYTES,
            restored_from: None,
        }
    }

    async fn round(&self, writer: &mut Writer, is_forced: bool) -> Result<(), ArchiveError> {
        pause().await;
        let (began, before) = (self.common.now.get(), writer.next());
        let target = {
            let tenure = self.tenure.borrow();
            if self.common.bug == Some(Bug::UploadsUnconfirmed) {
                tenure.end()
            } else {
                tenure.confirmed
            }
        };
        let rest = if target > before {
            POLICY.interval_millis
        } else {
            IDLE_MILLIS
        };
        if !is_forced
            && target.saturating_sub(before) < 4 * OBJECT_LOG_BYTES
            && began < writer.head().written_at + rest
        {
            return Ok(());
        }
        for _ in 0..OBJECTS_PER_HEAD {
            let log = self.next_bytes(writer, target);
            if log.is_empty() {
                writer.note_complete(began);
                break;
            }
            writer
                .append(&self.bucket, &log, self.common.now.get())
                .await?;
        }
        self.brief(writer);
        let mut policy = POLICY;
        if self.common.bug == Some(Bug::NoGrace) {
            policy.grace_millis = POLICY.interval_millis;
        }
        let published = writer
            .publish(&self.bucket, policy, self.common.agreed())
            .await;
        if self.tenure.borrow().is_deposed {
            self.common.counts.borrow_mut().deposed_heads += 1;
            return published;
        }
        published?;
        self.tenure.borrow_mut().hold = writer.next();
        if self.bucket.conditions().rng.one_in(8) {
            let expired = writer.sweep(&self.bucket).await?;
            self.common.counts.borrow_mut().expired += expired as u64;
        }
        Ok(())
    }

    fn next_bytes(&self, writer: &mut Writer, target: u64) -> Vec<u8> {
        let tenure = self.tenure.borrow();
        writer.skip_to(tenure.start, self.common.now.get(), "the volume was full");
        for base in tenure
            .bases
            .iter()
            .filter(|base| base.to > writer.next())
            .copied()
            .collect::<Vec<_>>()
        {
            let own_file = base.from - base.from % FILE_BYTES;
            let log_start = if self.common.bug == Some(Bug::IgnoresRetention) {
                own_file
            } else {
                base.log_start
            };
            writer.note_base(rmq_archive::Base { log_start, ..base });
        }
        let range = writer.next() as usize..target.min(writer.next() + OBJECT_LOG_BYTES) as usize;
        tenure.log.get(range).unwrap_or_default().to_vec()
    }
}

/// A restored log. The ranges that were named as lost are zeros.
pub(super) struct Restored {
    pub(super) log: Vec<u8>,
    pub(super) lost: Vec<std::ops::Range<u64>>,
}

/// Downloads a plan, and tries again after every failed request.
pub(super) async fn download(
    storage: &impl Storage,
    mut plan: RestorePlan,
    bug: Option<Bug>,
) -> Restored {
    let start = plan.start();
    let mut restored = Restored {
        log: Vec::new(),
        lost: Vec::new(),
    };
    while start + (restored.log.len() as u64) < plan.end {
        if copy_some(storage, &plan, start, &mut restored)
            .await
            .is_err()
            && bug == Some(Bug::PlansAgain)
            && let Ok(Some(catalogue)) = Catalogue::open(storage, &place()).await
            && let Ok(later) = RestorePlan::new(storage, &catalogue, None).await
        {
            plan = later;
        }
    }
    restored
}

async fn copy_some(
    storage: &impl Storage,
    plan: &RestorePlan,
    start: u64,
    restored: &mut Restored,
) -> Result<(), ArchiveError> {
    let next = start + restored.log.len() as u64;
    for piece in plan
        .line
        .pieces(storage, &plan.place, next..plan.end)
        .await?
    {
        let range = piece.range();
        let bytes = match piece {
            Piece::Gap(_) => None,
            Piece::Object(entry) => match Object::fetch(storage, &plan.place, &entry).await {
                Err(ArchiveError::Damaged { .. }) => None,
                object => object?.log(range.clone()).ok(),
            },
        };
        if let Some(bytes) = bytes {
            restored.log.extend_from_slice(&bytes);
        } else {
            restored.log.resize((range.end - start) as usize, 0);
            restored.lost.push(range);
        }
    }
    Ok(())
}
