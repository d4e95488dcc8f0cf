//! Tar, gzip and SHA-256 for the image and the release archive.
//!
//! **Invariant:** the bytes depend on the entries alone: the owner is root and there are no timestamps.

use anyhow::Context as _;
use flate2::{Compression, GzBuilder};
use sha2::{Digest as _, Sha256};
use std::fmt::Write as _;
use std::io::Write as _;
use tar::{Builder, EntryType, Header};

const GZIP_LEVEL: u32 = 6;

/// One entry of a tar.
pub(crate) struct Entry<'a> {
    pub(crate) path: &'a str,
    pub(crate) mode: u32,
    pub(crate) content: Content<'a>,
}

/// What an entry is.
#[derive(Clone, Copy)]
pub(crate) enum Content<'a> {
    Directory,
    File(&'a [u8]),
    /// A symbolic link to this path.
    Link(&'a str),
}

/// An uncompressed tar with the entries in the given order.
pub(crate) fn tar(entries: &[Entry<'_>]) -> anyhow::Result<Vec<u8>> {
    let mut builder = Builder::new(Vec::new());
    for entry in entries {
        append(&mut builder, entry).with_context(|| entry.path.to_owned())?;
    }
    Ok(builder.into_inner()?)
}

fn append(builder: &mut Builder<Vec<u8>>, entry: &Entry<'_>) -> anyhow::Result<()> {
    let mut header = Header::new_ustar();
    let (kind, bytes) = match entry.content {
        Content::Directory => (EntryType::Directory, &[][..]),
        Content::File(bytes) => (EntryType::Regular, bytes),
        Content::Link(target) => {
            header.set_link_name(target)?;
            (EntryType::Symlink, &[][..])
        }
    };
    header.set_entry_type(kind);
    header.set_mode(entry.mode);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_size(u64::try_from(bytes.len())?);
    builder.append_data(&mut header, entry.path, bytes)?;
    Ok(())
}

pub(crate) fn gzip(bytes: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut encoder = GzBuilder::new()
        .mtime(0)
        .write(Vec::new(), Compression::new(GZIP_LEVEL));
    encoder.write_all(bytes)?;
    Ok(encoder.finish()?)
}

/// The digest in lowercase hexadecimal.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(64);
    for byte in Sha256::digest(bytes) {
        // Writing to a String does not fail.
        let _ = write!(text, "{byte:02x}");
    }
    text
}
