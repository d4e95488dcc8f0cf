//! Finding one of two bytes in short text, sixteen bytes at a time.
//!
//! **Invariant:** the answer is that of `position` on the bytes; nothing outside of them is read.
//! Header keys and values are mostly shorter than what a call into `memchr` costs.

use wide::u8x16;

const BLOCK: usize = 16;

/// Where `first` or `second` stands first, at `from` or behind it.
#[inline]
pub(crate) fn find_either(bytes: &[u8], from: usize, first: u8, second: u8) -> Option<usize> {
    let matches = |block: &[u8; BLOCK]| {
        let block = u8x16::from_array(*block);
        (block.simd_eq(u8x16::splat(first)) | block.simd_eq(u8x16::splat(second))).to_bitmask()
    };
    let mut rest = bytes.get(from..)?;
    while let Some((block, further)) = rest.split_first_chunk() {
        let found = matches(block);
        if found != 0 {
            return Some(bytes.len() - rest.len() + found.trailing_zeros() as usize);
        }
        rest = further;
    }
    let at = bytes.len() - rest.len();
    // The last block of the whole text holds the rest, behind bytes that do not count.
    let Some(last) = bytes.last_chunk() else {
        return find_in_short(rest, first, second).map(|found| at + found);
    };
    let found = matches(last) >> (BLOCK - rest.len());
    (found != 0).then(|| at + found.trailing_zeros() as usize)
}

#[cold]
fn find_in_short(bytes: &[u8], first: u8, second: u8) -> Option<usize> {
    let is_one = |byte: &u8| *byte == first || *byte == second;
    bytes.iter().position(is_one)
}

/// Where `wanted` stands first, at `from` or behind it.
#[inline]
pub(crate) fn find(bytes: &[u8], from: usize, wanted: u8) -> Option<usize> {
    find_either(bytes, from, wanted, wanted)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_finds_what_a_plain_search_finds(
            bytes in proptest::collection::vec(prop_oneof![1 => 0u8..4, 4 => any::<u8>()], 0..64),
            first in 0u8..4,
            second in any::<u8>(),
        ) {
            for from in 0..bytes.len() + 2 {
                let plain = |wanted: [u8; 2]| (from..bytes.len()).find(|at| wanted.contains(&bytes[*at]));
                prop_assert_eq!(find_either(&bytes, from, first, second), plain([first, second]));
                prop_assert_eq!(find(&bytes, from, first), plain([first, first]));
            }
        }
    }
}
