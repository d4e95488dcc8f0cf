//! How long the group has been out of reach.
//!
//! **Invariant:** pure. Requests wait only at the beginning of an outage. If each one waited its full time, a
//! group without a master would use up the time in which producers retry on other groups.

use std::time::{Duration, Instant};

/// Failures this far apart belong to different outages. Without traffic nobody sees an outage end.
const APART: Duration = Duration::from_secs(1);

/// The current outage: its first and its latest failed delivery.
#[derive(Debug, Default)]
pub(super) struct Patience(Option<(Instant, Instant)>);

impl Patience {
    /// A request could not be delivered. Returns how long the outage has lasted.
    pub(super) fn failed(&mut self, now: Instant) -> Duration {
        let current = self.0.filter(|(_, last)| now.duration_since(*last) < APART);
        let began = current.map_or(now, |(began, _)| began);
        self.0 = Some((began, now));
        now.duration_since(began)
    }

    /// A master served a request.
    pub(super) fn delivered(&mut self) {
        self.0 = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lasted(patience: &mut Patience, start: Instant, millis: u64) -> u128 {
        let now = start + Duration::from_millis(millis);
        patience.failed(now).as_millis()
    }

    #[test]
    fn an_outage_lasts_while_failures_follow_each_other() {
        let (mut patience, start) = (Patience::default(), Instant::now());
        for millis in (0..5000).step_by(500) {
            assert_eq!(lasted(&mut patience, start, millis), u128::from(millis));
        }
    }

    #[test]
    fn a_delivery_or_a_quiet_second_ends_an_outage() {
        let (mut patience, start) = (Patience::default(), Instant::now());
        assert_eq!(lasted(&mut patience, start, 0), 0);
        patience.delivered();
        assert_eq!(lasted(&mut patience, start, 900), 0);
        assert_eq!(lasted(&mut patience, start, 1800), 900);
        assert_eq!(lasted(&mut patience, start, 2800), 0);
    }
}
