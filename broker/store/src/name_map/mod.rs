//! A map for millions of names with small values.
//!
//! Each shard keeps its names in one buffer and its values in a few arrays, so a name costs no allocation. A name has
//! the same shard in every process, so a file that was written shard by shard loads without a cache miss for each row.
//!
//! **Invariant:** no operation locks, rehashes or copies more than one shard. The hash within a shard is keyed, because
//! clients choose the names: those that crowd one shard lengthen its scans, but no lookup.

mod chunks;

use std::{
    fmt,
    hash::{BuildHasher as _, Hasher as _, RandomState},
    sync::atomic::{AtomicUsize, Ordering},
};

use hashbrown::HashTable;
use rmq_locks::{
    Mutex,
    rank::{Leaf, Rank},
};
use rustc_hash::FxBuildHasher;

use chunks::Chunks;

/// A buffer grows by one part in so many. Doubling would leave a quarter of the memory unused.
const GROWTH: usize = 8;

/// A concurrent map from names to values. Closures run under the lock of one shard and must not use the map.
/// `R` is the rank of those locks.
pub struct NameMap<V, R = Leaf> {
    shards: Box<[Mutex<Shard<V>, R>]>,
    keys: RandomState,
    len: AtomicUsize,
}

struct Shard<V> {
    /// Positions in `rows`.
    table: HashTable<u32>,
    rows: Chunks<Row<V>>,
    names: String,
    /// Bytes of `names` that belong to removed rows.
    unused: usize,
}

struct Row<V> {
    value: V,
    start: u32,
    len: u32,
}

impl<V> Row<V> {
    fn name<'a>(&self, names: &'a str) -> &'a str {
        &names[self.start as usize..][..self.len as usize]
    }
}

fn hash_of(keys: &RandomState, name: &str) -> u64 {
    let mut hasher = keys.build_hasher();
    hasher.write(name.as_bytes());
    hasher.finish()
}

impl<V: Copy, R: Rank> NameMap<V, R> {
    /// An empty map. About a thousand names for each shard keep every pause short.
    #[must_use]
    pub fn new(shards: usize) -> Self {
        let shard = |_| Mutex::new(Shard::with_capacity(0, 0));
        Self {
            shards: (0..shards.max(1)).map(shard).collect(),
            keys: RandomState::new(),
            len: AtomicUsize::new(0),
        }
    }

    fn shard_of(&self, name: &str) -> (&Mutex<Shard<V>, R>, u64) {
        let bits = FxBuildHasher.hash_one(name) & u64::from(u32::MAX);
        let number = (bits * self.shards.len() as u64) >> 32;
        (&self.shards[number as usize], hash_of(&self.keys, name))
    }

    /// The value of a name.
    pub fn get(&self, name: &str) -> Option<V> {
        let (shard, hash) = self.shard_of(name);
        let shard = shard.lock();
        shard.find(hash, name).map(|at| shard.rows[at].value)
    }

    /// Reads, sets or removes the value of a name in one step.
    pub fn update<T>(&self, name: &str, change: impl FnOnce(&mut Option<V>) -> T) -> T {
        let (shard, hash) = self.shard_of(name);
        let mut shard = shard.lock();
        let found = shard.find(hash, name);
        let mut value = found.map(|at| shard.rows[at].value);
        let result = change(&mut value);
        match (found, value) {
            (Some(at), Some(value)) => shard.rows[at].value = value,
            (Some(at), None) => {
                shard.remove(&self.keys, at);
                shard.compact(&self.keys);
                self.len.fetch_sub(1, Ordering::Relaxed);
            }
            (None, Some(value)) => {
                shard.push(&self.keys, hash, name, value);
                self.len.fetch_add(1, Ordering::Relaxed);
            }
            (None, None) => {}
        }
        result
    }

    /// Sets the value of a name and returns the old one.
    pub fn insert(&self, name: &str, value: V) -> Option<V> {
        self.update(name, |old| old.replace(value))
    }

    /// Removes a name and returns its value.
    pub fn remove(&self, name: &str) -> Option<V> {
        self.update(name, Option::take)
    }

    /// Visits the names of one shard, in no order. A pass over `0..self.shards()` meets every name once that is
    /// in the map throughout.
    pub fn scan(&self, shard: usize, mut visit: impl FnMut(&str, &V)) {
        let Some(shard) = self.shards.get(shard).map(Mutex::lock) else {
            return;
        };
        for row in shard.rows.iter() {
            visit(row.name(&shard.names), &row.value);
        }
    }

    /// Like [`Self::scan`], but may change values, and removes the names that `keep` rejects.
    pub fn retain(&self, shard: usize, mut keep: impl FnMut(&str, &mut V) -> bool) {
        let Some(mut shard) = self.shards.get(shard).map(Mutex::lock) else {
            return;
        };
        let shard = &mut *shard;
        for at in (0..shard.rows.len()).rev() {
            let row = &mut shard.rows[at];
            if !keep(row.name(&shard.names), &mut row.value) {
                shard.remove(&self.keys, at);
                self.len.fetch_sub(1, Ordering::Relaxed);
            }
        }
        shard.compact(&self.keys);
    }

