//! The hook through which `rmq-fuzz` reaches the file of marks.

use std::{fs, io, path::Path};

use super::{
    cell::Place,
    marks::{FILE, Marks},
};

/// Any file is opened, and its slots survive being written again. Returns how many list unfinished messages.
pub fn pop_marks(folder: &Path, data: &[u8]) -> io::Result<usize> {
    fs::write(folder.join(FILE), data)?;
    let marks = Marks::open(folder)?;
    let mut slots = marks.take_former();
    slots.retain(|former| {
        let place = Place::of_stored(&former.stored, &former.group, former.queue);
        let place = place.filter(|place| place.stored.as_str() == former.stored);
        let slot = place.and_then(|place| marks.take_slot(&place));
        slot.inspect(|slot| {
            marks.write(*slot, &former.kept);
            if let Some(list) = &former.unfinished {
                marks.write_unfinished(*slot, list);
            }
        })
        .is_some()
    });
    marks.adopt()?;
    assert_eq!(Marks::open(folder)?.take_former(), slots);
    Ok(slots.iter().filter(|it| it.unfinished.is_some()).count())
}
