//! Copying what the source of a restore retains below the restored log.
//!
//! **Invariant:** the source is only read, and its catalogue is opened again for every step, because it may still
//! be compacting. The line keeps its own log objects until the copy has ended.

use rmq_protocol::body::ArchiveGap;

use super::{
    Next, Step,
    batch::{Batch, Input, Rules},
};
use crate::{
    ArchiveError, Catalogue, Line, Origin, Storage, Writer,
    compacted::{Floor, tree::Tree},
    error::Damage,
};

const NOT_IN_SOURCE: &str = "the source of the restore does not have this range";

impl Writer {
    /// The source of a restore, for as long as it has records that this group retains and has not copied. It may
    /// be deleted when this is `None` after a [`Self::publish`].
    pub fn origin(&self) -> Option<&Origin> {
        let line = &self.head.line;
        if let Some(compacted) = &line.compacted {
            return compacted.origin.as_ref();
        }
        // Once the line has moved on, older records would not join its own.
        let origin = self.compactor.retention.as_ref()?.origin.as_ref();
        origin.filter(|it| self.compactor.retains() && it.end > 0 && line.start == it.end)
    }

    /// Gives up the copy, and records what is left as a gap.
    pub fn abandon_origin(&mut self, now: i64) {
        let line = &mut self.head.line;
        if let Some(compacted) = &mut line.compacted
            && compacted.origin.take().is_some()
        {
            let mut gap = ArchiveGap {
                from: compacted.to,
                to: line.start,
                reason: "the copy from the source of the restore was given up".to_owned(),
                ..ArchiveGap::default()
            };
            gap.stored.to = now;
            compacted.add_gap(gap);
            compacted.to = line.start;
            self.compactor.batch = None;
            self.compactor.changed();
        }
    }

    /// Reads one object from the source's store, after [`Next::Copy`].
    pub async fn copy_origin(
        &mut self,
        storage: &impl Storage,
        source: &impl Storage,
        now: i64,
    ) -> Result<Step, ArchiveError> {
        let mut step = Step::from(Next::Continue);
        let compacted = self.head.line.compacted.as_ref();
        let Some((from, origin)) = compacted.and_then(|it| Some((it.to, it.origin.clone()?)))
        else {
            return Ok(step);
        };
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
        let catalogue = Catalogue::open(source, &origin.place).await?;
        let catalogue = catalogue.ok_or_else(|| Damage::Missing.at(&origin.place.heads()))?;
        match origin.line(&catalogue.head) {
            Some((line, end)) if end > batch.range.end => {
                let tree = Tree {
                    storage: source,
                    place: &origin.place,
                    cache: &self.compactor.cache,
                };
                let read = read_source(batch, &tree, line, end.min(until), bytes_max);
                step.bytes = Box::pin(read).await?;
            }
            _ => batch.skip(until, NOT_IN_SOURCE),
        }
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
    raise_floors(&mut batch.rules, line, until);
    let next = batch.range.end;
    let Some(compacted) = line.compacted.as_ref().filter(|it| next < it.to) else {
        if next >= line.start {
            let read = batch.read_log(tree.storage, (tree.place, line), until, bytes_max);
            return read.await;
        }
        // The source never retained this range, unless it was restored itself and has not copied it yet.
        if (line.compacted.as_ref()).is_some_and(|it| it.origin.is_some()) {
            batch.skip(line.start.min(until), NOT_IN_SOURCE);
        }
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
            *own = own.max(floor);
        }
    }
}
