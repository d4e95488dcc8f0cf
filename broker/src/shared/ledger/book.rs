//! Who pays for each thing of one kind.

use std::{collections::BTreeMap, sync::Arc};

use ring::digest::{Context, SHA256};
use rmq_types::Timestamp;

use super::{Account, Charge, Kept, Ledger};
use crate::shared::{Failure, Shared};

/// A thing is charged before it is made, so a census that misses it within this time credits nothing.
const GRACE_MILLIS: i64 = 3000;

/// As saved and replicated: the kind, key, user, bytes and `until` of some entries.
pub(crate) type Owners = Vec<(usize, u64, String, usize, i64)>;
/// Takes the names of a thing that exists, and the bytes that it counts with if nobody was charged for it.
pub(crate) type Visit<'a> = &'a mut dyn FnMut(&[&str], usize);

/// Keys are stored, and clients must not be able to make many names with the same one.
pub(crate) fn key(names: &[&str]) -> u64 {
    let mut hash = Context::new(&SHA256);
    for name in names {
        hash.update(name.as_bytes());
        hash.update(&[0xff]);
    }
    u64::from_le_bytes(
        hash.finish()
            .as_ref()
            .first_chunk()
            .copied()
            .unwrap_or_default(),
    )
}

#[derive(Debug)]
struct Entry {
    charge: Charge,
    /// It stays until then, whether or not its thing exists.
    until: i64,
    is_found: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Book {
    entries: BTreeMap<u64, Entry>,
    /// What the last census found without an entry.
    rest: Option<Charge>,
    /// The number of changes that the file lacks.
    pub(crate) unsaved: usize,
    /// What the replicas have yet to hear of.
    pub(crate) unsent: Owners,
}

impl Book {
    fn put(&mut self, key: u64, charge: Charge, until: i64) {
        self.unsaved += usize::from(!charge.payer.user.is_empty());
        self.entries.insert(
            key,
            Entry {
                charge,
                until,
                is_found: false,
            },
        );
    }
}

impl Shared {
    /// Like [`Shared::charge`], for at least `millis` and within `percent` of the limits. A thing is paid for once,
    /// by whoever made it largest.
    pub(crate) fn enter(
        &self,
        payer: &Arc<Account>,
        kind: Kept,
        things: impl IntoIterator<Item = (u64, usize)>,
        (millis, percent): (i64, i64),
    ) -> Result<(), Failure> {
        let mut things: Vec<_> = things.into_iter().collect();
        // A key that is named twice ends with its larger size.
        things.sort_unstable();
        let is_logged = kind.is_stored() && self.role.change_log().is_some() && self.role.leads();
        let until = self.now().millis().saturating_add(millis + GRACE_MILLIS);
        let (mut book, mut more) = (self.access.ledger.books[kind as usize].lock(), (0, 0));
        things.retain(|(key, bytes)| {
            let old = book.entries.get_mut(key).map(|entry| {
                entry.until = entry.until.max(until);
                &entry.charge
            });
            match old {
                Some(old) if old.bytes >= *bytes => return false,
                Some(old) if Arc::ptr_eq(&old.payer, payer) => more.1 += bytes - old.bytes,
                _ => more = (more.0 + 1, more.1 + bytes),
            }
            true
        });
        payer.check(&self.settings.get(), kind, more, percent)?;
        for (key, bytes) in things {
            book.put(key, payer.take(kind, 1, bytes), until);
            if is_logged && !payer.user.is_empty() {
                let row = (kind as usize, key, payer.user.clone(), bytes, until);
                book.unsent.push(row);
            }
        }
        Ok(())
    }
}

impl Ledger {
    /// Who pays for a group's offsets in a topic or light queue.
    pub(crate) fn reader(&self, topic: &str, group: &str) -> Arc<Account> {
        let found = [Kept::Offset, Kept::LightOffset]
            .into_iter()
            .find_map(|kind| {
                let book = self.books[kind as usize].lock();
                Some(
                    book.entries
                        .get(&key(&[topic, group]))?
                        .charge
                        .payer
                        .clone(),
                )
            });
        found.unwrap_or_else(|| Arc::clone(&self.common))
    }

    /// Credits what `walk` does not visit, and charges what has no entry to the common account.
    pub(crate) fn recount(&self, kind: Kept, now: Timestamp, walk: impl FnOnce(Visit<'_>)) {
        let (book, mut rest, now) = (&self.books[kind as usize], (0, 0), now.millis());
        // There are millions of these, so the common account keeps only their sum.
        let is_light = matches!(kind, Kept::LightQueue | Kept::LightOffset);
        walk(&mut |names, bytes| {
            let key = key(names);
            match book.lock().entries.get_mut(&key) {
                Some(it) if !is_light || it.until > now || !it.charge.payer.user.is_empty() => {
                    it.is_found = true;
                }
                _ => rest = (rest.0 + 1, rest.1 + bytes),
            }
        });
        let book = &mut *book.lock();
        book.entries.retain(|_, it| {
            let stays = std::mem::take(&mut it.is_found) || it.until > now;
            book.unsaved += usize::from(!stays && !it.charge.payer.user.is_empty());
            stays
        });
        book.rest = Some(self.common.take(kind, rest.0, rest.1));
    }

    /// The users' entries of stored things, in pages between which no lock is held.
    pub(crate) fn owners(&self) -> impl Iterator<Item = Owners> {
        let pages = (0..Kept::Client as usize).flat_map(move |kind| {
            let mut from = Some(0);
            std::iter::from_fn(move || {
                let (book, mut page) = (self.books[kind].lock(), Vec::new());
                for (key, it) in book.entries.range(from.take()?..).take(2048) {
                    from = u64::checked_add(*key, 1);
                    let user = it.charge.payer.user.clone();
                    page.push((kind, *key, user, it.charge.bytes, it.until));
                }
                page.retain(|row| !row.2.is_empty());
                Some(page)
            })
        });
        pages.filter(|page| !page.is_empty())
    }

    /// Takes over entries from the file or from a master. They may arrive before their things.
    pub(crate) fn adopt(&self, owners: Owners, now: Timestamp) {
        for (number, key, user, bytes, until) in owners {
            if let Some(&kind) = Kept::CHARGED.get(number) {
                let charge = self.account(&user).take(kind, 1, bytes.min(1 << 30));
                let until = until.max(now.millis() + GRACE_MILLIS);
                self.books[number].lock().put(key, charge, until);
            }
        }
    }
}
