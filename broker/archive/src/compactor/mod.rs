//! Moving the records of retained topics into the compacted part, and removing them when they expire.
//!
//! A range of the log is compacted when it has left the master's volume, because from then on consumers read it
//! from the archive. Its log objects stay for as long as a restore needs them.
//!
//! **Invariant:** a step reads one object or writes one segment, and changes the head only after its writes have
//! succeeded. All that a crash or a deposed master leaves behind is objects that no head names.

mod batch;
mod commit;
mod copy;
mod sweep;
mod tidy;

use std::collections::BTreeMap;

use rmq_protocol::retention::AgreedTime;

use crate::{
    ArchiveError, Compacted, EndedRetentions, Head, IndexCache, Origin, Storage, Writer,
    compacted::{Floor, Mark, tree::Tree},
};
use batch::{Batch, Input, Rules};
use sweep::Sweep;

/// Enough for the nodes from the root to one segment, with thousands of queues.
const CACHE_BYTES: usize = 16 << 20;

/// What the archive must keep beyond the volumes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// How long each topic keeps its messages, in milliseconds. What the compacted part holds of any other topic
    /// is removed after the recovery window, so this must come from the complete table of topics.
    pub topics: BTreeMap<String, i64>,
    /// The first log offset on the master's volume.
    pub volume_start: u64,
    /// The source of a restored group.
    pub origin: Option<Origin>,
    /// How large the objects become.
    pub sizes: Sizes,
}

/// The sizes in the compacted part. Readers need not know them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// Bytes of records in a segment, at most [`crate::OBJECT_LOG_BYTES_MAX`]. Compaction takes about twice as
    /// much memory.
    pub segment_bytes: usize,
    /// Bytes of records in a block.
    pub block_bytes: usize,
    /// Children of an index node.
    pub fanout: usize,
}

impl Default for Sizes {
    fn default() -> Self {
        Self {
            segment_bytes: crate::OBJECT_LOG_BYTES_MAX,
            block_bytes: 1 << 20,
            fanout: 16,
        }
    }
}

/// What came of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// What the caller does next.
    pub next: Next,
    /// The size of the log object or segment that was read or written, for a rate limit.
    pub bytes: u64,
}

/// What follows a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// There is no work for now.
    Idle,
    /// Another step can follow at once.
    Continue,
    /// Compaction goes on after [`Writer::publish`].
    Publish,
    /// Confirm in the log that this broker is still master, then call [`Writer::delete_garbage`].
    Delete,
    /// Call [`Writer::copy_origin`].
    Copy,
}

impl From<Next> for Step {
    fn from(next: Next) -> Self {
        Self { next, bytes: 0 }
    }
}

/// The work in progress. A new writer begins it again from the head.
#[derive(Debug)]
pub(crate) struct Compactor {
    /// `None` until the caller has given one.
    retention: Option<Retention>,
    /// The retentions that the ledger has not been told yet.
    unnoted: Option<BTreeMap<String, i64>>,
    accepts_damage: bool,
    /// The store has a head with every change to the compacted part.
    is_published: bool,
    is_mark_new: bool,
    batch: Option<Batch>,
    /// The log offset that the search for segments to rewrite has reached.
    tidied_to: Option<u64>,
    tidy_due: i64,
    sweep: Sweep,
    cache: IndexCache,
}

impl Default for Compactor {
    fn default() -> Self {
        Self {
            retention: None,
            unnoted: None,
            accepts_damage: false,
            is_published: false,
            is_mark_new: false,
            batch: None,
            tidied_to: None,
            tidy_due: i64::MIN,
            sweep: Sweep::default(),
            cache: IndexCache::new(CACHE_BYTES),
        }
    }
}

impl Compactor {
    /// After a change of the compacted part that the work in progress does not know of.
    pub(crate) fn begin_again(&mut self) {
        (self.batch, self.tidied_to, self.is_published) = (None, None, false);
    }

    pub(crate) fn begin_publishing(&self, head: &mut Head, now: i64) {
        if let Some(mark) = head.mark.as_mut().filter(|_| self.is_mark_new) {
            mark.published_at = now;
        }
    }

    pub(crate) const fn end_publishing(&mut self) {
        (self.is_published, self.is_mark_new) = (true, false);
    }

    fn sizes(&self) -> Sizes {
        let sizes = self.retention.as_ref().map(|it| it.sizes);
        let sizes = sizes.unwrap_or_default();
        Sizes {
            segment_bytes: sizes.segment_bytes.min(crate::OBJECT_LOG_BYTES_MAX),
            ..sizes
        }
    }

    fn note_new_rules(&mut self) {
        // Its rules may be arbitrarily old.
        self.batch.take_if(|batch| batch.is_waiting());
        self.changed();
    }

    pub(crate) fn changed(&mut self) -> Step {
        self.is_published = false;
        Next::Publish.into()
    }
}

impl Writer {
    /// Says what must be kept. Call it before every [`Self::publish`] and [`Self::compact`], and after
    /// [`Self::note_deleted`].
    pub fn note_retention(&mut self, retention: Retention) {
        let compactor = &mut self.compactor;
        if (compactor.retention.as_ref()).is_none_or(|it| it.topics != retention.topics) {
            compactor.unnoted = Some(retention.topics.clone());
            compactor.tidy_due = i64::MIN;
        }
        compactor.retention = Some(retention);
    }

    /// Adds retentions that may have begun and ended between two heads, as while the store was away.
    pub fn note_ended(&mut self, ended: &EndedRetentions) {
        if self
            .head
            .line
            .ledger
            .get_or_insert_default()
            .ended
            .merge(ended)
        {
            self.compactor.note_new_rules();
        }
    }

