//! How the volume under a controller's file is doing, as its reads and writes show.
//!
//! **Invariant:** asking never touches the volume, nor a lock that is held across it.

use std::{
    collections::BTreeMap,
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

/// An operation is overdue after three times the recent pace of writes, but within these bounds.
const STALL_MIN: Duration = Duration::from_millis(1500);
pub(crate) const STALL_MAX: Duration = Duration::from_secs(10);

/// What an operation does. Most reads come from a cache, and say nothing about the pace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Write,
}

#[derive(Debug, Default)]
struct Activity {
    /// When each operation in progress began, the oldest first.
    running: BTreeMap<u64, Instant>,
    begun: u64,
    /// The time of the slowest recent write.
    pace: Duration,
    written_at: Option<Instant>,
}

/// The operations on one volume.
#[derive(Debug, Default)]
pub(crate) struct Volume(Mutex<Activity>);

impl Volume {
    /// Runs an operation, and times it.
    pub(crate) fn time<T>(&self, access: Access, operation: impl FnOnce() -> T) -> T {
        let number = self.begin(Instant::now());
        let result = operation();
        self.end(Instant::now(), number, access);
        result
    }

    fn begin(&self, now: Instant) -> u64 {
        let mut activity = self.0.lock();
        activity.begun += 1;
        let number = activity.begun;
        activity.running.insert(number, now);
        number
    }

    fn end(&self, now: Instant, number: u64, access: Access) {
        let mut activity = self.0.lock();
        let began = activity.running.remove(&number);
        if let Some(began) = began.filter(|_| access == Access::Write) {
            let took = now.duration_since(began).min(STALL_MAX / 3);
            activity.pace = took.max(activity.pace * 3 / 4);
            activity.written_at = Some(now);
        }
    }

    pub(crate) fn pace(&self) -> Duration {
        self.0.lock().pace
    }

    /// Whether nothing is in progress, and nothing was written within `time`.
    pub(crate) fn is_quiet_for(&self, now: Instant, time: Duration) -> bool {
        let activity = self.0.lock();
        let is_old = |at| now.duration_since(at) >= time;
        activity.running.is_empty() && activity.written_at.is_none_or(is_old)
    }

    /// How long the oldest operation in progress has taken.
    pub(crate) fn waited(&self, now: Instant) -> Duration {
        let oldest = self.0.lock().running.values().next().copied();
        oldest.map_or(Duration::ZERO, |began| now.duration_since(began))
    }

    /// Whether an operation is overdue. A volume that is always slow is not stalled, so its controller works.
    pub(crate) fn is_stalled(&self, now: Instant) -> bool {
        self.waited(now) > STALL_MIN.max(self.pace() * 3)
    }
}

/// Runs inside every write, before its flush. Tests slow a volume down with it; the default does nothing.
#[derive(Clone, Default)]
pub struct WriteHook(Option<Arc<dyn Fn() + Send + Sync>>);

impl WriteHook {
    /// A hook that may block for as long as it likes.
    pub fn new(hook: impl Fn() + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(hook)))
    }

    pub(crate) fn run(&self) {
        if let Some(hook) = &self.0 {
            hook();
        }
    }
}

impl fmt::Debug for WriteHook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WriteHook").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_is_overdue_by_the_pace_of_recent_writes() {
        let volume = Volume::default();
        let zero = Instant::now();
        let at = |millis| zero + Duration::from_millis(millis);
        let assert_overdue_after = |millis| {
            let read = volume.begin(at(0));
            assert!(!volume.is_stalled(at(millis)));
            assert!(volume.is_stalled(at(millis + 1)));
            volume.end(at(60_000), read, Access::Read);
        };
        let write = |millis| volume.end(at(millis), volume.begin(at(0)), Access::Write);
        assert_overdue_after(1500);
        write(1000);
        assert_overdue_after(3000);
        write(1);
        assert_overdue_after(2250);
        write(60_000);
        assert_overdue_after(9999);
        for _ in 0..7 {
            write(1);
        }
        assert_overdue_after(1500);
    }

    #[test]
    fn a_volume_is_quiet_some_time_after_its_last_write() {
        let volume = Volume::default();
        let zero = Instant::now();
        let second = Duration::from_secs(1);
        let write = volume.begin(zero);
        assert!(!volume.is_quiet_for(zero + second, Duration::ZERO));
        volume.end(zero + second, write, Access::Write);
        assert!(!volume.is_quiet_for(zero + second, second));
        assert!(volume.is_quiet_for(zero + second * 2, second));
    }
}
