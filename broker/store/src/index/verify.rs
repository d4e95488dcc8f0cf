//! Finds damage in the key index, which has no checksum, by comparing it with itself and with the log.
//!
//! **Invariant:** a file that is found wrong is deleted with all later ones, and the thread of the index builds
//! them again. So a false alarm costs time, and loses nothing.

use std::{fs, io, sync::atomic::Ordering};

use rmq_protocol::message::{Record, properties, sys_flag};

use super::{Index, entries, file::IndexFile, hash_of, number_of};

impl Index {
    /// Notices in constant time that a large part of a file is gone. For lookups, which cannot wait for the scrub.
    pub(crate) fn probe(&self) -> io::Result<()> {
        // A flush holds this lock, and a lookup does not wait for the disk.
        let synced = self.synced.try_lock();
        let files = self.files.read();
        let is_short = synced.is_some_and(|synced| entries(&files) < synced.entries);
        let is_sound = !is_short && files.iter().all(IndexFile::has_sound_ends);
        drop(files);
        if is_sound || !self.enabled {
            return Ok(());
        }
        self.rebuild_from(if is_short { 0 } else { u64::MAX })
    }

    /// A pass of the scrub begins, and checks the chains of each file once more.
    pub(crate) fn begin_pass(&self) {
        self.chains_checked.store(0, Ordering::Release);
    }

    /// Checks that a lookup would find this sound record by each of its keys.
    pub(crate) fn verify(&self, record: &Record<'_>) -> io::Result<()> {
        let offset = record.physical_offset as u64;
        let is_rolled_back =
            sys_flag::transaction(record.sys_flag) == sys_flag::TRANSACTION_ROLLBACK;
        let mut keys = properties::keys(record.properties).peekable();
        if !self.enabled || is_rolled_back || keys.peek().is_none() {
            return Ok(());
        }
        let files = self.files.read();
        if offset >= self.seen() {
            return Ok(());
        }
        let (mut hashes, mut has_sound_chains) = (Vec::new(), true);
        for file in files.iter().filter(|file| file.covers(offset)) {
            let name = number_of(file.path()).unwrap_or(0);
            if self.chains_checked.fetch_max(name, Ordering::AcqRel) < name {
                has_sound_chains &= file.has_sound_ends() && file.has_sound_chains();
            }
            hashes.extend(file.hashes_of(offset, record.stored_at));
        }
        drop(files);
        hashes.sort_unstable();
        let is_found = |key| hashes.binary_search(&hash_of(record.topic, key)).is_ok();
        if has_sound_chains && keys.all(is_found) {
            return Ok(());
        }
        self.rebuild_from(offset)
    }

    /// Keeps only the first files that look sound and end below `offset`.
    fn rebuild_from(&self, offset: u64) -> io::Result<()> {
        let mut synced = self.synced.lock();
        let mut files = self.files.write();
        let is_kept = |file: &&IndexFile| {
            !file.is_empty() && file.has_sound_ends() && file.end_offset() < offset
        };
        let kept = files.iter().take_while(is_kept).count();
        let dropped = files.split_off(kept);
        // Keys of the last record may have been in the next file.
        let from = files.last().map_or(0, IndexFile::end_offset);
        tracing::error!(
            from,
            "the key index is damaged; rebuilding it from the commit log"
        );
        self.seen.fetch_min(from, Ordering::AcqRel);
        self.rebuilds.fetch_add(1, Ordering::Relaxed);
        synced.below = synced.below.min(from);
        synced.entries = entries(&files);
        synced.time = files.last().map_or(0, IndexFile::end_time);
        for file in dropped.iter().rev() {
            rmq_files::remove_if_present(file.path())?;
        }
        fs::File::open(&self.dir)?.sync_all()
    }

    /// How often damage was found since the store was opened.
    pub(crate) fn rebuilds(&self) -> u64 {
        self.rebuilds.load(Ordering::Relaxed)
    }
}
