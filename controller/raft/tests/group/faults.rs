//! What the rig can do to one controller's volume and port.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::{Condvar, Mutex};
use rmq_raft::{RAFT_STANDING, WriteHook};

/// The faults of one controller. They outlast its restarts.
#[derive(Default)]
pub(crate) struct Faults {
    /// The time that each write takes; `Duration::MAX` hangs.
    flush: Mutex<Duration>,
    changed: Condvar,
    /// It calls its peers, and their requests get lost.
    pub(crate) unreachable: AtomicBool,
    /// It says how far it is, and every other request to it gets lost.
    pub(crate) only_reports: AtomicBool,
    /// The requests that reached it, by code.
    requests: Mutex<BTreeMap<i32, usize>>,
    /// If set, collects the file as a crash before each write would leave it.
    pub(crate) crash_images: Mutex<Option<Vec<Vec<u8>>>>,
}

impl Faults {
    pub(crate) fn flush_in(&self, time: Duration) {
        *self.flush.lock() = time;
        self.changed.notify_all();
    }

    pub(crate) fn hook(self: &Arc<Self>, file: PathBuf) -> WriteHook {
        let faults = Arc::clone(self);
        WriteHook::new(move || faults.write(&file))
    }

    fn write(&self, file: &Path) {
        if let Some(images) = self.crash_images.lock().as_mut() {
            images.push(std::fs::read(file).unwrap());
        }
        let mut flush = self.flush.lock();
        let time = *flush;
        self.changed.wait_for(&mut flush, time);
    }

    /// Counts a request, and returns whether it arrives.
    pub(crate) fn receives(&self, code: i32) -> bool {
        *self.requests.lock().entry(code).or_default() += 1;
        let is_ignored = self.only_reports.load(Ordering::Relaxed) && code != RAFT_STANDING;
        !is_ignored && !self.unreachable.load(Ordering::Relaxed)
    }

    pub(crate) fn requests(&self, code: i32) -> usize {
        self.requests.lock().get(&code).copied().unwrap_or(0)
    }
}
