//! Reading and changing the tree of index nodes.
//!
//! **Invariant:** a change writes new nodes from the bottom up and returns a new root. It alters no object, so
//! the earlier root stays whole until a sweep.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;

use super::node::{Link, MAGIC, Row, Top, decode_rows, summarise};
use crate::{ArchiveError, IndexCache, Place, Storage, error::Damage, part::Part};

/// A child, with one row for each of its queues.
#[derive(Clone, Debug)]
pub(crate) struct Child {
    pub(crate) link: Link,
    pub(crate) rows: Arc<[Row]>,
}

impl Child {
    pub(crate) fn rows_of(&self, topic: &str) -> &[Row] {
        let first = self.rows.partition_point(|row| *row.topic < *topic);
        let rest = &self.rows[first..];
        &rest[..rest.partition_point(|row| *row.topic == *topic)]
    }
}

/// All children of an index node.
pub(crate) type Node = Arc<Vec<Child>>;

/// The trees of one group.
pub(crate) struct Tree<'a, S> {
    pub(crate) storage: &'a S,
    pub(crate) place: &'a Place,
    pub(crate) cache: &'a IndexCache,
}

impl<S: Storage> Tree<'_, S> {
    pub(crate) async fn top(&self, link: &Link) -> Result<Arc<Top>, ArchiveError> {
        let decode = |bytes: Bytes| Top::decode(&bytes, link);
        self.part(link, link.top, decode).await
    }

    pub(crate) async fn chunk(
        &self,
        link: &Link,
        part: Part,
    ) -> Result<Arc<Vec<Row>>, ArchiveError> {
        self.part(link, part, |bytes: Bytes| decode_rows(&bytes))
            .await
    }

    /// A part of the index, from the cache or from the first copy in which it is sound.
    pub(crate) async fn part<T: Send + Sync + 'static>(
        &self,
        link: &Link,
        part: Part,
        decode: impl FnOnce(Bytes) -> Option<T> + Send,
    ) -> Result<Arc<T>, ArchiveError> {
        let keys = link.keys(self.place);
        // With the level, so that a node which names itself as its child cannot make a descent endless.
        let at = u64::from(link.level) << 32 | u64::from(part.at);
        if let Some(found) = self.cache.get(&keys[0], at) {
            return Ok(found);
        }
        let mut bytes = part.fetch(self.storage, &keys[0]).await;
        if let (Err(ArchiveError::Damaged { .. }), Some(copy)) = (&bytes, keys.get(1)) {
            bytes = part.fetch(self.storage, copy).await;
        }
        let value = Arc::new(decode(bytes?).ok_or_else(|| Damage::Malformed.at(&keys[0]))?);
        // Decoded numbers take about four times the room.
        let weight = 4 * part.length as usize;
        self.cache.put(&keys[0], at, value.clone(), weight);
        Ok(value)
    }

    /// A whole index node.
    pub(crate) async fn node(&self, link: &Link) -> Result<Node, ArchiveError> {
        let keys = link.keys(self.place);
        if let Some(found) = self.cache.get(&keys[0], whole(link)) {
            return Ok(found);
        }
        let mut damage = Damage::Missing;
        for key in &keys {
            match self.storage.get(key).await?.map(|it| parse_node(&it, link)) {
                Some(Ok(children)) => return Ok(self.remember(link, children)),
                Some(Err(found)) => damage = found,
                None => {}
            }
        }
        Err(damage.at(&keys[0]))
    }

    /// An index node as its parent would list it.
    pub(crate) async fn summary(&self, link: &Link) -> Result<Child, ArchiveError> {
        let rows = summarise(&rows_of(&self.node(link).await?)).into();
        let link = link.clone();
        Ok(Child { link, rows })
    }

    fn remember(&self, link: &Link, children: Vec<Child>) -> Node {
        let weight = children.iter().map(|it| 256 + size_of_val(&*it.rows)).sum();
        let node = Arc::new(children);
        self.cache
            .put(&link.key(self.place), whole(link), node.clone(), weight);
        node
    }

    /// The root and its descendants down to the first segment that ends after `offset`; empty if there is none.
    pub(crate) async fn descend(
        &self,
        root: &Link,
        offset: u64,
    ) -> Result<Vec<Link>, ArchiveError> {
        let (mut path, mut next) = (Vec::new(), Some(root.clone()));
        while let Some(link) = next.take().filter(|link| link.to > offset) {
            if link.level > 0 {
                let top = self.top(&link).await?;
                next = top.children.iter().find(|it| it.to > offset).cloned();
            }
            path.push(link);
        }
        Ok(path)
    }

    /// The first segment that ends after `offset`.
    pub(crate) async fn segment_from(
        &self,
        root: Option<&Link>,
        offset: u64,
    ) -> Result<Option<Link>, ArchiveError> {
        let Some(root) = root else { return Ok(None) };
        let last = self.descend(root, offset).await?.pop();
        Ok(last.filter(|link| link.level == 0))
    }

    /// The nodes from the root down to the parent of the first segment that ends after `offset`, or else of the
    /// last segment. Each comes with the child that leads there.
    pub(crate) async fn path(
        &self,
        root: Option<&Link>,
        offset: u64,
    ) -> Result<Vec<(Node, usize)>, ArchiveError> {
        let (mut path, mut next) = (Vec::new(), root.cloned());
        while let Some(link) = next.take().filter(|link| link.level > 0) {
            let node = self.node(&link).await?;
            let at = node.partition_point(|it| it.link.to <= offset);
            let at = at.min(node.len().saturating_sub(1));
            next = node.get(at).map(|it| it.link.clone());
            path.push((node, at));
        }
        Ok(path)
    }

    /// Replaces the segments that overlap `range`, which have one parent, by at most one. Returns the new root.
    pub(crate) async fn replace(
        &self,
        root: Option<&Link>,
        (range, segment): (Range<u64>, Option<Child>),
        fanout: usize,
        mut name: impl FnMut(u64) -> String + Send,
    ) -> Result<Option<Child>, ArchiveError> {
        let mut path = self.path(root, range.start).await?;
        let mut new = Vec::from_iter(segment);
        let mut is_bottom = true;
        while !path.is_empty() || new.len() > 1 || (is_bottom && !new.is_empty()) {
            let (node, at) = path.pop().unwrap_or_default();
            let replaced = if is_bottom || node.is_empty() {
                let first = node.partition_point(|it| it.link.to <= range.start);
                first..first.max(node.partition_point(|it| it.link.from < range.end))
            } else {
                at..at + 1
            };
            let children = [&node[..replaced.start], &new[..], &node[replaced.end..]].concat();
            (new, is_bottom) = (Vec::new(), false);
            for children in children.chunks(fanout.max(2)) {
                let to = children[children.len() - 1].link.to;
                new.push(self.write_node(children, name(to)).await?);
            }
        }
        Ok(new.pop())
    }

    async fn write_node(&self, children: &[Child], name: String) -> Result<Child, ArchiveError> {
        let (object, node) = encode_node(children, name);
        for key in node.link.keys(self.place) {
            self.storage.put(&key, object.clone()).await?;
        }
        self.remember(&node.link, children.to_vec());
        Ok(node)
    }
}

