//! Finding and deleting the segments and nodes that no head needs: replaced ones, and orphans.
//!
//! **Invariant:** an object is deleted only if it is older than the mark, the mark has been published for the
//! grace period, and neither the mark's trees nor the current ones hold it.

use rmq_protocol::retention::AgreedTime;

use super::{Next, Step};
use crate::{ArchiveError, Storage, Writer, keys::Stamp, storage::delete_all};

/// Names that are listed of one folder. If it has more, later sweeps find them.
const LISTED_MAX: usize = 100_000;
/// Names that one step checks, and so objects that one call deletes.
const CHECKED_MAX: usize = 256;
/// How far an earlier master's clock may have been ahead for its mark to count.
const MARK_AHEAD_MILLIS_MAX: i64 = 300_000;

/// How far a sweep has come. The lists are taken from their ends.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    /// `None` between two sweeps.
    folders: Option<Vec<String>>,
    /// Each with its folder.
    names: Vec<String>,
    garbage: Vec<String>,
}

impl Writer {
    /// A mark from a clock that was ahead would put off every sweep, or give later objects no grace period.
    pub(super) fn is_mark_ahead(&self, now: AgreedTime) -> bool {
        let latest = now.stamp().saturating_add(MARK_AHEAD_MILLIS_MAX);
        let mark = self.head.mark.as_ref();
        mark.is_some_and(|mark| mark.at.max(mark.published_at) > latest)
    }

    pub(super) fn is_sweep_due(&self, now: AgreedTime) -> bool {
        // Without a grace period, each sweep would follow the last at once.
        let grace = self.head.policy.grace_millis.max(1000);
        let mark = self.head.mark.as_ref();
        self.compactor.sweep.folders.is_some()
            || mark.is_some_and(|mark| now.age_of(mark.published_at) >= grace)
    }

    /// Lists one folder, checks some of its names, or ends the sweep with a new mark.
    pub(super) async fn find_garbage(
        &mut self,
        storage: &impl Storage,
        now: i64,
    ) -> Result<Step, ArchiveError> {
        let (root, sweep) = (self.place.compacted(), &mut self.compactor.sweep);
        if !sweep.garbage.is_empty() {
            return Ok(Next::Delete.into());
        }
        let Some(folders) = &mut sweep.folders else {
            sweep.folders = Some(storage.folders(&root).await?);
            return Ok(Next::Continue.into());
        };
        if sweep.names.is_empty() {
            let Some(folder) = folders.last() else {
                sweep.folders = None;
                self.set_mark(now);
                return Ok(self.compactor.changed());
            };
            let names = storage
                .list(&format!("{root}/{folder}"), LISTED_MAX)
                .await?;
            sweep.names = names.iter().map(|it| format!("{folder}/{it}")).collect();
            folders.pop();
            return Ok(Next::Continue.into());
        }
        for _ in 0..CHECKED_MAX {
            let Some(name) = self.compactor.sweep.names.last() else {
                break;
            };
            let key = format!("{root}/{name}");
            if self.is_garbage(storage, name).await? {
                self.compactor.sweep.garbage.push(key);
            }
            self.compactor.sweep.names.pop();
        }
        Ok(Next::Continue.into())
    }

    async fn is_garbage(&self, storage: &impl Storage, name: &str) -> Result<bool, ArchiveError> {
        let name = name.rsplit_once('.').map_or(name, |(stem, _)| stem);
        let (Some(stamp), Some(mark)) = (Stamp::of(name), &self.head.mark) else {
            return Ok(false);
        };
        // What is older than this catalogue belongs to one that was lost, and may be all that is left of it.
        if stamp.generation > self.rank.generation
            || !(self.head.began_at..mark.at).contains(&stamp.written_at)
        {
            return Ok(false);
        }
        let (tree, mut roots) = (self.tree(storage), self.head.roots());
        roots.extend_from_slice(&mark.roots);
        for root in &roots {
            match tree.descend(root, stamp.to.saturating_sub(1)).await {
                Ok(path) if path.iter().all(|link| link.name != name) => {}
                // It may lie below the node that cannot be read.
                Ok(_) | Err(ArchiveError::Damaged { .. }) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    /// Deletes what [`Next::Delete`] announced, and returns how many objects that were. After an error the rest
    /// waits for the next sweep, so a store that refuses deletions does not stop compaction.
    ///
    /// The caller must have confirmed in its log, after that step, that it is still master.
    pub async fn delete_garbage(&mut self, storage: &impl Storage) -> Result<usize, ArchiveError> {
        let garbage = std::mem::take(&mut self.compactor.sweep.garbage);
        delete_all(storage, &garbage).await?;
        Ok(garbage.len())
    }
}
