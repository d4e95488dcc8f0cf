//! The hooks through which `rmq-fuzz` reaches the files that the broker reads at its start.

use std::{fs, io, path::Path};

use rmq_protocol::body::TopicConfig;

use crate::metadata::{ConfigTable, LightOffsets};
pub use crate::pop::fuzz::pop_marks;

/// Any journal of topics gives the same table at the next start, before and after compaction. Returns its size.
pub fn journal(folder: &Path, data: &[u8]) -> io::Result<usize> {
    fs::write(folder.join("topics.json.journal"), data)?;
    let open = || ConfigTable::<TopicConfig>::open(folder).map_err(io::Error::other);
    let (first, second) = (open()?.snapshot(), open()?);
    assert_eq!(second.snapshot(), first);
    second.compact().map_err(io::Error::other)?;
    assert_eq!(open()?.snapshot(), first);
    Ok(first.1.len())
}

/// Any file of light offsets gives the same table at the next start, also after a write. Returns its size.
pub fn light_offsets(folder: &Path, data: &[u8]) -> io::Result<usize> {
    fs::write(folder.join("lightOffsets.jsonl"), data)?;
    let open = || LightOffsets::open(folder, Box::new(())).map_err(io::Error::other);
    let first = open()?;
    first.clip();
    first.flush().map_err(io::Error::other)?;
    assert_eq!(open()?.len(), first.len());
    Ok(first.len())
}
