//! Comparing one page of a line, or one index node, with the store's listings.
//!
//! **Invariant:** an object counts as lost only by a listing that was made after its write.

use std::collections::VecDeque;

use rmq_protocol::body::ArchiveGap;

use crate::{
    ArchiveError, Damage, IndexCache, Line, Place, Storage,
    compacted::{
        node::{Link, Top},
        tree::Tree,
    },
};

/// Listings that stay in memory. Neighbours in the log share their folders.
const LISTINGS_MAX: usize = 4;
const LISTED_MAX: usize = 200_000;
const KEYS_PER_REQUEST: usize = 1000;
/// A step ends after about so many requests, because uploads wait for it.
const STEP_REQUESTS: u64 = 16;
const CACHE_BYTES: usize = 1 << 20;
/// A step has reached the end of its part of the line.
pub(super) const END: u64 = u64::MAX;

/// The offset that a step has reached, and what is lost before it.
type Found = Result<(u64, Vec<ArchiveGap>), ArchiveError>;

#[derive(Debug)]
struct Listing {
    folder: String,
    writes: u64,
    sizes: Vec<(String, u64)>,
}

/// What the steps of one pass share.
#[derive(Debug)]
pub(super) struct Walk {
    place: Place,
    /// Changes whenever the writer has written an object.
    pub(super) writes: u64,
    pub(super) requests: u64,
    listings: VecDeque<Listing>,
    tops: IndexCache,
    /// The nodes that the last step has passed.
    path: Vec<String>,
}

impl Walk {
    pub(super) fn new(place: Place) -> Self {
        Self {
            place,
            writes: 0,
            requests: 0,
            listings: VecDeque::new(),
            tops: IndexCache::new(CACHE_BYTES),
            path: Vec::new(),
        }
    }

    /// What is wrong with an object that was written with so many bytes.
    async fn fault(
        &mut self,
        storage: &impl Storage,
        key: &str,
        bytes: u64,
    ) -> Result<Option<ArchiveError>, ArchiveError> {
        let (folder, name) = key.rsplit_once('/').unwrap_or_default();
        let judge = |sizes: &[(String, u64)]| match sizes.binary_search_by_key(&name, |it| &it.0) {
            Ok(at) => (sizes[at].1 != bytes).then(|| Damage::Checksum.at(key)),
            Err(_) => Some(Damage::Missing.at(key)),
        };
        if let Some(known) = self.listings.iter().find(|it| it.folder == folder) {
            let fault = judge(&known.sizes);
            if fault.is_none() || known.writes == self.writes {
                return Ok(fault);
            }
        }
        let sizes = storage.sizes(folder, LISTED_MAX).await?;
        self.requests += (1 + sizes.len() / KEYS_PER_REQUEST) as u64;
        let fault = judge(&sizes);
        self.listings.truncate(LISTINGS_MAX - 1);
        self.listings.push_front(Listing {
            folder: folder.to_owned(),
            writes: self.writes,
            sizes,
        });
        Ok(fault)
    }

    /// A listing does not show that an object has moved to a class that cannot be read. The oldest moves first.
    async fn try_reading(&mut self, storage: &impl Storage, key: &str) -> Result<(), ArchiveError> {
        self.requests += 1;
        Ok(storage.get_range(key, 1..4).await.map(drop)?)
    }

    /// Checks the log objects from `from` on, to the end of a page at most.
    pub(super) async fn log(&mut self, storage: &impl Storage, line: &Line, from: u64) -> Found {
        let (is_first, from) = (from == 0, from.max(line.start));
        let (to, entries) = match line.pages.iter().find(|it| it.summary.to > from) {
            None => (END, line.entries.clone()),
            Some(page) => {
                self.requests += 1;
                match page.read(storage, &self.place).await {
                    Err(error @ ArchiveError::Damaged { .. }) => {
                        let lost = page.summary.within(from..END).map(|it| it.lost(&error));
                        return Ok((page.summary.to, Vec::from_iter(lost)));
                    }
                    entries => (page.summary.to, entries?),
                }
            }
        };
        let (mut lost, enough) = (Vec::new(), self.requests + STEP_REQUESTS);
        for (index, entry) in entries
            .iter()
            .filter_map(|it| it.within(from..to))
            .enumerate()
        {
            if self.requests >= enough {
                return Ok((entry.from, lost));
            }
            let key = self.place.object(&entry.name);
            match self.fault(storage, &key, entry.bytes).await? {
                Some(error) => lost.push(entry.lost(&error)),
                None if is_first && index == 0 => self.try_reading(storage, &key).await?,
                None => {}
            }
        }
        Ok((to, lost))
    }

    /// Checks the segments from `from` on that share a parent, and the nodes above them.
    pub(super) async fn compacted(
        &mut self,
        storage: &impl Storage,
        line: &Line,
        from: u64,
    ) -> Found {
        let Some(compacted) = line.compacted.as_ref().filter(|it| it.to > from) else {
            return Ok((END, Vec::new()));
        };
        let loss = |link: &Link, error: ArchiveError| ArchiveGap {
            from: link.from.max(from),
            to: link.to.min(compacted.to),
            reason: error.to_string(),
            ..ArchiveGap::default()
        };
        let (mut links, mut path) = (Vec::from_iter(compacted.root.clone()), Vec::new());
        loop {
            links.retain(|it| it.to > from);
            let Some(node) = links.first().filter(|it| it.level > 0) else {
                break;
            };
            if !self.path.contains(&node.name) {
                self.mend_copies(storage, node).await?;
                self.requests += 1;
            }
            path.push(node.name.clone());
            let tree = Tree {
                storage,
                place: &self.place,
                cache: &self.tops,
            };
            match tree.top(node).await {
                Err(error @ ArchiveError::Damaged { .. }) => {
                    return Ok((node.to, vec![loss(node, error)]));
                }
                top => links.clone_from(&top?.children),
            }
        }
        self.path = path;
        let mut lost = Vec::new();
        for (index, link) in links.iter().enumerate() {
            let key = link.key(&self.place);
            match self.fault(storage, &key, link.total_bytes).await? {
                Some(error) => lost.push(loss(link, error)),
                None if from == 0 && index == 0 => self.try_reading(storage, &key).await?,
                None => {}
            }
        }
        // Ending with the last segment keeps a pass from following a busy compactor for ever.
        let end = compacted.root.as_ref().map_or(0, |it| it.to);
        let to = links.last().map(|it| it.to).filter(|to| *to < end);
        Ok((to.unwrap_or(END), lost))
    }

    /// Writes a lost copy of a node again. It gets the same bytes, so two writers remain harmless.
    async fn mend_copies(
        &mut self,
        storage: &impl Storage,
        node: &Link,
    ) -> Result<(), ArchiveError> {
        let keys = node.keys(&self.place);
        for (key, other) in keys.iter().zip(keys.iter().rev()) {
            if self
                .fault(storage, key, node.top.range().end)
                .await?
                .is_some()
            {
                self.requests += 2;
                let copy = storage.get(other).await?;
                if let Some(bytes) = copy.filter(|it| Top::parse(it, node).is_ok()) {
                    storage.put(key, bytes).await?;
                }
            }
        }
        Ok(())
    }
}
