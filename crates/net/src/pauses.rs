//! Noticing that this process was paused, because requests then wait unread in its sockets.
//!
//! **Invariant:** [`Pauses::arrival`] errs towards the past. Whoever passes requests on asks it, so that a request
//! whose client gave up during a pause is not executed behind that client's later ones.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::task::JoinSet;

/// Java's default send timeout. A producer has repeated an older request elsewhere, or has given it up.
pub const CLIENT_TIMEOUT: Duration = Duration::from_secs(3);
const CHECK_EVERY: Duration = Duration::from_millis(250);
/// A longer time between two checks is a pause.
const PAUSE_MIN: Duration = Duration::from_millis(750);
/// How long it may take after a pause to read what has queued up.
const BACKLOG_TIME: Duration = Duration::from_secs(1);

/// The latest pause of this process.
#[derive(Debug)]
pub struct Pauses {
    seen: Arc<Mutex<Seen>>,
    _watching: JoinSet<()>,
}

#[derive(Debug)]
struct Seen {
    running_at: Instant,
    /// The start and the end of the latest pause.
    pause: Option<(Instant, Instant)>,
}

impl Seen {
    fn arrival(&mut self, read_at: Instant) -> Instant {
        if read_at > self.running_at + PAUSE_MIN {
            self.pause = Some((self.running_at, read_at));
        }
        self.running_at = self.running_at.max(read_at);
        match self.pause {
            Some((start, end)) if read_at < end + BACKLOG_TIME => start.min(read_at),
            _ => read_at,
        }
    }
}

impl Pauses {
    /// Watches on the current runtime for as long as the result is kept.
    #[must_use]
    pub fn watch() -> Self {
        let seen = Arc::new(Mutex::new(Seen {
            running_at: Instant::now(),
            pause: None,
        }));
        let (watched, mut watching) = (Arc::clone(&seen), JoinSet::new());
        watching.spawn(async move {
            loop {
                watched.lock().arrival(Instant::now());
                crate::next_tick(CHECK_EVERY).await;
            }
        });
        Self {
            seen,
            _watching: watching,
        }
    }

    /// The earliest time at which a request that was read at `read_at` may have arrived.
    pub fn arrival(&self, read_at: Instant) -> Instant {
        self.seen.lock().arrival(read_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_read_just_after_a_pause_count_from_its_start() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let mut seen = Seen {
            running_at: start,
            pause: None,
        };
        for (read, arrived) in [
            (250, 250),
            (900, 900),
            (9000, 900),
            (9500, 900),
            (10_000, 10_000),
        ] {
            assert_eq!(seen.arrival(at(read)), at(arrived), "{read}");
        }
    }
}
