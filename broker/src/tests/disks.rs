//! Disks that fail or stall when a test says so.

use std::{
    io,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
};

use rmq_store::{DiskAction, FaultHook};
use tokio::sync::Notify;

/// A disk that fails to force the log while this is set.
#[derive(Default)]
pub(super) struct DeadDisk(pub(super) AtomicBool);

impl FaultHook for DeadDisk {
    fn before(&self, action: DiskAction) -> io::Result<()> {
        if self.0.load(Ordering::SeqCst) && action == DiskAction::SyncLog {
            return Err(io::Error::other("bad sector"));
        }
        Ok(())
    }
}

/// A disk on which one write to the log can be made to last.
#[derive(Default)]
pub(super) struct StalledDisk {
    until: Mutex<Option<mpsc::Receiver<()>>>,
    /// Told when that write has begun.
    pub(super) reached: Notify,
}

impl StalledDisk {
    /// The next write lasts until what this gives is dropped.
    pub(super) fn stall(&self) -> mpsc::SyncSender<()> {
        let (release, until) = mpsc::sync_channel(1);
        *self.until.lock().unwrap() = Some(until);
        release
    }
}

impl FaultHook for StalledDisk {
    fn before(&self, action: DiskAction) -> io::Result<()> {
        let is_write = action == DiskAction::WriteLog;
        let until = self.until.lock().unwrap().take_if(|_| is_write);
        if let Some(until) = until {
            self.reached.notify_one();
            let _ = until.recv();
        }
        Ok(())
    }
}
