//! An array that grows by equal chunks.
//!
//! A thousand arrays that grow by reallocation leave the allocator half-empty pages of every size that they passed.
//! **Invariant:** every chunk but the last is full, and none is empty.

use std::ops::{Index, IndexMut};

use super::GROWTH;

const CHUNK: usize = 32;

pub(super) struct Chunks<T>(Vec<Vec<T>>);

impl<T> Chunks<T> {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    pub(super) fn len(&self) -> usize {
        let last = self.0.last();
        last.map_or(0, |last| (self.0.len() - 1) * CHUNK + last.len())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.iter().flatten()
    }

    pub(super) fn bytes(&self) -> usize {
        let items: usize = self.0.iter().map(Vec::capacity).sum();
        items * size_of::<T>() + self.0.capacity() * size_of::<Vec<T>>()
    }

    pub(super) fn push(&mut self, item: T) {
        if let Some(last) = self.0.last_mut().filter(|last| last.len() < CHUNK) {
            if last.len() == last.capacity() {
                last.reserve_exact((last.len() / GROWTH + 1).min(CHUNK - last.len()));
            }
            last.push(item);
        } else if self.0.is_empty() {
            // The first chunk starts small, so that a small map stays small.
            self.0 = vec![vec![item]];
        } else {
            let mut chunk = Vec::with_capacity(CHUNK);
            chunk.push(item);
            self.0.push(chunk);
        }
    }

    /// Removes an item, which must exist; the last one takes its position.
    pub(super) fn swap_remove(&mut self, at: usize) -> T {
        let number = self.0.len() - 1;
        let chunk = &mut self.0[number];
        let last = chunk.swap_remove(chunk.len() - 1);
        if chunk.is_empty() {
            self.0.pop();
        }
        if at == self.len() {
            return last;
        }
        std::mem::replace(&mut self[at], last)
    }
}

impl<T> Index<usize> for Chunks<T> {
    type Output = T;

    fn index(&self, at: usize) -> &T {
        &self.0[at / CHUNK][at % CHUNK]
    }
}

impl<T> IndexMut<usize> for Chunks<T> {
    fn index_mut(&mut self, at: usize) -> &mut T {
        &mut self.0[at / CHUNK][at % CHUNK]
    }
}
