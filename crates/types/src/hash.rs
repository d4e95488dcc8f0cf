//! The two hashes that are part of the protocol: Java's string hash and the masked CRC-32.

/// `String.hashCode()` of Java: `h = 31·h + unit` over the UTF-16 units, wrapping in 32 bits.
///
/// Used for the tags code of a consume queue entry and for the key index.
#[must_use]
pub fn java_hash(text: &str) -> i32 {
    java_hash_behind(0, text.as_bytes())
}

/// [`java_hash`] of a text that ends with `text` and whose beginning has the hash `before`. What is no UTF-8
/// counts as replacement characters.
#[must_use]
pub fn java_hash_behind(before: i32, text: &[u8]) -> i32 {
    let step = |hash: i32, unit: i32| hash.wrapping_mul(31).wrapping_add(unit);
    if !text.is_ascii() {
        let text = String::from_utf8_lossy(text);
        return text.encode_utf16().map(i32::from).fold(before, step);
    }
    let (eights, rest) = text.as_chunks();
    let hash = eights.iter().fold(before, |hash, eight| {
        let shifted = hash.wrapping_mul(31_i32.wrapping_pow(8));
        shifted.wrapping_add(hash_of_eight(*eight))
    });
    rest.iter().copied().map(i32::from).fold(hash, step)
}

/// Joins neighbours within one word: bytes to pairs, pairs to fours. No sum is too large for its lane.
fn hash_of_eight(bytes: [u8; 8]) -> i32 {
    const BYTES: u64 = 0x00FF_00FF_00FF_00FF;
    const PAIRS: u64 = 0x0000_FFFF_0000_FFFF;
    let word = u64::from_le_bytes(bytes);
    let pairs = (word & BYTES) * 31 + (word >> 8 & BYTES);
    let fours = (pairs & PAIRS) * 31_u64.pow(2) + (pairs >> 16 & PAIRS);
    let (first, second) = (fours as i32, (fours >> 32) as i32);
    first.wrapping_mul(31_i32.pow(4)).wrapping_add(second)
}

/// Clears the sign bit, as `UtilAll.crc32` does with the CRC-32 of a message body.
#[must_use]
pub fn crc32_masked(crc: u32) -> i32 {
    (crc & 0x7FFF_FFFF) as i32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn java_hash_is_the_same_for_text_of_any_length() {
        let text = "The quick brown fox jumps over 13 lazy dogs, TOPIC#key~";
        for end in 0..=text.len() {
            let plain = text[..end].bytes().fold(0i32, |hash, byte| {
                hash.wrapping_mul(31).wrapping_add(i32::from(byte))
            });
            assert_eq!(java_hash(&text[..end]), plain, "{end}");
        }
    }

    #[test]
    fn a_text_in_two_parts_has_the_hash_of_the_whole() {
        let text = "\x7F\x7F\x7F\x7F\x7F\x7F\x7F\x7F\x7F Zürich 🚀 topic#0123456789ABCDEF";
        let units = text.encode_utf16().map(i32::from);
        let whole = units.fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit));
        for (at, _) in text.char_indices() {
            let (first, second) = text.split_at(at);
            assert_eq!(java_hash_behind(java_hash(first), second.as_bytes()), whole);
        }
    }

    #[test]
    fn java_hash_matches_values_printed_by_java() {
        assert_eq!(java_hash("TagA"), 2_598_919);
        assert_eq!(java_hash(""), 0);
        assert_eq!(java_hash("Aa"), java_hash("BB"));
    }

    #[test]
    fn java_hash_counts_utf16_units_not_bytes() {
        assert_eq!(java_hash("é"), 0xE9);
        assert_eq!(java_hash("😀"), 0xD83D * 31 + 0xDE00);
    }

    #[test]
    fn masked_crc_is_never_negative() {
        assert_eq!(crc32_masked(0xFFFF_FFFF), i32::MAX);
    }
}
