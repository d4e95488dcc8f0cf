//! The two clocks of a gateway.
//!
//! **Invariant:** how long a client or a stream has been silent is measured by the steady clock, so a wall
//! clock that is set ends no session.

use std::sync::Arc;
use std::time::Instant;

use rmq_types::{Clock, Moment, Timestamp};

/// A wall clock, and beside it one that nobody sets.
pub trait Clocks: Clock {
    /// The time on the clock that only runs forward.
    fn steady(&self) -> Moment;
}

/// A wall clock and the computer's steady one.
pub(crate) struct Running {
    wall: Arc<dyn Clock>,
    since: Instant,
}

impl Running {
    pub(crate) fn new(wall: Arc<dyn Clock>) -> Self {
        let since = Instant::now();
        Self { wall, since }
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
}
