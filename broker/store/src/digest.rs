//! A checksum of the records in a range of the log, by which two members compare their logs.
//!
//! **Invariant:** only sound records count. Damage gives no checksum, so it never looks like a difference.

use std::ops::Range;

use rmq_types::CommitLogOffset;

use crate::{
    core::Core,
    cut,
    integrity::{
        check::{Checked, View},
        scan::{self, Scan, Step},
    },
    store::MessageStore,
};

impl MessageStore {
    /// The CRC-32 of the last record that starts at or before the start of `range` and of those that start
    /// in it. `None` if the range is not wholly in the log, or holds a damaged or discarded record. Waits
    /// for the disk.
    pub fn digest(&self, range: Range<CommitLogOffset>) -> Option<u32> {
        digest(self.core(), range.start.get()..range.end.get())
    }
}

fn digest(core: &Core, range: Range<u64>) -> Option<u32> {
    let mut scan = Scan::new(core);
    if range.is_empty() || range.end > scan.end {
        return None;
    }
    let first = core.chain.find(range.start)?;
    // A new master's first sends wait for a comparison of the last record.
    let recent = core.appender.lock().recent_starts.at_or_before(range.start);
    let mut at = match recent {
        Some(start) => start.max(first.base),
        None => cut::nearest_start(core, &first, range.start + 1).ok()?,
    };
    if let Checked::Unreadable = scan.checker.check(View::of(&first), at) {
        // The queue entry may be what is damaged.
        at = first.base;
    }
    let (mut hasher, mut sound) = (crc32fast::Hasher::new(), true);
    while at < range.end {
        let segment = core.chain.find(at)?;
        let piece = at..range.end.min(segment.end());
        scan::fetch(core, &segment, piece.clone()).ok()?;
        while at < piece.end {
            let (step, next) = scan.step(&segment, at);
            match step {
                Step::Record(framed) => {
                    if at <= range.start {
                        (hasher, sound) = (crc32fast::Hasher::new(), true);
                    }
                    // Only the stand-in for a discarded range has no store time.
                    sound &= framed.record.stored_at != 0;
                    hasher.update(framed.bytes);
                }
                Step::Filler => {}
                Step::Damaged => sound = false,
            }
            at = next;
        }
    }
    (sound && scan.is_current()).then(|| hasher.finalize())
}
