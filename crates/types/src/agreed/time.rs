//! The value from which every age is computed.
//!
//! **Invariant:** where the time is uncertain, things look younger than they are, never older.

use serde::{Deserialize, Serialize};

/// Stamps that may have been written by a clock that was behind. They count as written at `until`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Backdated {
    pub(super) from: i64,
    pub(super) until: i64,
}

/// A moment, with what is certain about it. All numbers are milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgreedTime {
    pub(super) stamp: i64,
    /// It is at least this late.
    pub(super) certain: i64,
    pub(super) backdated: Option<Backdated>,
    pub(super) trusts_file_times: bool,
}

impl AgreedTime {
    /// A time that nobody has checked, for previews and tests. A server asks its [`AgreedClock`](super::AgreedClock).
    #[must_use]
    pub const fn assumed(millis: i64) -> Self {
        Self {
            stamp: millis,
            certain: millis,
            backdated: None,
            trusts_file_times: true,
        }
    }

    /// The time to write on new things. It may be too late to judge old ones by.
    #[must_use]
    pub const fn stamp(self) -> i64 {
        self.stamp
    }

    /// Whatever has a stamp before the result is older than `age`.
    #[must_use]
    pub fn cutoff(self, age: i64) -> i64 {
        let cutoff = self.certain.saturating_sub(age);
        self.backdated_at(cutoff).map_or(cutoff, |it| it.from)
    }

    /// The least age of what has this stamp. It is negative for a stamp after the time that is certain.
    #[must_use]
    pub fn age_of(self, stamp: i64) -> i64 {
        let written = self.backdated_at(stamp).map_or(stamp, |it| it.until);
        self.certain.saturating_sub(written)
    }

    /// False once the host's clock, by which the kernel stamps files, has been far from the server's time.
    #[must_use]
    pub const fn trusts_file_times(self) -> bool {
        self.trusts_file_times
    }

    fn backdated_at(self, time: i64) -> Option<Backdated> {
        self.backdated
            .filter(|it| (it.from..it.until).contains(&time))
    }

    /// Whether a stamp is from a clock that was ahead, and so says nothing about an age.
    #[must_use]
    pub const fn is_future(self, stamp: i64) -> bool {
        stamp > self.stamp.saturating_add(super::TOLERANCE_MILLIS)
    }
}
