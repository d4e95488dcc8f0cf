//! Bodies that a producer compressed: zlib, gzip, LZ4 and Zstandard.
//!
//! **Invariant:** decompression stops at the caller's limit.

use std::io::Read;

use flate2::read::{GzDecoder, ZlibDecoder};
use ruzstd::decoding::StreamingDecoder;

use super::sys_flag;

/// The window of Zstandard's levels up to 19. The decoder holds a whole window in memory.
const ZSTD_WINDOW_MAX: u64 = 8 * 1024 * 1024;

/// Why a compressed body was left as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// The compressed bytes are broken.
    #[error("marked as compressed, but cannot be decompressed")]
    Broken,
    /// It would inflate to more than this many bytes.
    #[error("compressed, and larger than {0} bytes when decompressed")]
    TooLarge(usize),
}

/// Decompresses a body by the method in its message's system `flag`, to at most `max` bytes.
pub fn decompress(body: &[u8], flag: i32, max: usize) -> Result<Vec<u8>, Unreadable> {
    match flag & sys_flag::COMPRESSION_MASK {
        sys_flag::COMPRESSION_LZ4 => inflate(lz4_flex::frame::FrameDecoder::new(body), max),
        sys_flag::COMPRESSION_ZSTD => {
            StreamingDecoder::new_with_max_window_size(body, ZSTD_WINDOW_MAX.max(max as u64))
                .map_err(|_| Unreadable::Broken)
                .and_then(|decoder| inflate(decoder, max))
        }
        // gRPC clients write gzip without saying so in the flag.
        _ if body.starts_with(&[0x1f, 0x8b]) => inflate(GzDecoder::new(body), max),
        _ => inflate(ZlibDecoder::new(body), max),
    }
}

fn inflate(decoder: impl Read, max: usize) -> Result<Vec<u8>, Unreadable> {
    let mut inflated = Vec::new();
    match decoder.take(max as u64 + 1).read_to_end(&mut inflated) {
        Err(_) => Err(Unreadable::Broken),
        Ok(length) if length > max => Err(Unreadable::TooLarge(max)),
        Ok(_) => Ok(inflated),
    }
}
