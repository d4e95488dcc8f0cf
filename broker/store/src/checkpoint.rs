//! The checkpoint file (`StoreCheckpoint`), 4096 bytes.
//!
//! | field | bytes | at |
//! |---|---|---|
//! | store time of the last flushed record | 8 | 0 |
//! | store time up to which queues are flushed | 8 | 8 |
//! | store time up to which indexes are flushed | 8 | 16 |
//! | master's flushed offset | 8 | 24 |
//! | confirm offset | 8 | 32 |
//! | ours: magic `RMQC` + version 2 | 8 | 64 |
//! | ours: queues are flushed below this offset | 8 | 72 |
//! | ours: index is flushed below this offset | 8 | 80 |
//! | ours: copy of the first three fields | 24 | 88 |
//! | ours: the log is being cut to this offset; all ones if it is not | 8 | 112 |
//! | ours: CRC-32 of bytes 64..120 | 4 | 120 |
//! | inventory: magic `RMQI` + version 1 | 8 | 128 |
//! | inventory: first byte of the log; bytes of a log file; entries of the index | 8, 8, 8 | 136 |
//! | inventory: copy of the confirm offset | 8 | 160 |
//! | inventory: CRC-32 of bytes 64..120 and 128..168 | 4 | 168 |
//! | light queues: magic `RMQL` + version 1; first record; CRC-32 of bytes 64..120 and 176..192 | 8, 8, 4 | 176 |
//!
//! **Invariant:** our part counts only while its copy equals Java's fields: if Java ran on the folder
//! since, it does not. Java leaves bytes from 40 on alone. In the same way the inventory counts only if
//! no older version of this store has written the file since.

use std::{
    fs::{File, OpenOptions},
    io,
    os::unix::fs::FileExt,
    path::Path,
};

const FILE_BYTES: u64 = 4096;
const OURS_AT: usize = 64;
const OURS_END: usize = 120;
const MAGIC: u64 = 0x524D_5143_0000_0002;
const INVENTORY_AT: usize = 128;
const INVENTORY_END: usize = 168;
const INVENTORY_MAGIC: u64 = 0x524D_5149_0000_0001;
const LIGHT_AT: usize = 176;
const LIGHT_END: usize = 192;
const LIGHT_MAGIC: u64 = 0x524D_514C_0000_0001;
/// Stands where no cut is under way.
const NO_CUT: u64 = u64::MAX;

/// What the folder held, so that a start notices files that are gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Inventory {
    /// First byte of the log.
    pub(crate) log_min: u64,
    /// Bytes of each log file.
    pub(crate) file_bytes: u64,
    /// Entries of the key index that are on the disk.
    pub(crate) index_entries: u64,
}

/// What is on the disk for certain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    /// Store time of the last flushed record.
    pub(crate) log_time: i64,
    /// Store time up to which queue entries are flushed.
    pub(crate) queue_time: i64,
    /// Store time up to which the index is flushed.
    pub(crate) index_time: i64,
    /// Java's replication fields, kept as they were.
    pub(crate) master_flushed: i64,
    /// Clients could read the log below this.
    pub(crate) confirm: i64,
    /// The same as `queue_time`, as an offset; absent after Java ran.
    pub(crate) queues_below: Option<u64>,
    /// The same for the index.
    pub(crate) index_below: Option<u64>,
    /// A cut of the log to this offset began and may not be done.
    pub(crate) cut_to: Option<u64>,
    /// Absent if another program wrote the checkpoint last.
    pub(crate) inventory: Option<Inventory>,
    /// The store has had light queues, and no record below this offset names one. 0 if another program wrote the
    /// checkpoint since.
    pub(crate) light_from: Option<u64>,
}

/// The checksum of a later part, which holds only as long as our first part stays as it is.
fn part_crc(bytes: &[u8], part: std::ops::Range<usize>) -> Option<[u8; 4]> {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(bytes.get(OURS_AT..OURS_END)?);
    hasher.update(bytes.get(part)?);
    Some(hasher.finalize().to_be_bytes())
}

impl Checkpoint {
    fn encode(&self) -> [u8; LIGHT_END + 4] {
        let mut bytes = [0; LIGHT_END + 4];
        let mut put = |at: usize, value: [u8; 8]| bytes[at..at + 8].copy_from_slice(&value);
        let times = [self.log_time, self.queue_time, self.index_time];
        for (index, time) in times.iter().enumerate() {
            put(index * 8, time.to_be_bytes());
            put(88 + index * 8, time.to_be_bytes());
        }
        put(24, self.master_flushed.to_be_bytes());
        put(32, self.confirm.to_be_bytes());
        put(64, MAGIC.to_be_bytes());
        put(72, self.queues_below.unwrap_or(0).to_be_bytes());
        put(80, self.index_below.unwrap_or(0).to_be_bytes());
        put(112, self.cut_to.unwrap_or(NO_CUT).to_be_bytes());
        if let Some(inventory) = self.inventory {
            put(INVENTORY_AT, INVENTORY_MAGIC.to_be_bytes());
            put(136, inventory.log_min.to_be_bytes());
            put(144, inventory.file_bytes.to_be_bytes());
            put(152, inventory.index_entries.to_be_bytes());
            put(160, self.confirm.to_be_bytes());
        }
        if let Some(from) = self.light_from {
            put(LIGHT_AT, LIGHT_MAGIC.to_be_bytes());
            put(184, from.to_be_bytes());
        }
        let crc = crc32fast::hash(&bytes[OURS_AT..OURS_END]);
        bytes[OURS_END..OURS_END + 4].copy_from_slice(&crc.to_be_bytes());
        for part in [INVENTORY_AT..INVENTORY_END, LIGHT_AT..LIGHT_END] {
            let crc = part_crc(&bytes, part.clone()).unwrap_or_default();
            bytes[part.end..][..4].copy_from_slice(&crc);
        }
        bytes
    }

