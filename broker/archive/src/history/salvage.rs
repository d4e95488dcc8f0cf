//! Trees that an earlier release dropped from the catalogue with their line, and has not deleted yet.
//!
//! **Invariant:** the last node that a writer wrote was a root. A tree that compaction has merely replaced has
//! expired, or overlaps its successor in time.

use std::collections::BTreeMap;

use bytes::Bytes;

use rmq_protocol::retention::AgreedTime;

use super::{Volume, proof::unless_damaged};
use crate::{
    ArchiveError, Branch, Compacted, Line, Lineage, QueueSummary, Storage, Writer,
    compacted::node::{Link, MAGIC, Top},
    keys::Stamp,
    part::Part,
};

const LISTED_MAX: usize = 100_000;
/// The largest top that is looked for. It lists the chunks of tens of thousands of queues.
const TOP_BYTES_MAX: usize = 256 << 10;
const LEVELS_MAX: u8 = 16;

impl Line {
    /// Only its tree is left.
    pub(super) const fn is_salvaged(&self) -> bool {
        self.history == 0 && self.start == self.end
    }
}

impl Writer {
    /// Lists such trees as replaced lines again. Call it after [`Self::note_retention`] and before
    /// [`Self::compact`]. It makes requests only within the recovery window after an upgrade.
    pub async fn salvage(
        &mut self,
        storage: &impl Storage,
        now: AgreedTime,
    ) -> Result<(), ArchiveError> {
        self.update_ledger(now.stamp());
        let ledger = self.head.line.ledger.as_ref();
        let Some(ledger) = ledger.filter(|it| it.unknown_until.is_some()).cloned() else {
            return Ok(());
        };
        let mut known = Vec::new();
        for line in self.head.lines() {
            let Some(root) = line.compacted.as_ref().and_then(|it| it.root.clone()) else {
                continue;
            };
            // Without the floors, which hide a part of the tree.
            let whole = line_of(root, line.file_bytes, 0);
            let queues = unless_damaged(whole.queues(storage, &self.place).await)?;
            known.push(queues.as_deref().and_then(span).unwrap_or((0, i64::MAX)));
        }
        for stamp in self.last_nodes(storage).await?.into_values().rev() {
            let Some(root) = self.link_of(storage, stamp.name()).await? else {
                continue;
            };
            let line = line_of(root, self.head.line.file_bytes, stamp.written_at);
            let queues =
                unless_damaged(line.queues(storage, &self.place).await)?.unwrap_or_default();
            let is_live = |queue: &QueueSummary| {
                let millis = ledger.topics.get(&*queue.topic);
                millis.is_none_or(|it| queue.stored.to >= now.cutoff(*it))
            };
            if let Some((from, to)) = span(&queues)
                && known.iter().all(|it| to < it.0 || it.1 < from)
                && queues.iter().any(is_live)
            {
                known.push((from, to));
                self.head.earlier.insert(0, line);
            }
        }
        Ok(())
    }

    /// Whether the queues of this line go on exactly where those of a salvaged one end.
    pub(super) async fn joins(
        &self,
        storage: &impl Storage,
        line: &Line,
        volume: &impl Volume,
    ) -> Result<bool, ArchiveError> {
        let queues = unless_damaged(line.queues(storage, &self.place).await)?.unwrap_or_default();
        let mut queues = self.with_own_starts(storage, queues, volume).await?;
        queues.retain(|(_, start)| *start > 0);
        Ok(line.end <= self.head.line.history_start()
            && !queues.is_empty()
            && queues.iter().all(|(it, start)| it.offsets.end == *start))
    }

    /// By generation.
    async fn last_nodes(
        &self,
        storage: &impl Storage,
    ) -> Result<BTreeMap<u32, Stamp>, ArchiveError> {
        let (root, mut last) = (self.place.compacted(), BTreeMap::<u32, Stamp>::new());
        for folder in storage.folders(&root).await? {
            let names = storage
                .list(&format!("{root}/{folder}"), LISTED_MAX)
                .await?;
            let stems = names.iter().filter_map(|name| name.strip_suffix(".node"));
            for stamp in stems.filter_map(|stem| Stamp::of(&format!("{folder}/{stem}"))) {
                let known = last.entry(stamp.generation).or_insert(stamp);
                if stamp.attempt > known.attempt {
                    *known = stamp;
                }
            }
        }
        Ok(last)
    }

    /// The link that the head had. Its level is the number of nodes down to a segment.
    async fn link_of(
        &self,
        storage: &impl Storage,
        name: String,
    ) -> Result<Option<Link>, ArchiveError> {
        let (mut root, mut next) = (None::<Link>, name);
        for level in 1..=LEVELS_MAX {
            let key = format!("{}/{next}.node", self.place.compacted());
            let object = storage.get(&key).await?;
            let Some((link, child)) = object.and_then(|it| find_top(&it, &next)) else {
                break;
            };
            root.get_or_insert(link).level = level;
            next = child;
        }
        Ok(root)
    }
}

/// The least and the greatest store time.
fn span(queues: &[QueueSummary]) -> Option<(i64, i64)> {
    let from = queues.iter().map(|it| it.stored.from).min()?;
    Some((from, queues.iter().map(|it| it.stored.to).max()?))
}

fn line_of(root: Link, file_bytes: u64, written_at: i64) -> Line {
    let branch = Branch {
        epoch: 0,
        name: root.top.checksum.into(),
        start: 0,
    };
    Line {
        lineage: Lineage(vec![branch]),
        file_bytes,
        start: root.to,
        end: root.to,
        complete_at: written_at,
        replaced_at: Some(written_at),
        compacted: Some(Compacted {
            to: root.to,
            root: Some(root),
            ..Compacted::default()
        }),
        ..Line::default()
    }
}

/// A node's link, and the name of its last child. Only a link says where the top begins, so every position is tried:
/// the right one parses, and lists a chunk that ends there.
fn find_top(object: &Bytes, name: &str) -> Option<(Link, String)> {
    let any = Link {
        name: name.to_owned(),
        level: 1,
        from: 0,
        to: Stamp::of(name).filter(|it| it.to < 1 << 62)?.to,
        total_bytes: 2 * object.len() as u64,
        top: Part::default(),
    };
    let mut buffer = vec![0; TOP_BYTES_MAX];
    (MAGIC.len()..object.len())
        .rev()
        .take(TOP_BYTES_MAX)
        .find_map(|at| {
            let stored = &object[at..];
            let unpacked = lz4_flex::block::decompress_into(stored, &mut buffer).unwrap_or(0);
            let (top, length) = [&buffer[..unpacked], stored]
                .into_iter()
                .find_map(|plain| {
                    let top = Top::decode(plain, &any)?;
                    (top.chunks.last()?.2.range().end == at as u64).then_some((top, plain.len()))
                })?;
            let sizes = top.children.iter().map(|it| it.total_bytes);
            let link = Link {
                from: top.children.first()?.from,
                total_bytes: sizes.fold(any.total_bytes, u64::saturating_add),
                top: Part {
                    at: at as u32,
                    stored_bytes: stored.len() as u32,
                    length: length as u32,
                    checksum: crc32fast::hash(stored),
                },
                ..any.clone()
            };
            Some((link, top.children.last()?.name.clone()))
        })
}
