//! The end of a recovery: makes the disk agree with what the replay has found, and builds the store's parts.
//!
//! **Invariant:** the checkpoint is saved only after the log and the queues that it vouches for are on the disk.

use std::{io, sync::Arc};

use rmq_types::CommitLogOffset;

use super::{Recovery, RecoveryReport, note_loss};
use crate::{
    append::Appender,
    checkpoint::Checkpoint,
    core::Parts,
    error::OpenError,
    folder::Folder,
    integrity::{Integrity, damage::Damage, sums::Sums},
    light::{self, Borrowed, Light},
    log::{Chain, Segment},
    upkeep::Rounds,
};

impl Recovery<'_> {
    /// Makes the disk agree and hands the parts over.
    pub(super) fn finish(
        mut self,
        folder: &Folder,
        mut checkpoint: Checkpoint,
        end: u64,
        sums: &Sums,
        io: impl Fn(io::Error) -> OpenError + Copy,
    ) -> Result<(Parts, RecoveryReport), OpenError> {
        for range in self.evidence.lost(self.log_min()..end) {
            note_loss(&mut self.report, self.options, range).map_err(io)?;
        }
        sums.truncate(end).map_err(io)?;
        sums.expire(self.log_min()).map_err(io)?;
        self.damage.remove(end..u64::MAX);
        let segments = self.cut_log(folder, end).map_err(io)?;
        // A power cut may have taken the end at which a topic was deleted: what comes there is new.
        self.tombstones.cut(end).map_err(io)?;
        let chain = Chain::new(
            folder.log.clone(),
            self.options.segment_bytes,
            segments.clone(),
        );
        let borrowed = Borrowed::detach_all(&self.table, &chain);
        self.stale.retain(|queue| !queue.is_gone());
        let written = self.write_queues_if_room(&checkpoint, end).map_err(io)?;
        self.cut_stale_queues().map_err(io)?;
        self.force_to_disk(&segments, folder, end).map_err(io)?;
        let mut log = light::Log::new(&chain, sums, end);
        let start = light::Start {
            walked: self.first_light_record,
            borrowed,
            stored_at: self.last_stored_at,
        };
        let light = Light::open(self.options, &mut log, &mut checkpoint, &start).map_err(io)?;
        for range in log.damaged {
            self.note_damage(range);
        }
        if written {
            checkpoint.log_time = self.last_stored_at;
            checkpoint.queue_time = self.last_stored_at;
            checkpoint.queues_below = Some(end);
        }
        checkpoint.confirm = checkpoint.confirm.clamp(0, end as i64);
        self.report.confirmed = CommitLogOffset::new(checkpoint.confirm as u64);
        let log_min = self.log_min();
        let index = self
            .save_checkpoint(folder, &mut checkpoint, end, written)
            .map_err(io)?;
        let appender = self.appender(&segments).map_err(io)?;
        self.report.log_min = log_min;
        self.report.log_end = end;
        (self.report.topics, self.report.queues) = self.table.counts();
        self.report.damaged = self.damage.all().map(|one| (one.start, one.end)).collect();
        let damage = Damage::new(&folder.root, self.damage);
        let parts = Parts {
            integrity: Integrity::new(Sums::new(&folder.root), damage, end),
            appender,
            chain,
            light,
            table: self.table,
            index,
            log_end: end,
            queues_durable: if written { end } else { self.trusted },
            rounds: Rounds::new(checkpoint),
            tombstones: self.tombstones,
        };
        Ok((parts, self.report))
    }

    fn cut_stale_queues(&mut self) -> io::Result<()> {
        self.cut_queues |= !self.stale.is_empty();
        for queue in std::mem::take(&mut self.stale) {
            self.table.files.cut(queue.name(), queue.next())?;
        }
        Ok(())
    }

    /// The appender of the last log file, with the entries and checksums that are not written yet.
    fn appender(&mut self, segments: &[Arc<Segment>]) -> io::Result<Appender> {
        let current = segments.last().cloned();
        let current = current.ok_or_else(|| io::Error::other("the commit log has no files"))?;
        let writer = current.writer();
        let writer = writer.ok_or_else(|| io::Error::other("the last log file is in use"))?;
        let mut appender = Appender::new(current, writer, self.last_stored_at);
        appender.dirty = self.unwritten();
        appender.sums = std::mem::take(&mut self.new_sums);
        appender
            .sums
            .retain(|(offset, _)| self.damage.containing(*offset).is_none());
        Ok(appender)
    }
}
