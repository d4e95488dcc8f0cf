//! Uploading a lost range of the log again.
//!
//! **Invariant:** the new object and its page get new keys, and the line changes only after both are written.

use std::ops::Range;

use super::losses;
use crate::{ArchiveError, Entry, Line, Storage, Writer, line::Page, object, writer::PAGE_ENTRIES};

const OBJECT: &str = "again.log";
const PAGE: &str = "again.page";

impl Entry {
    /// Whether its object replaces a lost one, so that the next object names another predecessor.
    pub fn is_replacement(&self) -> bool {
        self.name.ends_with(OBJECT)
    }

    /// Its part within `range`, if it has one.
    pub(super) fn within(&self, range: Range<u64>) -> Option<Self> {
        let (from, to) = (self.from.max(range.start), self.to.min(range.end));
        (from < to).then(|| Self {
            from,
            to,
            ..self.clone()
        })
    }
}

/// The entries within `range`, with `new` instead of what it overlaps.
fn splice(entries: &[Entry], range: Range<u64>, new: &Entry) -> Vec<Entry> {
    let within = |from, to| entries.iter().filter_map(move |it| it.within(from..to));
    within(range.start, new.from)
        .chain([new.clone()])
        .chain(within(new.to, range.end))
        .collect()
}

/// The first lost range within `held` that crosses neither a gap nor the end of a page.
fn first_lost(line: &Line, held: Range<u64>) -> Option<Range<u64>> {
    line.lost_log().find_map(|loss| {
        let mut from = loss.from.max(held.start).max(line.start);
        for gap in &line.gaps {
            if (gap.from..gap.to).contains(&from) {
                from = gap.to;
            }
        }
        let pages = line.pages.iter().map(|it| it.summary.to);
        let borders = pages.chain(line.gaps.iter().map(|it| it.from));
        let to = borders
            .filter(|it| *it > from)
            .fold(loss.to.min(held.end), u64::min);
        (from < to).then_some(from..to)
    })
}

impl Writer {
    /// The next lost range that a volume can replace if it holds the log from `start` on, and the index of its line.
    pub fn mendable(&self, start: u64) -> Option<(usize, Range<u64>)> {
        let own = &self.head.line;
        let mut lines = self
            .head
            .lines()
            .enumerate()
            .filter(|(_, it)| !it.losses.is_empty());
        lines.find_map(|(index, line)| {
            let end = line.common_end(&own.lineage, own.end)?;
            Some((index, first_lost(line, start..end)?))
        })
    }

    /// Uploads `log`, the whole records at the start of a range that [`Self::mendable`] has just returned.
    pub async fn mend(
        &mut self,
        storage: &impl Storage,
        (index, from): (usize, u64),
        log: &[u8],
        now: i64,
    ) -> Result<(), ArchiveError> {
        let encoded = object::encode(from, log, 0, &self.head.line_mut(index).deleted_topics)?;
        let entry = self.put(storage, (from, OBJECT), encoded, now).await?;
        let line = self.head.line_mut(index);
        match line.pages.iter().position(|it| it.summary.to > from) {
            Some(at) => self.mend_page(storage, (index, at), &entry, now).await?,
            None => line.entries = splice(&line.entries, 0..u64::MAX, &entry),
        }
        let lost = &mut self.head.line_mut(index).losses.log;
        losses::replace(lost, &(from..entry.to), Vec::new());
        Ok(())
    }

    /// A page that is lost itself keeps the rest of its range, on both sides of a new page.
    async fn mend_page(
        &mut self,
        storage: &impl Storage,
        (index, at): (usize, usize),
        entry: &Entry,
        now: i64,
    ) -> Result<(), ArchiveError> {
        let name = self.name(entry.from, PAGE, now);
        let (place, pages) = (&self.place, &mut self.head.line_mut(index).pages);
        let (old, mut first) = (pages[at].clone(), at);
        let entries = match old.read(storage, place).await {
            Err(ArchiveError::Damaged { .. }) => {
                // Joining the page of the previous replacement keeps the head small.
                let mut entries = Vec::new();
                if let Some(page) = pages[..at].last()
                    && page.summary.to == entry.from
                    && page.summary.name.ends_with(PAGE)
                    && let Ok(earlier) = page.read(storage, place).await
                    && earlier.len() < PAGE_ENTRIES
                {
                    (entries, first) = (earlier, at - 1);
                }
                splice(&entries, pages[first].summary.from..entry.to, entry)
            }
            entries => splice(&entries?, old.summary.from..old.summary.to, entry),
        };
        if let Some((page, bytes)) = Page::of(name, &entries) {
            storage
                .put(&place.object(&page.summary.name), bytes)
                .await?;
            let rest = |range| {
                Some(Page {
                    summary: old.summary.within(range)?,
                    ..old
                })
            };
            let (before, after) = (rest(0..page.summary.from), rest(page.summary.to..u64::MAX));
            pages.splice(
                first..=at,
                [before, Some(page), after].into_iter().flatten(),
            );
        }
        Ok(())
    }
}
