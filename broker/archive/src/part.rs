//! A part of an object that can be fetched and checked by itself.
//!
//! **Invariant:** a part is compressed exactly if it is stored shorter than it is.

use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    ArchiveError, OBJECT_LOG_BYTES_MAX, Storage,
    document::unpack,
    error::Damage,
    numbers::{Input, put_all},
};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Part {
    pub(crate) at: u32,
    pub(crate) stored_bytes: u32,
    pub(crate) length: u32,
    /// Of the stored bytes.
    pub(crate) checksum: u32,
}

impl Part {
    /// Appends `plain` to an object.
    pub(crate) fn write(object: &mut Vec<u8>, plain: &[u8]) -> Self {
        let packed = lz4_flex::block::compress(plain);
        let stored = if packed.len() < plain.len() {
            &packed[..]
        } else {
            plain
        };
        let part = Self {
            at: object.len() as u32,
            stored_bytes: stored.len() as u32,
            length: plain.len() as u32,
            checksum: crc32fast::hash(stored),
        };
        object.extend_from_slice(stored);
        part
    }

    pub(crate) fn range(self) -> Range<u64> {
        u64::from(self.at)..u64::from(self.at) + u64::from(self.stored_bytes)
    }

    pub(crate) fn open(self, stored: Bytes) -> Result<Bytes, Damage> {
        if stored.len() != self.stored_bytes as usize || crc32fast::hash(&stored) != self.checksum {
            Err(Damage::Checksum)
        } else if self.stored_bytes == self.length {
            Ok(stored)
        } else {
            unpack(&stored, self.length as usize, OBJECT_LOG_BYTES_MAX).map(Bytes::from)
        }
    }

    pub(crate) async fn fetch(
        self,
        storage: &impl Storage,
        key: &str,
    ) -> Result<Bytes, ArchiveError> {
        let stored = storage.get_range(key, self.range()).await?;
        let opened = stored.ok_or(Damage::Missing).and_then(|it| self.open(it));
        opened.map_err(|damage| damage.at(key))
    }

    pub(crate) fn put(self, out: &mut Vec<u8>) {
        let numbers = [self.at, self.stored_bytes, self.length, self.checksum];
        put_all(out, numbers.map(u64::from));
    }

    pub(crate) fn take(input: &mut Input<'_>) -> Option<Self> {
        Some(Self {
            at: input.small()?,
            stored_bytes: input.small()?,
            length: input.small()?,
            checksum: input.small()?,
        })
    }
}
