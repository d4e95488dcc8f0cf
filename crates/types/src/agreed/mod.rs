//! A server's own time, which follows a step of the host's clock only once another clock agrees.
//!
//! Until then it goes on by the monotonic clock, so stamps and due times stay right. `agreement` decides, and
//! [`AgreedClock`] gives it the readings of a [`Clock`].
//!
//! **Invariant:** whatever deletes or skips by age takes an [`AgreedTime`], and asks it for the cutoff.

mod agreement;
#[cfg(test)]
mod tests;
mod time;

use std::{
    fmt,
    sync::{
        Arc, PoisonError, RwLock,
        atomic::{AtomicI64, Ordering},
    },
};

pub use agreement::{
    Agreement, ClockRecord, ClockReport, Reading, TOLERANCE_MILLIS, WAIT_MILLIS, Witness,
};
pub use time::AgreedTime;

use crate::{Clock, Moment, Timestamp};

/// See the module. Its owner calls [`Self::review`] regularly; without that it never follows a step.
pub struct AgreedClock {
    host: Arc<dyn Clock>,
    agreement: RwLock<Agreement>,
    /// That of `agreement`, so that a send takes no lock.
    offset: AtomicI64,
}

impl AgreedClock {
    /// See [`Agreement::start`].
    pub fn start(host: Arc<dyn Clock>, record: Option<ClockRecord>, witnesses: &[Witness]) -> Self {
        let agreement = Agreement::start(read_closely(host.as_ref()), record, witnesses);
        Self {
            host,
            offset: AtomicI64::new(agreement.offset()),
            agreement: RwLock::new(agreement),
        }
    }

    /// For a process that remembers no time: it takes the host's clock to be right at this moment.
    pub fn trusting(host: Arc<dyn Clock>) -> Self {
        let record = ClockRecord::at(host.now());
        Self::start(host, Some(record), &[])
    }

    /// The time for stamps and due times.
    pub fn now(&self) -> Timestamp {
        let offset = self.offset.load(Ordering::Relaxed);
        Timestamp::from_millis(Reading::of(self.host.as_ref()).at_offset(offset))
    }

    /// The time for periods and deadlines, which not even an agreed step changes.
    pub fn monotonic(&self) -> Moment {
        self.host.monotonic()
    }

    /// The time by which things expire.
    pub fn agreed(&self) -> AgreedTime {
        self.agreement().time(Reading::of(self.host.as_ref()))
    }

    /// See [`Agreement::report`].
    pub fn report(&self) -> Option<ClockReport> {
        self.review(&[]);
        self.agreement().report(self.monotonic())
    }

    /// See [`Agreement::review`].
    pub fn review(&self, witnesses: &[Witness]) {
        self.change(|agreement, reading| agreement.review(reading, witnesses));
    }

    /// See [`Agreement::recall`].
    pub fn recall(&self, stamp: Timestamp) {
        self.change(|agreement, reading| agreement.recall(reading, stamp));
    }

    /// The state after the last review.
    pub fn agreement(&self) -> Agreement {
        *(self.agreement.read()).unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, change: impl FnOnce(&mut Agreement, Reading)) {
        let mut agreement = (self.agreement.write()).unwrap_or_else(PoisonError::into_inner);
        change(&mut agreement, read_closely(self.host.as_ref()));
        self.offset.store(agreement.offset(), Ordering::Relaxed);
    }
}

impl Clock for AgreedClock {
    fn now(&self) -> Timestamp {
        Self::now(self)
    }

    fn monotonic(&self) -> Moment {
        self.host.monotonic()
    }
}

impl fmt::Debug for AgreedClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.agreement().fmt(f)
    }
}

/// A thread that is paused between the two clocks would take its pause for a step.
fn read_closely(host: &dyn Clock) -> Reading {
    const ATTEMPTS: usize = 8;
    const PAUSE_MILLIS_MAX: u64 = 10;
    let attempt = |_| {
        let before = host.monotonic();
        let reading = Reading::of(host);
        (reading.monotonic.since(before) <= PAUSE_MILLIS_MAX).then_some(reading)
    };
    let close = (0..ATTEMPTS).find_map(attempt);
    close.unwrap_or_else(|| Reading::of(host))
}
