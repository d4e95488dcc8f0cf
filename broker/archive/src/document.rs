//! Heads and pages of the catalogue: compressed JSON behind a checksum.

use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};

use crate::error::{Damage, ParseError};

const MAGIC: [u8; 4] = *b"RMQD";
/// Every release reads this version.
pub(crate) const PLAIN: u32 = 1;
/// A head with a compacted part, which a writer that knows only [`PLAIN`] would drop.
pub(crate) const COMPACTED: u32 = 2;
const TEXT_BYTES_MAX: usize = 64 << 20;

pub(crate) fn encode(value: &impl Serialize, version: u32) -> Bytes {
    // The catalogue has no floats and its maps have text keys, so serialising it cannot fail.
    let text = serde_json::to_vec(value).unwrap_or_default();
    let mut bytes = [
        MAGIC,
        version.to_be_bytes(),
        (text.len() as u32).to_be_bytes(),
    ]
    .concat();
    bytes.extend(lz4_flex::block::compress(&text));
    bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
    bytes.into()
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ParseError> {
    let (covered, sum) = bytes.split_last_chunk().ok_or(Damage::Checksum)?;
    if crc32fast::hash(covered) != u32::from_be_bytes(*sum) {
        return Err(Damage::Checksum.into());
    }
    let rest = covered.strip_prefix(&MAGIC).ok_or(Damage::Malformed)?;
    let (version, rest) = rest.split_first_chunk().ok_or(Damage::Malformed)?;
    let version = u32::from_be_bytes(*version);
    if version > COMPACTED {
        return Err(ParseError::Newer(version));
    }
    let (length, packed) = rest.split_first_chunk().ok_or(Damage::Malformed)?;
    let text = unpack(packed, u32::from_be_bytes(*length) as usize, TEXT_BYTES_MAX)?;
    Ok(serde_json::from_slice(&text).map_err(|_| Damage::Malformed)?)
}

/// Decompresses an LZ4 block that is said to hold `length` bytes.
pub(crate) fn unpack(packed: &[u8], length: usize, length_max: usize) -> Result<Vec<u8>, Damage> {
    // No LZ4 block grows more than 255 times, so a few bytes cannot ask for much memory.
    if length > length_max || length / 255 > packed.len() {
        return Err(Damage::Malformed);
    }
    let mut bytes = vec![0; length];
    match lz4_flex::block::decompress_into(packed, &mut bytes) {
        Ok(written) if written == length => Ok(bytes),
        _ => Err(Damage::Malformed),
    }
}
