//! Random choices that a seed repeats.
//!
//! **Invariant:** the same seed gives the same numbers on every host and with every compiler.

use std::hash::{BuildHasher as _, RandomState};

/// `E2E_FAILOVER_SEED`, or a new seed. It is printed, so that a run can be repeated.
pub(super) fn seed() -> u64 {
    let seed = std::env::var("E2E_FAILOVER_SEED").ok();
    let seed = seed.and_then(|text| text.parse().ok());
    let seed = seed.unwrap_or_else(|| RandomState::new().hash_one(std::process::id()) >> 32);
    eprintln!("seed {seed} (E2E_FAILOVER_SEED)");
    seed
}

/// SplitMix64.
#[derive(Debug)]
pub(super) struct Chance(pub(super) u64);

impl Chance {
    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ (mixed >> 31)) % end
    }

    /// An index into so many items.
    pub(super) fn index(&mut self, items: usize) -> usize {
        self.below(items as u64) as usize
    }

    pub(super) fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.index(items.len())]
    }

    pub(super) fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.index(last + 1));
        }
    }
}