/// The position under which a whole node is cached. No part has it.
fn whole(link: &Link) -> u64 {
    u64::MAX - u64::from(link.level)
}

/// The rows of a node with these children.
fn rows_of(children: &[Child]) -> Vec<Row> {
    let mut rows = Vec::new();
    for (at, child) in (0..).zip(children) {
        rows.extend(child.rows.iter().map(|row| Row { at, ..row.clone() }));
    }
    rows.sort_by(|a, b| a.queue().cmp(&b.queue()));
    rows
}

/// There is at least one child.
fn encode_node(children: &[Child], name: String) -> (Bytes, Child) {
    let rows = rows_of(children);
    let mut top = Top {
        children: children.iter().map(|it| it.link.clone()).collect(),
        ..Top::default()
    };
    let mut object = MAGIC.to_vec();
    top.write_rows(&mut object, &rows);
    let part = top.write(&mut object);
    let below = top.children.iter().map(|it| it.total_bytes);
    let link = Link {
        name,
        level: children[0].link.level.saturating_add(1),
        from: children[0].link.from,
        to: children[children.len() - 1].link.to,
        total_bytes: below.fold(2 * object.len() as u64, u64::saturating_add),
        top: part,
    };
    let rows = summarise(&rows).into();
    (object.into(), Child { link, rows })
}

fn parse_node(object: &Bytes, link: &Link) -> Result<Vec<Child>, Damage> {
    let (top, rows) = Top::parse(object, link)?;
    let mut own = vec![Vec::new(); top.children.len()];
    for row in rows {
        let of_child = own.get_mut(row.at as usize).ok_or(Damage::Malformed)?;
        of_child.push(row);
    }
    let children = top.children.into_iter().zip(own);
    let children = children.map(|(link, rows)| Child {
        link,
        rows: rows.into(),
    });
    Ok(children.collect())
}
