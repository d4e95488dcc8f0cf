//! Upper-case hexadecimal text of ids.
//!
//! **Invariant:** reading accepts either case, writing is upper case. No other alphabet.

/// Why a text is no id of the wanted form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HexError {
    /// The text has a length no id of this kind has.
    #[error("the id has {length} characters; expected 32 or 56")]
    Length {
        /// Length found.
        length: usize,
    },
    /// A character outside 0-9, a-f, A-F.
    #[error("character {at} is not a hexadecimal digit")]
    Digit {
        /// Index of the byte.
        at: usize,
    },
    /// A number inside the id is out of range.
    #[error("{field} of the id is out of range")]
    Range {
        /// Which number.
        field: &'static str,
    },
}

const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
/// The two digits of each byte.
static PAIRS: [[u8; 2]; 256] = {
    let (mut pairs, mut byte) = ([[0; 2]; 256], 0);
    while byte < pairs.len() {
        pairs[byte] = [DIGITS[byte >> 4], DIGITS[byte & 15]];
        byte += 1;
    }
    pairs
};

/// Most bytes of an id.
pub(super) const ID_BYTES_MAX: usize = 28;

/// Room for the text of an id.
pub(super) type IdRoom = [u8; 2 * ID_BYTES_MAX];

/// Writes at most [`ID_BYTES_MAX`] bytes into `room` as upper-case text.
#[inline]
pub(super) fn fill<'a>(bytes: &[u8], room: &'a mut IdRoom) -> &'a [u8] {
    let (pairs, _) = room.as_chunks_mut::<2>();
    for (pair, byte) in pairs.iter_mut().zip(bytes) {
        *pair = PAIRS[usize::from(*byte)];
    }
    room.get(..bytes.len() * 2).unwrap_or_default()
}

/// Appends at most [`ID_BYTES_MAX`] bytes as upper-case text.
pub(super) fn write(bytes: &[u8], out: &mut String) {
    push(fill(bytes, &mut [0; 2 * ID_BYTES_MAX]), out);
}

/// Appends what [`fill`] gave.
pub(super) fn push(digits: &[u8], out: &mut String) {
    out.push_str(std::str::from_utf8(digits).unwrap_or_default());
}