    /// Says whether a missing or damaged object becomes a gap. Otherwise compaction waits for it to be put back.
    pub const fn accept_damage(&mut self, accepts: bool) {
        self.compactor.accepts_damage = accepts;
    }

    pub(crate) fn update_ledger(&mut self, now: i64) {
        let ledger = self.head.line.ledger.get_or_insert_default();
        let Some(topics) = self.compactor.unnoted.take() else {
            return;
        };
        if ledger.note(&topics, now) {
            self.compactor.note_new_rules();
        }
    }

    /// Takes one step. After an error it can be called again. Without work it makes no request.
    pub async fn compact(
        &mut self,
        storage: &impl Storage,
        now: AgreedTime,
    ) -> Result<Step, ArchiveError> {
        self.update_ledger(now.stamp());
        let Some(retention) = &self.compactor.retention else {
            return Ok(Next::Idle.into());
        };
        let until = retention.volume_start.min(self.head.line.end);
        if self.head.line.compacted.is_none() {
            let (line, origin) = (&self.head.line, self.origin());
            if origin.is_some() || line.retains_until().is_some() {
                let from = origin
                    .as_ref()
                    .map_or(line.start, |it| it.start.min(line.start));
                self.begin_compacting(from, origin, now.stamp());
            }
        }
        if self.head.mark.is_none() {
            return Ok(Next::Idle.into());
        }
        if !self.compactor.is_published {
            return Ok(Next::Publish.into());
        }
        if let Some(batch) = &self.compactor.batch {
            return match batch.input {
                Input::Origin { .. } if !batch.is_complete => Ok(Next::Copy.into()),
                _ => Box::pin(self.continue_batch(storage, now.stamp())).await,
            };
        }
        if self.is_mark_ahead(now) {
            self.compactor.sweep = Sweep::default();
            self.compactor.tidy_due = i64::MIN;
            self.set_mark(now.stamp());
            return Ok(self.compactor.changed());
        }
        if self.is_sweep_due(now) {
            return Box::pin(self.find_garbage(storage, now.stamp())).await;
        }
        Box::pin(self.begin_batch(storage, until, now)).await
    }

    pub(crate) fn begin_compacting(&mut self, from: u64, origin: Option<Origin>, now: i64) {
        self.head.line.compacted = Some(Compacted {
            to: from,
            from: Some(from),
            origin,
            ..Compacted::default()
        });
        if self.head.mark.is_none() {
            self.set_mark(now);
        }
        self.compactor.begin_again();
    }

    fn set_mark(&mut self, now: i64) {
        self.head.mark = Some(Mark {
            at: now,
            published_at: now,
            roots: self.head.roots(),
        });
        self.compactor.is_mark_new = true;
    }

    /// The end of a tree that a fork has cut comes first, since new segments take its place.
    async fn begin_batch(
        &mut self,
        storage: &impl Storage,
        until: u64,
        now: AgreedTime,
    ) -> Result<Step, ArchiveError> {
        let Some(compacted) = &self.head.line.compacted else {
            return Ok(Next::Idle.into());
        };
        let (to, root) = (compacted.to, compacted.root.as_ref());
        let is_tidy_due =
            self.compactor.tidied_to.is_some() || now.cutoff(0) >= self.compactor.tidy_due;
        // A merged segment must not span the range that is still to be copied.
        let is_tidy_due = is_tidy_due && compacted.copied_to.is_none();
        if root.is_some_and(|root| root.to > to) {
            self.begin_trimming(storage, now).await?;
        } else if root.is_some() && is_tidy_due {
            self.tidy(storage, now).await?;
        } else if compacted.origin.is_some() {
            return Ok(Next::Copy.into());
        } else if to < until {
            let rules = self.rules(storage, now).await?;
            self.compactor.batch = Some(Batch::new(Input::Log { until }, to, rules));
        } else {
            return Ok(Next::Idle.into());
        }
        Ok(Next::Continue.into())
    }

    fn tree<'a, S>(&'a self, storage: &'a S) -> Tree<'a, S> {
        Tree {
            storage,
            place: &self.place,
            cache: &self.compactor.cache,
        }
    }

    /// What is kept at `now`.
    async fn rules(&self, storage: &impl Storage, now: AgreedTime) -> Result<Rules, ArchiveError> {
        let (line, mut rules) = (&self.head.line, Rules::default());
        let (Some(compacted), Some(ledger)) = (&line.compacted, &line.ledger) else {
            return Ok(rules);
        };
        for (topic, millis) in ledger.all() {
            let time = now.cutoff(millis);
            let floor = compacted.floor(topic).max(Floor { offset: 0, time });
            let known = rules.0.entry(topic.clone()).or_insert(floor);
            known.time = known.time.min(floor.time);
        }
        // Any retention may have been shortened just before the upgrade.
        if let (Some(root), Some(_)) = (&compacted.root, ledger.unknown_until) {
            for row in self.tree(storage).summary(root).await?.rows.iter() {
                rules
                    .0
                    .insert(row.topic.to_string(), compacted.floor(&row.topic));
            }
        }
        // A restore can undo a deletion that the line still lists, and then wants the topic's history too.
        if let Some(root) = &compacted.root
            && !line.deleted_topics.is_empty()
        {
            let node = self.tree(storage).node(root).await?;
            for deleted in &line.deleted_topics {
                let floor = compacted.floor(&deleted.topic);
                let has_history = node.iter().any(|child| {
                    let rows = child.rows_of(&deleted.topic).iter();
                    let mut spans = rows.map(|row| &row.span);
                    spans.any(|it| it.first_log < deleted.offset && !floor.hides_all(it))
                });
                if has_history {
                    rules.0.insert(deleted.topic.clone(), floor);
                }
            }
        }
        Ok(rules)
    }
}
