//! How long the group has been out of reach, and how long a client waits for a held request.
//!
//! **Invariant:** pure. Requests wait only at the beginning of an outage. If each one waited its full time, a
//! group without a master would use up the time in which producers retry on other groups.

use std::time::{Duration, Instant};

use rmq_net::CLIENT_TIMEOUT;
use rmq_protocol::remoting::request_code as code;
use rmq_requests::{Class, class, outlives_connection};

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

/// Whether the client has gone on without a request that has been held for `age`. `hold` is `forwardHoldMillis`,
/// which is raised for clients with longer timeouts.
pub(super) fn is_abandoned(
    (request, is_oneway): (i32, bool),
    is_connected: bool,
    age: Duration,
    hold: Duration,
) -> bool {
    let send_limit = hold.max(CLIENT_TIMEOUT);
    // Clients give an unlock a third of the time of a send.
    let limit = match request {
        code::UNLOCK_BATCH_MQ => send_limit / 3,
        _ => send_limit,
    };
    let is_write = matches!(class(request), Class::Message | Class::Progress);
    let is_awaited = is_connected || outlives_connection(request, is_oneway);
    !is_awaited || (is_write && age >= limit)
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

    #[test]
    fn a_write_is_abandoned_after_its_clients_timeout_and_a_poll_only_with_its_connection() {
        let abandoned = |request, is_connected, millis, hold| {
            let [age, hold] = [millis, hold].map(Duration::from_millis);
            is_abandoned((request, false), is_connected, age, hold)
        };
        for (request, limit) in [
            (code::SEND_MESSAGE_V2, 3000),
            (code::UPDATE_CONSUMER_OFFSET, 3000),
            (code::UNLOCK_BATCH_MQ, 1000),
        ] {
            assert!(!abandoned(request, true, limit - 1, 50), "{request}");
            assert!(abandoned(request, true, limit, 2000), "{request}");
            assert!(!abandoned(request, true, limit, 9000), "{request}");
        }
        assert!(abandoned(code::SEND_MESSAGE_V2, false, 0, 9000));
        assert!(abandoned(code::UNLOCK_BATCH_MQ, false, 0, 9000));
        assert!(!abandoned(code::POP_MESSAGE, true, 60_000, 2000));
        assert!(abandoned(code::POP_MESSAGE, false, 0, 2000));
    }

    #[test]
    fn a_commit_outlives_its_connection_without_the_one_way_flag_but_not_its_timeout() {
        for request in [code::UPDATE_CONSUMER_OFFSET, code::END_TRANSACTION] {
            let abandoned = |age| is_abandoned((request, false), false, age, Duration::ZERO);
            assert!(!abandoned(Duration::ZERO), "{request}");
            assert!(abandoned(CLIENT_TIMEOUT), "{request}");
        }
    }
}
