//! The two clocks of a proxy.
//!
//! **Invariant:** how long a client or a stream has been silent is measured by the steady clock, so a wall
//! clock that is set ends no session.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rmq_net::Pauses;
use rmq_types::{Clock, Moment, Timestamp};

/// A wall clock, and beside it one that nobody sets.
pub trait Clocks: Clock {
    /// The time on the clock that only runs forward.
    fn steady(&self) -> Moment;

    /// How long a request that is read now may have waited in its socket because this process was paused.
    fn unread_for(&self) -> Duration;
}

/// A wall clock and the host's steady one.
pub(crate) struct Running {
    wall: Arc<dyn Clock>,
    since: Instant,
    pauses: Pauses,
}

impl Running {
    pub(crate) fn new(wall: Arc<dyn Clock>) -> Self {
        Self {
            wall,
            since: Instant::now(),
            pauses: Pauses::watch(),
        }
    }
}

impl Clock for Running {
    fn now(&self) -> Timestamp {
        self.wall.now()
    }
}

impl Clocks for Running {
    fn steady(&self) -> Moment {
        Moment::from_millis(self.since.elapsed().as_millis() as u64)
    }

    fn unread_for(&self) -> Duration {
        let now = Instant::now();
        now.duration_since(self.pauses.arrival(now))
    }
}