    /// The number of shards.
    pub fn shards(&self) -> usize {
        self.shards.len()
    }

    /// The number of names.
    pub fn len(&self) -> usize {
        self.len.load(Ordering::Relaxed)
    }

    /// Whether there is no name.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The memory that names and values take. Locks each shard in turn.
    pub fn bytes(&self) -> usize {
        let of = |shard: &Mutex<Shard<V>, R>| {
            let shard = shard.lock();
            shard.table.allocation_size() + shard.rows.bytes() + shard.names.capacity()
        };
        self.shards.iter().map(of).sum()
    }
}

impl<V, R> fmt::Debug for NameMap<V, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NameMap({} names)", self.len.load(Ordering::Relaxed))
    }
}

impl<V: Copy> Shard<V> {
    fn with_capacity(rows: usize, name_bytes: usize) -> Self {
        Self {
            table: HashTable::with_capacity(rows),
            rows: Chunks::new(),
            names: String::with_capacity(name_bytes),
            unused: 0,
        }
    }

    fn find(&self, hash: u64, name: &str) -> Option<usize> {
        let is_it = |at: &u32| self.rows[*at as usize].name(&self.names) == name;
        self.table.find(hash, is_it).map(|at| *at as usize)
    }

    fn push(&mut self, keys: &RandomState, hash: u64, name: &str, value: V) {
        let Self { rows, names, .. } = self;
        if names.len() + name.len() > names.capacity() {
            names.reserve_exact(names.len() / GROWTH + name.len());
        }
        let (at, start, len) = (rows.len() as u32, names.len() as u32, name.len() as u32);
        rows.push(Row { value, start, len });
        names.push_str(name);
        let rehash = |at: &u32| hash_of(keys, rows[*at as usize].name(names));
        self.table.insert_unique(hash, at, rehash);
    }

    /// Removes a row; the last one takes its position.
    fn remove(&mut self, keys: &RandomState, at: usize) {
        let hash = |row: &Row<V>| hash_of(keys, row.name(&self.names));
        let removed = self.rows.swap_remove(at);
        if let Ok(entry) = self.table.find_entry(hash(&removed), |it| *it == at as u32) {
            entry.remove();
        }
        let last = self.rows.len() as u32;
        if at < self.rows.len()
            && let Some(position) = self.table.find_mut(hash(&self.rows[at]), |it| *it == last)
        {
            *position = at as u32;
        }
        self.unused += removed.len as usize;
    }

    /// Gives memory back once a quarter of the names are removed ones.
    fn compact(&mut self, keys: &RandomState) {
        if self.unused * 4 <= self.names.len() {
            return;
        }
        let mut new = Self::with_capacity(self.rows.len(), self.names.len() - self.unused);
        for row in self.rows.iter() {
            let name = row.name(&self.names);
            new.push(keys, hash_of(keys, name), name, row.value);
        }
        *self = new;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn all(map: &NameMap<u64>) -> BTreeMap<String, u64> {
        let mut all = BTreeMap::new();
        for shard in 0..map.shards() {
            map.scan(shard, |name, value| {
                assert_eq!(all.insert(name.to_owned(), *value), None);
            });
        }
        all
    }

    #[test]
    fn it_behaves_like_an_ordinary_map() {
        let map = NameMap::<_>::new(3);
        let mut model = BTreeMap::new();
        let mut chance = rmq_testing::Chance(1);
        for step in 0..20_000 {
            let name = format!("é{}", chance.below(500));
            match chance.below(4) {
                0 => assert_eq!(map.remove(&name), model.remove(&name)),
                1 => assert_eq!(map.get(&name), model.get(&name).copied()),
                _ => assert_eq!(map.insert(&name, step), model.insert(name, step)),
            }
            if step % 1000 == 0 {
                (0..3).for_each(|shard| map.retain(shard, |_, value| *value % 3 > 0));
                model.retain(|_, value| *value % 3 > 0);
                assert_eq!(all(&map), model);
            }
            assert_eq!(map.len(), model.len());
        }
    }

    #[test]
    fn similar_names_spread_evenly_and_alike_in_every_map() {
        let sizes = || {
            let map = NameMap::<_>::new(16);
            for number in 0..16_000 {
                map.insert(&format!("%LMQ%$parent$s{number:08}"), ());
            }
            let shards = map.shards.iter().map(|shard| shard.lock().rows.len());
            shards.collect::<Vec<_>>()
        };
        let first = sizes();
        assert!(first.iter().all(|it| (800..1200).contains(it)), "{first:?}");
        assert_eq!(first, sizes());
    }

    #[test]
    fn a_name_costs_little_more_than_its_bytes_and_removal_gives_them_back() {
        let map = NameMap::<_>::new(16);
        let names: Vec<_> = (0..16_000).map(|number| format!("{number:030}")).collect();
        for name in &names {
            map.insert(name, 0_u64);
        }
        assert!(map.bytes() <= 63 * names.len(), "{}", map.bytes());
        for name in &names {
            map.remove(name);
        }
        assert_eq!((map.len(), map.bytes()), (0, 0));
    }
}
