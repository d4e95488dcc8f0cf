//! One file of the commit log.
//!
//! **Invariant:** `ready` never passes allocated bytes: whoever writes below it meets no full disk, and whoever stores
//! into the mapping there no missing page. Above it only [`Segment::prepare`] writes, zeros, and one caller at a time.
//! Does not know which records it holds.

use std::{
    fs::OpenOptions,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use rmq_locks::{Mutex, MutexGuard, rank};

use crate::{
    mmap::{PAGE, Region, Way, Writer},
    storage::{Disk, DiskAction},
};

/// A mapped log file.
#[derive(Debug)]
pub(crate) struct Segment {
    /// Log offset of its first byte.
    pub(crate) base: u64,
    /// Its bytes.
    pub(crate) region: Arc<Region>,
    /// Where it lies.
    pub(crate) path: PathBuf,
    ready: AtomicU64,
    allocated: AtomicU64,
    /// Fair, because the preparer takes it again at once after each step, and would keep an append that
    /// has caught up waiting until everything ahead is prepared.
    preparing: Mutex<(), rank::StorePages>,
    allocating: Mutex<(), rank::StoreInner>,
    retired: AtomicBool,
    way: Way,
}

/// Name of the file that starts at `base`.
pub(crate) fn file_name(base: u64) -> String {
    format!("{base:020}")
}

impl Segment {
    /// Opens a file whose first `published` bytes are records.
    pub(crate) fn open(
        path: &Path,
        base: u64,
        len: u64,
        published: u64,
        way: Way,
    ) -> io::Result<Self> {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        let region = Region::open(file, len as usize, published as usize)?;
        Ok(Self::new(path, base, region, way))
    }

    /// Opens a file of `len` bytes for reading only.
    pub(crate) fn open_read_only(path: &Path, base: u64, len: u64) -> io::Result<Self> {
        let region = Region::open_read_only(std::fs::File::open(path)?, len as usize)?;
        Ok(Self::new(path, base, region, Way::Mapped))
    }

    fn new(path: &Path, base: u64, region: Arc<Region>, way: Way) -> Self {
        Self {
            base,
            region,
            path: path.to_path_buf(),
            ready: AtomicU64::new(0),
            allocated: AtomicU64::new(0),
            preparing: Mutex::new(()),
            allocating: Mutex::new(()),
            retired: AtomicBool::new(false),
            way,
        }
    }

    /// Makes a new, empty file. One that exists is never touched: it may hold records.
    pub(crate) fn create(dir: &Path, base: u64, len: u64, way: Way) -> io::Result<Self> {
        rmq_locks::disk_access();
        let path = dir.join(file_name(base));
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .open(&path)?;
        let made = file
            .set_len(len)
            .and_then(|()| Region::open(file, len as usize, 0))
            .and_then(|region| std::fs::File::open(dir)?.sync_all().map(|()| region));
        match made {
            Ok(region) => Ok(Self::new(&path, base, region, way)),
            Err(error) => {
                let _ = std::fs::remove_file(&path);
                Err(error)
            }
        }
    }

    /// The same handle after its file was renamed.
    pub(crate) fn moved_to(self, path: PathBuf) -> Self {
        Self { path, ..self }
    }

    /// The writer of its bytes; `None` if there was one already.
    pub(crate) fn writer(&self) -> Option<Writer> {
        self.region.writer(self.way)
    }

    /// Length of the file.
    pub(crate) fn len(&self) -> u64 {
        self.region.len() as u64
    }

    /// Log offset behind its last byte.
    pub(crate) fn end(&self) -> u64 {
        self.base + self.len()
    }

    /// Position inside the file up to which bytes may be written at once.
    pub(crate) fn ready(&self) -> u64 {
        self.ready.load(Ordering::Acquire)
    }

    /// Makes bytes ready up to `upto` (a position in the file): takes their space, writes zeros, and
    /// maps the pages if the writer stores into them. `from` is where the writer stands, which spares
    /// pages that hold records already.
    ///
    /// Zeros are written although the blocks read as such: a fault on a page that the cache does not
    /// have makes as many as the disk reads ahead, often megabytes, in one go during which nothing else
    /// has the processor.
    pub(crate) fn prepare(&self, from: u64, upto: u64, disk: &Disk) -> io::Result<()> {
        let one_at_a_time = self.preparing.lock();
        let prepared = self.prepare_locked(from, upto, disk);
        // An append that waits goes before the preparer's next step.
        MutexGuard::unlock_fair(one_at_a_time);
        prepared
    }

    /// Like [`Self::prepare`], for an append that has caught up with the preparer. If it writes by a call, zeros would
    /// gain it nothing, since they are not on the disk before its own bytes.
    pub(crate) fn prepare_for_append(&self, from: u64, upto: u64, disk: &Disk) -> io::Result<()> {
        if self.way == Way::Mapped {
            return self.prepare(from, upto, disk);
        }
        let _one_at_a_time = self.preparing.lock();
        let (start, upto) = self.unready(from, upto);
        if upto > start && !self.retired.load(Ordering::Relaxed) {
            self.take_space(start, upto, disk)?;
            self.ready.fetch_max(upto, Ordering::Release);
        }
        Ok(())
    }

    fn prepare_locked(&self, from: u64, upto: u64, disk: &Disk) -> io::Result<()> {
        let (start, upto) = self.unready(from, upto);
        if upto <= start || self.retired.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.take_space(start, upto, disk)?;
        // Records lie below the writer, and below what was ready when it stood there.
        let blank = self
            .ready()
            .max(from.next_multiple_of(PAGE as u64))
            .min(upto);
        self.region
            .write_zeros(blank as usize, (upto - blank) as usize)?;
        if self.way == Way::Mapped {
            self.region
                .populate(start as usize, (upto - start) as usize);
        }
        self.ready.fetch_max(upto, Ordering::Release);
        Ok(())
    }

    /// Takes disk space up to `upto` without touching the pages; `from` as in [`Self::prepare`]. An
    /// append whose own bytes have their space waits for none of it.
    pub(crate) fn allocate(&self, from: u64, upto: u64, disk: &Disk) -> io::Result<()> {
        let (start, upto) = self.unready(from, upto);
        self.take_space(start, upto, disk)
    }

    /// From here on nothing is made ready through this handle: the file is cut, and another one takes
    /// its place. Waits for steps that are under way.
    pub(crate) fn retire(&self) {
        let _no_zeros = self.preparing.lock();
        let _no_space = self.allocating.lock();
        self.retired.store(true, Ordering::Relaxed);
    }

    /// Forces zeros written ahead to the disk, up to `upto`, so that no flush of records has to.
    ///
    /// # Errors
    /// As for every failed sync: what is on the disk is not known.
    pub(crate) fn settle(&self, from: u64, upto: u64, disk: &Disk) -> io::Result<()> {
        if self.way == Way::Mapped || upto <= from {
            return Ok(());
        }
        disk.before(DiskAction::SettleLog)?;
        self.region.sync(from as usize, (upto - from) as usize)
    }

    /// Forces the records of `from..upto` (positions in the file) to the disk.
    ///
    /// Pages that the writer stored into leave the page tables first, all at once. Otherwise the kernel
    /// takes the right to write from them one by one, and for each interrupts every processor on which
    /// a thread of this process runs.
    ///
    /// # Errors
    /// As for every failed sync: what is on the disk is not known.
    pub(crate) fn sync(&self, from: u64, upto: u64) -> io::Result<()> {
        let (start, len) = (from as usize, (upto - from) as usize);
        if self.way == Way::Mapped {
            self.region.release(start, len);
        }
        self.region.sync(start, len)
    }

    /// Whole pages of `from..upto` that are not ready.
    fn unready(&self, from: u64, upto: u64) -> (u64, u64) {
        let start = self.ready().max(from / PAGE as u64 * PAGE as u64);
        (start, upto.next_multiple_of(PAGE as u64).min(self.len()))
    }

    fn take_space(&self, start: u64, upto: u64, disk: &Disk) -> io::Result<()> {
        if self.allocated.load(Ordering::Acquire) >= upto {
            return Ok(());
        }
        let _one_at_a_time = self.allocating.lock();
        let start = self.allocated.load(Ordering::Acquire).max(start);
        if upto <= start || self.retired.load(Ordering::Relaxed) {
            return Ok(());
        }
        disk.before(DiskAction::AllocateLog)?;
        self.region
            .allocate(start as usize, (upto - start) as usize)?;
        self.allocated.fetch_max(upto, Ordering::Release);
        Ok(())
    }
}