    fn decode(bytes: &[u8]) -> Self {
        let word = |at: usize| -> u64 {
            bytes
                .get(at..at + 8)
                .and_then(|word| word.try_into().ok())
                .map_or(0, u64::from_be_bytes)
        };
        let signed = |at: usize| word(at) as i64;
        let crc = bytes
            .get(OURS_END..OURS_END + 4)
            .and_then(|crc| crc.try_into().ok());
        let ours = bytes
            .get(OURS_AT..OURS_END)
            .is_some_and(|ours| crc.map(u32::from_be_bytes) == Some(crc32fast::hash(ours)))
            && word(64) == MAGIC
            && bytes.get(88..112) == bytes.get(0..24);
        let is_sound = |part: std::ops::Range<usize>| {
            let stated = bytes.get(part.end..part.end + 4);
            ours && part_crc(bytes, part).is_some_and(|crc| stated == Some(&crc))
        };
        let listed = word(INVENTORY_AT) == INVENTORY_MAGIC && is_sound(INVENTORY_AT..INVENTORY_END);
        let light_from = if is_sound(LIGHT_AT..LIGHT_END) {
            word(184)
        } else {
            0
        };
        Self {
            log_time: signed(0),
            queue_time: signed(8),
            index_time: signed(16),
            master_flushed: signed(24),
            // Java's field has no checksum, and too high a value would show unconfirmed messages.
            confirm: signed(32).min(if listed { signed(160) } else { i64::MAX }),
            inventory: listed.then(|| Inventory {
                log_min: word(136),
                file_bytes: word(144),
                index_entries: word(152),
            }),
            light_from: (word(LIGHT_AT) == LIGHT_MAGIC).then_some(light_from),
            queues_below: ours.then(|| word(72)),
            index_below: ours.then(|| word(80)),
            cut_to: (ours && word(112) != NO_CUT).then(|| word(112)),
        }
    }

    /// Reads the file; one that is missing or short counts as empty.
    pub(crate) fn load(root: &Path) -> io::Result<Self> {
        let bytes = rmq_files::if_present(std::fs::read(root.join("checkpoint")))?;
        Ok(bytes.map_or_else(Self::default, |bytes| Self::decode(&bytes)))
    }

    /// Writes it in place: what must be whole fits one sector.
    pub(crate) fn save(&self, root: &Path) -> io::Result<()> {
        let file: File = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(root.join("checkpoint"))?;
        file.write_all_at(&self.encode(), 0)?;
        if file.metadata()?.len() != FILE_BYTES {
            file.set_len(FILE_BYTES)?;
        }
        file.sync_data()
    }

    /// The store time from which Java's recovery rule starts (`getMinTimestamp` − 3 s).
    pub(crate) fn safe_time(&self) -> i64 {
        self.log_time
            .min(self.queue_time)
            .saturating_sub(3_000)
            .max(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: Checkpoint = Checkpoint {
        log_time: 5_000,
        queue_time: 4_000,
        index_time: 3_000,
        master_flushed: 2,
        confirm: 1,
        queues_below: Some(77),
        index_below: Some(66),
        cut_to: Some(55),
        inventory: Some(Inventory {
            log_min: 44,
            file_bytes: 4096,
            index_entries: 33,
        }),
        light_from: Some(22),
    };

    #[test]
    fn a_saved_checkpoint_is_read_back_from_a_file_of_java_size() {
        let dir = tempfile::tempdir().unwrap();
        SAMPLE.save(dir.path()).unwrap();
        assert_eq!(Checkpoint::load(dir.path()).unwrap(), SAMPLE);
        assert_eq!(
            std::fs::metadata(dir.path().join("checkpoint"))
                .unwrap()
                .len(),
            4096
        );
        assert_eq!(SAMPLE.safe_time(), 1_000);
    }

    #[test]
    fn our_part_does_not_count_after_java_wrote_its_own() {
        let mut bytes = SAMPLE.encode();
        bytes[7] ^= 1;
        let read = Checkpoint::decode(&bytes);
        assert_eq!((read.queues_below, read.index_below), (None, None));
        assert_eq!(read.cut_to, None);
        assert_eq!(read.queue_time, 4_000);
    }

    #[test]
    fn the_inventory_does_not_count_after_an_older_version_wrote_its_part() {
        let mut bytes = SAMPLE.encode();
        let later = Checkpoint {
            queues_below: Some(78),
            ..SAMPLE
        };
        bytes[..OURS_END + 4].copy_from_slice(&later.encode()[..OURS_END + 4]);
        let read = Checkpoint::decode(&bytes);
        assert_eq!((read.queues_below, read.inventory), (Some(78), None));
        assert_eq!(read.light_from, Some(0));
    }

    #[test]
    fn a_flipped_bit_does_not_raise_the_confirm_offset() {
        let mut bytes = SAMPLE.encode();
        bytes[37] ^= 1;
        assert_eq!(Checkpoint::decode(&bytes), SAMPLE);
    }

    #[test]
    fn any_short_or_broken_file_reads_as_something() {
        let bytes = SAMPLE.encode();
        for cut in 0..bytes.len() {
            let _ = Checkpoint::decode(&bytes[..cut]);
        }
        for at in OURS_AT..OURS_END + 4 {
            let mut flipped = bytes;
            flipped[at] ^= 0x10;
            assert_eq!(Checkpoint::decode(&flipped).queues_below, None, "{at}");
        }
    }
}
