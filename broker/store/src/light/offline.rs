//! Checks the index of a store that no broker has open.
//!
//! **Invariant:** changes no file.

use std::{
    fs::File,
    io::{self, BufReader, Read as _, Seek as _, SeekFrom},
    path::Path,
};

use super::{
    entries::{self, by_file, file_path},
    entry::{ENTRY_BYTES, Entry},
    folder_in,
    save::snapshot_in,
    snapshot,
};

/// Whether the snapshot or one of its entries is damaged or missing.
pub(crate) fn is_damaged(root: &Path) -> bool {
    let folder = folder_in(root);
    let decoded = match File::open(snapshot_in(&folder)) {
        Ok(file) => snapshot::decode(BufReader::new(file), |_, _| {}),
        Err(error) => return error.kind() != io::ErrorKind::NotFound,
    };
    let Some(header) = decoded.header.filter(|_| decoded.is_whole) else {
        return true;
    };
    let checked =
        by_file(header.entries.clone(), header.file_entries).try_for_each(|(position, numbers)| {
            let mut file =
                BufReader::new(File::open(file_path(&folder, header.generation, position))?);
            file.seek(SeekFrom::Start(
                numbers.start % header.file_entries * ENTRY_BYTES as u64,
            ))?;
            let mut bytes = [0; ENTRY_BYTES];
            for number in numbers {
                file.read_exact(&mut bytes)?;
                Entry::decode(number, &bytes).ok_or_else(|| entries::damaged(number))?;
            }
            io::Result::Ok(())
        });
    checked.is_err()
}
