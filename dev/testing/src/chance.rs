//! Random choices that a seed repeats.
//!
//! **Invariant:** the same seed gives the same numbers on every host and with every compiler. Tests pin seeds that
//! once found a fault, so neither the numbers nor how many of them a method draws may change.

const GOLDEN_RATIO: u64 = 0x9E37_79B9_7F4A_7C15;

/// A SplitMix64 generator, which starts from its seed.
#[derive(Clone, Debug)]
pub struct Chance(pub u64);

impl Chance {
    /// A generator for a seed that is one of a series, as the runs of the simulation are.
    pub fn spread(seed: u64) -> Self {
        Self(seed.wrapping_mul(GOLDEN_RATIO) ^ 0x1234_5678_9ABC_DEF0)
    }

    /// The generator of one part of a run, which does not depend on what the other parts draw.
    pub fn of_part(seed: u64, part: u64) -> Self {
        Self(Self(seed ^ part.wrapping_mul(0xA24B_AED4_963E_E407)).number())
    }

    /// Any number.
    #[inline]
    pub fn number(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(GOLDEN_RATIO);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// A number below `end`, which is not 0.
    #[inline]
    pub fn below(&mut self, end: u64) -> u64 {
        self.number() % end
    }

    /// A number from `low` to `high`, both included.
    #[inline]
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    /// True once in so many times.
    #[inline]
    pub fn one_in(&mut self, times: u64) -> bool {
        self.number().is_multiple_of(times)
    }

    /// An index into so many items.
    pub fn index(&mut self, items: usize) -> usize {
        self.below(items as u64) as usize
    }

    /// One of the items.
    pub fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.index(items.len())]
    }

    /// Puts the items in a random order.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.index(last + 1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_draws_what_it_drew_when_tests_pinned_it() {
        assert_eq!(Chance(0).number(), 0xE220_A839_7B1D_CDAF);
        assert_eq!(Chance::spread(7).number(), 0xDDE1_C3AB_77F0_CBCA);
        assert_eq!(Chance::of_part(7, 3).number(), 0xCD85_DBA6_C5FE_D9FE);
        let mut chance = Chance(7);
        let mut items = [0, 1, 2, 3, 4];
        chance.shuffle(&mut items);
        assert_eq!(items, [4, 1, 3, 0, 2]);
        assert_eq!(chance.between(100, 199), 174);
    }
}
