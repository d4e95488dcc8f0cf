//! Finding the history that a line lacks in the other lines of its group, and making the best one its origin.
//!
//! **Invariant:** only a line that is proven to be the same log becomes an origin, and a search that fails changes
//! nothing.

use std::collections::BTreeMap;

use super::{Origin, Volume, Witness, proof::unless_damaged};
use crate::{
    ArchiveError, Catalogue, Compacted, DeletedTopic, Line, Object, Place, QueueSummary, Reader,
    Source, Storage, Writer,
};

/// Objects that are read to show that the lost end of a replaced line retains nothing.
const TAIL_OBJECTS_MAX: usize = 16;

/// Another line of the same log.
struct Relative<'a, S> {
    storage: &'a S,
    place: Place,
    line: Line,
    /// The logs are the same below this offset.
    common: u64,
}

impl Writer {
    /// Looks for retained history of `source` that this line lacks: in its replaced lines, and under every
    /// incarnation in `storage` and the `others`. Returns whether the line has got an origin. Call it before the
    /// first [`Self::publish`], and again when a copy has ended or the origin has no branch.
    pub async fn inherit<S: Storage>(
        &mut self,
        (storage, others): (&S, &[&S]),
        (source, volume): (&Source, &impl Volume),
        now: i64,
    ) -> Result<bool, ArchiveError> {
        let line = &self.head.line;
        let (start, has_hole) = (line.history_start(), line.end < source.log.start);
        let lacks_start = start > 0 && line.origin().is_none_or(|it| it.branch.is_none());
        if !lacks_start && !has_hole {
            return Ok(false);
        }
        let all = Box::pin(self.relatives((storage, others), (source, volume))).await?;
        // The group has archived elsewhere since this line ended.
        let fills_hole = |it: &Relative<'_, S>| has_hole && it.common > line.end;
        let is_older = |it: &Relative<'_, S>| {
            let from = it.line.history_start();
            lacks_start
                && from < it.common
                && (from < start || (from == start && self.is_arriving()))
        };
        // A drill shares less of the log than the true predecessor.
        let useful = all.iter().filter(|it| fills_hole(it) || is_older(it));
        let Some(best) = useful.max_by_key(|it| it.common) else {
            return Ok(false);
        };
        let from = best.line.history_start();
        let mut recreated = Vec::new();
        if fills_hole(best) {
            let released_to = if from <= start { line.end } else { 0 };
            self.begin_again(source.log.start, released_to, now);
        } else {
            recreated = self.recreated(storage, best, volume).await?;
        }
        for line in &mut self.head.earlier {
            let same = all.iter().find(|it| it.line == *line);
            if let Some(same) = same.filter(|_| from <= line.history_start()) {
                line.released_to = line.released_to.max(same.common);
            }
        }
        self.adopt(best, from, now);
        self.note_deleted(recreated);
        Ok(true)
    }

    /// Makes readers wait for history that is known to be at `place`, where [`Self::inherit`] could not read it.
    pub fn await_history(&mut self, place: Place, source: &Source, now: i64) {
        if self.head.line.end < source.log.start {
            self.begin_again(source.log.start, 0, now);
        }
        let start = self.head.line.start;
        if start > 0 && self.head.line.compacted.is_none() {
            let origin = Origin::new(place, &Line::default(), start, start);
            self.begin_compacting(start, Some(origin), now);
        }
    }

    /// Whether it retains something and has no predecessor yet. Even one with nothing to copy ends that wait.
    fn is_arriving(&self) -> bool {
        let line = &self.head.line;
        line.retains_until().is_some()
            && line
                .origin()
                .map_or(self.is_new(), |it| it.branch.is_none())
    }

    fn begin_again(&mut self, start: u64, released_to: u64, now: i64) {
        self.head.keep_replaced(released_to, now);
        let old = std::mem::take(&mut self.head.line);
        self.head.line = Line {
            history: old.history,
            lineage: old.lineage,
            file_bytes: old.file_bytes,
            ledger: old.ledger,
            start,
            end: start,
            ..Line::default()
        };
    }

    fn adopt<S>(&mut self, best: &Relative<'_, S>, from: u64, now: i64) {
        let line = &mut self.head.line;
        if let (Some(own), Some(other)) = (&mut line.ledger, &best.line.ledger) {
            own.absorb(other, now);
        }
        let start = line.history_start();
        let origin = |end| {
            Some(Origin::new(
                best.place.clone(),
                &best.line,
                end,
                best.common,
            ))
        };
        match &mut line.compacted {
            Some(own) if own.root.is_some() || own.to > start => {
                let end = start.min(best.common);
                own.gaps.retain(|gap| gap.to > end);
                (own.origin, own.from, own.copied_to) = (origin(end), Some(from), Some(from));
                self.compactor.begin_again();
            }
            _ => self.begin_compacting(from, origin(start), now),
        }
        if best.place != self.place {
            self.head.restored_from = Some(best.place.incarnation.clone());
        }
    }

    async fn relatives<'a, S: Storage>(
        &self,
        (storage, others): (&'a S, &[&'a S]),
        (source, volume): (&Source, &impl Volume),
    ) -> Result<Vec<Relative<'a, S>>, ArchiveError> {
        let own = &self.head.line;
        let witness = Witness {
            volume,
            log: source.log.clone(),
            archived: Some((storage, Reader::of_objects(&self.place, own), own.start)),
        };
        let earlier = self.head.earlier.iter();
        let mut lines: Vec<_> = earlier
            .map(|it| (storage, self.place.clone(), it.clone()))
            .collect();
        for (at, &store) in [storage].iter().chain(others).enumerate() {
            for incarnation in store.folders(&self.place.cluster).await? {
                let place = Place {
                    incarnation,
                    ..self.place.clone()
                };
                if at > 0 || place != self.place {
                    let found = unless_damaged(Catalogue::open(store, &place).await)?.flatten();
                    let all = found.iter().flat_map(|it| it.head.lines());
                    lines.extend(all.map(|it| (store, place.clone(), it.clone())));
                }
            }
        }
        let mut found = Vec::new();
        for (store, place, line) in lines {
            if line.retains_until().is_none() && !self.is_arriving() {
                continue;
            }
            let common = match line.common_end(&source.lineage, source.log.end) {
                None if line.is_salvaged() && place == self.place => self
                    .joins(storage, &line, volume)
                    .await?
                    .then_some(line.end),
                None => witness.common_end(store, &place, &line).await?,
                common => common,
            };
            found.extend(common.map(|common| Relative {
                storage: store,
                place,
                line,
                common,
            }));
        }
        Ok(found)
    }

    /// Each of these queues with the first offset that this line or the volume has of it.
    pub(super) async fn with_own_starts(
        &self,
        storage: &impl Storage,
        queues: Vec<QueueSummary>,
        volume: &impl Volume,
    ) -> Result<Vec<(QueueSummary, u64)>, ArchiveError> {
        let own = self.head.line.queues(storage, &self.place).await?;
        let with_start = |queue: QueueSummary| {
            let at = own.binary_search_by(|it| (&it.topic, it.id).cmp(&(&queue.topic, queue.id)));
            let on_volume = |_| volume.queue_start(&queue.topic, queue.id);
            let start = at.map_or_else(on_volume, |at| own[at].offsets.start);
            (queue, start)
        };
        Ok(queues.into_iter().map(with_start).collect())
    }

    /// A release without a ledger also forgot deletions. They show in a topic whose queues have all begun again.
    async fn recreated<S: Storage>(
        &self,
        storage: &S,
        older: &Relative<'_, S>,
        volume: &impl Volume,
    ) -> Result<Vec<DeletedTopic>, ArchiveError> {
        let offset = self.head.line.history_start();
        let mut line = older.line.clone();
        let Some(compacted) = line
            .compacted
            .as_mut()
            .filter(|_| older.line.ledger.is_none())
        else {
            return Ok(Vec::new());
        };
        compacted.truncate(offset);
        let queues = line.queues(older.storage, &older.place).await?;
        let mut is_new = BTreeMap::new();
        for (queue, start) in self.with_own_starts(storage, queues, volume).await? {
            *is_new.entry(queue.topic.to_string()).or_insert(true) &= start == 0;
        }
        is_new.retain(|_, is_new| *is_new);
        Ok(is_new
            .into_keys()
            .map(|topic| DeletedTopic { offset, topic })
            .collect())
    }

    /// Releases the replaced lines whose lost ends hold only what no topic retains, such as consumers' offsets.
    pub async fn release_idle_ends(
        &mut self,
        storage: &impl Storage,
        now: i64,
    ) -> Result<(), ArchiveError> {
        let own = self
            .head
            .line
            .ledger
            .as_ref()
            .filter(|it| !it.topics.is_empty());
        for line in self
            .head
            .earlier
            .iter_mut()
            .filter(|it| it.is_set_aside(now))
        {
            let known = line.ledger.as_ref().filter(|it| it.unknown_until.is_none());
            // A line of the same log had the topics of this one.
            let Some(ledger) = known.or(own.filter(|_| line.released_to > 0)) else {
                continue;
            };
            let is_idle = is_idle(storage, &self.place, line, |topic| ledger.lists(topic)).await;
            if unless_damaged(is_idle)? == Some(true) {
                line.released_to = line.end;
            }
        }
        Ok(())
    }
}

async fn is_idle(
    storage: &impl Storage,
    place: &Place,
    line: &Line,
    is_retained: impl Fn(&str) -> bool,
) -> Result<bool, ArchiveError> {
    let mut next = line.released_to;
    let has_older = |it: &Compacted| {
        it.root.as_ref().is_some_and(|root| root.to > next)
            || it.origin.as_ref().is_some_and(|origin| origin.end > next)
    };
    let mut has_any = line.compacted.as_ref().is_some_and(has_older);
    let reader = Reader::of_objects(place, line);
    for _ in 0..TAIL_OBJECTS_MAX {
        let Some(entry) = reader.entry_from(storage, next).await?.filter(|_| !has_any) else {
            return Ok(!has_any);
        };
        let object = Object::fetch(storage, place, &entry).await?;
        object.each_record(&is_retained, &(next..entry.to), |_| has_any = true)?;
        next = entry.to;
    }
    Ok(false)
}
