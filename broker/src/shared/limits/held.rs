//! The memory of the requests that quotas hold.
//!
//! **Invariant:** together they take at most `quotaHeldBytesMax`. A quota that holds a quarter of that gets no more,
//! so that one flood does not turn the delays of the others into refusals.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use super::{Cause, Limits};
use crate::{config::Settings, shared::Failure};

/// The bytes of one held request, until it is dropped.
#[derive(Debug)]
pub(crate) struct HeldBytes {
    pub(crate) cause: Cause,
    bytes: usize,
    total: Arc<AtomicUsize>,
}

impl Drop for HeldBytes {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
        let own = &self.cause.meter.held_bytes;
        own.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Limits {
    /// Makes room for a request that waits for `cause`, or refuses it.
    pub(crate) fn hold(
        &self,
        settings: &Settings,
        cause: &Cause,
        bytes: usize,
    ) -> Result<HeldBytes, Failure> {
        self.try_hold(settings, cause, bytes).ok_or_else(|| {
            let remedy = "too many bytes of requests are waiting (quotaHeldBytesMax), so slow down or raise the quota";
            cause.meter.refuse(cause.limit, remedy)
        })
    }

    /// `None` if there is no room.
    pub(crate) fn try_hold(
        &self,
        settings: &Settings,
        cause: &Cause,
        bytes: usize,
    ) -> Option<HeldBytes> {
        let most = settings.quota_held_bytes_max.get() as usize;
        let total = self.held_bytes.fetch_add(bytes, Ordering::Relaxed);
        let own = cause.meter.held_bytes.fetch_add(bytes, Ordering::Relaxed);
        let held = HeldBytes {
            cause: cause.clone(),
            bytes,
            total: Arc::clone(&self.held_bytes),
        };
        (total + bytes <= most && own < most / 4).then_some(held)
    }

    /// Bytes of all requests that are held now.
    pub(crate) fn held_bytes(&self) -> usize {
        self.held_bytes.load(Ordering::Relaxed)
    }
}
