//! Writing a batch as a segment, and giving the head its new root.

use std::collections::BTreeMap;

use super::{
    Next, Step,
    batch::{Batch, Input},
};
use crate::{
    ArchiveError, Compacted, Storage, Writer,
    compacted::{
        Floor,
        node::Link,
        segment,
        tree::{Child, Tree},
    },
    keys::Stamp,
};

impl Writer {
    /// Reads the batch's next input, or writes it.
    pub(super) async fn continue_batch(
        &mut self,
        storage: &impl Storage,
        now: i64,
    ) -> Result<Step, ArchiveError> {
        let bytes_max = self.compactor.sizes().segment_bytes;
        let Some(batch) = self.compactor.batch.as_mut().filter(|it| !it.is_complete) else {
            return self.commit(storage, now).await;
        };
        batch.accepts_damage = self.compactor.accepts_damage;
        let mut step = Step::from(Next::Continue);
        if let Input::Log { until } = batch.input {
            let line = (&self.place, &self.head.line);
            step.bytes = batch.read_log(storage, line, until, bytes_max).await?;
        } else if let Input::Segments { unread, .. } = &batch.input
            && let Some((link, gap)) = unread.last().cloned()
        {
            // They were chosen to fit, and all of them are replaced.
            let read = batch.read_segment(storage, (&self.place, &link), gap, usize::MAX);
            let read = read.await;
            if let Err(error @ ArchiveError::AwaitsObject(_)) = read {
                // The segments stay as they are until the next search, and the rest of the compaction goes on.
                self.compactor.batch = None;
                return Err(error);
            }
            if read? && let Input::Segments { unread, .. } = &mut batch.input {
                unread.pop();
            }
            step.bytes = link.total_bytes;
        } else {
            batch.is_complete = true;
        }
        Ok(step)
    }

    /// The batch stays until everything is written, so a failure costs no reads.
    async fn commit(&mut self, storage: &impl Storage, now: i64) -> Result<Step, ArchiveError> {
        let Some(batch) = self.compactor.batch.take() else {
            return Ok(Next::Continue.into());
        };
        let (root, bytes) = match self.write_batch(storage, &batch, now).await {
            Ok(written) => written,
            Err(error) => {
                self.compactor.batch = Some(batch);
                return Err(error);
            }
        };
        let is_drained = matches!(batch.input, Input::Log { until } if batch.range.end >= until);
        if is_drained && bytes > 0 {
            // The last segment is seldom full, and may be merged with those before it.
            self.compactor.tidy_due = i64::MIN;
        }
        if let Some(compacted) = &mut self.head.line.compacted {
            apply(compacted, batch, root, now);
        }
        Ok(Step {
            bytes,
            ..self.compactor.changed()
        })
    }

    /// Returns the new root, and the size of the segment.
    async fn write_batch(
        &mut self,
        storage: &impl Storage,
        batch: &Batch,
        now: i64,
    ) -> Result<(Option<Child>, u64), ArchiveError> {
        let sizes = self.compactor.sizes();
        let mut stamp = Stamp {
            generation: self.rank.generation,
            to: batch.range.end,
            written_at: now.max(0),
            attempt: self.next_attempt(),
        };
        let mut new = None;
        if !batch.records.is_empty() {
            let encoded = segment::encode(&batch.records, sizes.block_bytes);
            let link = Link {
                name: stamp.name(),
                level: 0,
                from: batch.range.start,
                to: batch.range.end,
                total_bytes: encoded.bytes.len() as u64,
                top: encoded.top,
            };
            storage.put(&link.key(&self.place), encoded.bytes).await?;
            let rows = encoded.summary.into();
            new = Some(Child { link, rows });
        }
        let bytes = new.as_ref().map_or(0, |it| it.link.total_bytes);
        let tree = Tree {
            storage,
            place: &self.place,
            cache: &self.compactor.cache,
        };
        let compacted = self.head.line.compacted.as_ref();
        let root = compacted.and_then(|it| it.root.as_ref());
        let range = match (&batch.input, &new, root) {
            (Input::Segments { replaced, .. }, ..) => replaced.clone(),
            (_, None, Some(root)) => return Ok((Some(tree.summary(root).await?), 0)),
            _ => batch.range.clone(),
        };
        let attempt = &mut self.attempt;
        let name = move |to| {
            *attempt = attempt.wrapping_add(1);
            (stamp.to, stamp.attempt) = (to, *attempt);
            stamp.name()
        };
        let root = tree.replace(root, (range, new), sizes.fanout, name).await?;
        Ok((root, bytes))
    }
}

fn apply(compacted: &mut Compacted, batch: Batch, root: Option<Child>, now: i64) {
    match batch.input {
        Input::Segments { .. } => {}
        Input::Log { .. } => compacted.to = batch.range.end,
        Input::Origin { until } => {
            *compacted.copied_to.as_mut().unwrap_or(&mut compacted.to) = batch.range.end;
            if batch.range.end >= until {
                (compacted.origin, compacted.copied_to) = (None, None);
            }
        }
    }
    let mut floors = BTreeMap::new();
    for row in root.iter().flat_map(|root| root.rows.iter()) {
        let mut floor = compacted.floor(&row.topic);
        floor = floor.max(batch.rules.floor(&row.topic));
        floor = Floor {
            offset: floor.offset.min(compacted.to),
            ..floor
        };
        if floor.hides_some(&row.span) {
            floors.insert(row.topic.to_string(), floor);
        }
    }
    // The origin still holds what these hide.
    for (topic, floor) in compacted
        .floors
        .iter()
        .filter(|_| compacted.origin.is_some())
    {
        let known = floors.entry(topic.clone()).or_insert(*floor);
        *known = floor.max(*known);
    }
    (compacted.root, compacted.floors) = (root.map(|it| it.link), floors);
    for mut gap in batch.gaps {
        if gap.stored.to == 0 {
            gap.stored.to = now;
        }
        compacted.add_gap(gap);
    }
    let oldest = batch.rules.oldest();
    compacted.gaps.retain(|gap| gap.stored.to >= oldest);
}
