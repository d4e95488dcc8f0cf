//! Copying what a line's origin retains below the line.
//!
//! **Invariant:** the source is only read, and its catalogue is opened again for every step, because it may still
//! be compacting. The line keeps its own log objects until the copy has ended.

use std::collections::BTreeSet;

use rmq_protocol::body::ArchiveGap;
use rmq_protocol::retention::AgreedTime;

use super::{
    Next, Step,
    batch::{Batch, Input, Rules},
};
use crate::{
    Ancestor, ArchiveError, Line, Origin, Storage, Volume, Writer,
    compacted::{Floor, tree::Tree},
    error::Damage,
};

const NOT_IN_SOURCE: &str =
    "the archive from which the history was copied does not have this range";

impl Writer {
    /// The archive that has retained records which this group has not copied. It may be deleted when this is `None`
    /// after a [`Self::publish`].
    pub fn origin(&self) -> Option<Origin> {
        let line = &self.head.line;
        line.origin().cloned().or_else(|| {
            let retention = self.compactor.retention.as_ref()?;
            let origin = retention.origin.as_ref()?.of_line(line)?;
            (origin.retains || !retention.topics.is_empty()).then_some(origin)
        })
    }

    /// Gives up the copy, and records what is left as a gap.
    pub fn abandon_origin(&mut self, now: i64) {
        if let Some(compacted) = &mut self.head.line.compacted
            && let Some(origin) = compacted.origin.take()
        {
            let mut gap = ArchiveGap {
                from: origin.branch.map_or(0, |_| compacted.copied_to()),
                to: origin.end,
                reason: "the archive that had the retained history is gone, or was given up"
                    .to_owned(),
                ..ArchiveGap::default()
            };
            gap.stored.to = now;
            compacted.add_gap(gap);
            if compacted.copied_to.take().is_none() {
                compacted.to = self.head.line.start;
            }
            self.compactor.begin_again();
        }
    }

    /// The topics whose history the origin retains, and which the copy would leave behind because they have no
    /// retention here.
    pub async fn unclaimed<S: Storage>(
        &self,
        stores: &[&S],
        volume: &impl Volume,
    ) -> Result<BTreeSet<String>, ArchiveError> {
        let (line, mut topics) = (&self.head.line, BTreeSet::new());
        let (Some(origin), Some(own)) = (line.origin(), &line.ledger) else {
            return Ok(topics);
        };
        let (ancestors, error) = origin.trace(stores).await;
        if let Some(error) = error.filter(|_| ancestors.is_empty()) {
            return Err(error);
        }
        for Ancestor {
            store, place, line, ..
        } in ancestors
        {
            for queue in line.queues(stores[store], &place).await? {
                let topic = &*queue.topic;
                let is_retained = line
                    .ledger
                    .as_ref()
                    .is_none_or(|it| it.topics.contains_key(topic));
                if is_retained && !own.lists(topic) && volume.queue_start(topic, queue.id) > 0 {
                    topics.insert(topic.to_owned());
                }
            }
        }
        Ok(topics)
    }

    /// Reads one object from the one of the `stores` that has the origin, after [`Next::Copy`].
    pub async fn copy_origin<S: Storage>(
        &mut self,
        storage: &impl Storage,
        stores: &[&S],
        now: AgreedTime,
    ) -> Result<Step, ArchiveError> {
        let mut step = Step::from(Next::Continue);
        let compacted = self.head.line.compacted.as_ref();
        let Some((from, origin)) =
            compacted.and_then(|it| Some((it.copied_to(), it.origin.clone()?)))
        else {
            return Ok(step);
        };
        if origin.branch.is_none() {
            return Err(Damage::Missing.at(&origin.place.heads()));
        }
        let until = origin.end.min(self.head.line.start);
        if self.compactor.batch.is_none() {
            let rules = self.rules(storage, now).await?;
            self.compactor.batch = Some(Batch::new(Input::Origin { until }, from, rules));
        }
        let bytes_max = self.compactor.sizes().segment_bytes;
        let batch = self.compactor.batch.as_mut();
        let Some(batch) = batch.filter(|it| matches!(it.input, Input::Origin { .. })) else {
            return Ok(step);
        };
        if batch.is_complete || batch.range.end >= until || batch.rules.0.is_empty() {
            if !batch.is_complete {
                (batch.range.end, batch.is_complete) = (until.max(batch.range.end), true);
            }
            return Ok(step);
        }
        batch.accepts_damage = self.compactor.accepts_damage;
        let ((ancestors, error), mut until) = (origin.trace(stores).await, until);
        for ancestor in &ancestors {
            if ancestor.end <= batch.range.end {
                batch.skip(until, NOT_IN_SOURCE);
                return Ok(step);
            }
            until = until.min(ancestor.end);
            raise_floors(&mut batch.rules, &ancestor.line, until);
            if let Some(older) = ancestor.line.origin().filter(|it| it.end > batch.range.end) {
                until = until.min(older.end);
                continue;
            }
            let tree = Tree {
                storage: stores[ancestor.store],
                place: &ancestor.place,
                cache: &self.compactor.cache,
            };
            let read = read_source(batch, &tree, &ancestor.line, until, bytes_max);
            step.bytes = Box::pin(read).await?;
            return Ok(step);
        }
        // Only the oldest part is gone.
        let is_accepted = batch.accepts_damage && !ancestors.is_empty();
        match error {
            Some(ArchiveError::Damaged { .. }) if is_accepted => {}
            Some(error) => return Err(error),
            None => {}
        }
        batch.skip(until, NOT_IN_SOURCE);
        Ok(step)
    }
}

/// Adds the source's next segment or log object below `until`. Returns its size.
async fn read_source<S: Storage>(
    batch: &mut Batch,
    tree: &Tree<'_, S>,
    line: &Line,
    until: u64,
    bytes_max: usize,
) -> Result<u64, ArchiveError> {
    let next = batch.range.end;
    let Some(compacted) = line.compacted.as_ref().filter(|it| next < it.to) else {
        if next >= line.start {
            let read = batch.read_log(tree.storage, (tree.place, line), until, bytes_max);
            return read.await;
        }
        // The source never retained this range.
        batch.range.end = line.start.min(until);
        return Ok(0);
    };
    let (end, mut bytes) = (compacted.to.min(until), 0);
    let link = tree.segment_from(compacted.root.as_ref(), next).await?;
    if let Some(link) = link.filter(|it| it.from < end) {
        let gap = ArchiveGap {
            from: link.from.max(next),
            to: link.to.min(end),
            ..ArchiveGap::default()
        };
        let read = batch.read_segment(tree.storage, (tree.place, &link), gap, bytes_max);
        read.await?;
        bytes = link.total_bytes;
    } else {
        batch.range.end = end;
    }
    let passed = next..batch.range.end;
    let gaps = compacted.gaps.iter().filter(|it| passed.contains(&it.from));
    batch.gaps.extend(gaps.cloned());
    Ok(bytes)
}

/// What the source has deleted or expired below `until` stays so.
fn raise_floors(rules: &mut Rules, line: &Line, until: u64) {
    let deleted = line.deleted_topics.iter().filter(|it| it.offset <= until);
    let deleted = deleted.map(|it| {
        let (offset, time) = (it.offset, 0);
        (&it.topic, Floor { offset, time })
    });
    let floors = line.compacted.iter().flat_map(|it| &it.floors);
    for (topic, floor) in floors.map(|(topic, floor)| (topic, *floor)).chain(deleted) {
        if let Some(own) = rules.0.get_mut(topic) {
            let offset = floor.offset.min(until);
            *own = own.max(Floor { offset, ..floor });
        }
    }
}
