//! How much each consumer group has read cold, against Java's thresholds. Pure: time is an argument.
//!
//! **Invariant:** as in Java, a threshold holds for a window of five seconds, and a read that begins below it is
//! served whole.

use std::{collections::BTreeMap, time::Duration};

use serde::Serialize;

const WINDOW_MILLIS: i64 = 5000;
/// A group that has not read for so long is forgotten.
const IDLE_MILLIS: i64 = 60_000;

/// One group, with the field names that `mqadmin` reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Account {
    #[serde(rename = "coldAcc")]
    bytes: u64,
    #[serde(rename = "createTimeMills")]
    first_at: i64,
    #[serde(rename = "lastColdReadTimeMills")]
    last_at: i64,
}

/// Bytes in the current window.
#[derive(Clone, Debug, Default)]
pub(crate) struct Accounts {
    window_start: i64,
    pub(crate) groups: BTreeMap<String, Account>,
    pub(crate) bytes: u64,
}

impl Accounts {
    /// Begins a new window if the last one is over, or if the clock was set back.
    pub(super) fn advance(&mut self, now: i64) {
        if (self.window_start..self.window_start + WINDOW_MILLIS).contains(&now) {
            return;
        }
        (self.window_start, self.bytes) = (now, 0);
        self.groups.retain(|_, account| {
            account.bytes = 0;
            now - account.last_at < IDLE_MILLIS
        });
    }

    pub(super) fn note(&mut self, group: &str, bytes: u64, now: i64) {
        self.advance(now);
        self.bytes += bytes;
        if let Some(account) = self.groups.get_mut(group) {
            (account.bytes, account.last_at) = (account.bytes + bytes, now);
        } else {
            let account = Account {
                bytes,
                first_at: now,
                last_at: now,
            };
            self.groups.insert(group.to_owned(), account);
        }
    }

    /// For how long a group may not read, given its own threshold and that of all groups.
    pub(super) fn wait(
        &mut self,
        group: &str,
        (own, all): (u64, u64),
        now: i64,
    ) -> Option<Duration> {
        self.advance(now);
        let bytes = self.groups.get(group).map_or(0, |account| account.bytes);
        // Each group gets one read in a window, so that none is shut out by the others.
        let is_over = bytes > 0 && (bytes >= own || self.bytes >= all);
        is_over.then(|| Duration::from_millis((self.window_start + WINDOW_MILLIS).abs_diff(now)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: i64 = 1_000_000;

    #[test]
    fn a_group_at_its_threshold_waits_for_the_next_window_and_others_do_not() {
        let (mut accounts, thresholds) = (Accounts::default(), (100, 1000));
        accounts.note("a", 99, START);
        accounts.note("b", 1, START);
        assert_eq!(accounts.wait("a", thresholds, START), None);
        accounts.note("a", 1, START + 1000);
        let wait = accounts.wait("a", thresholds, START + 2000);
        assert_eq!(wait, Some(Duration::from_secs(3)));
        assert_eq!(accounts.wait("b", thresholds, START + 2000), None);
        assert_eq!(accounts.wait("a", thresholds, START + 5000), None);
    }

    #[test]
    fn the_threshold_of_all_stops_every_group_after_its_first_read() {
        let (mut accounts, thresholds) = (Accounts::default(), (1000, 100));
        accounts.note("a", 100, START);
        assert_eq!(accounts.wait("b", thresholds, START), None);
        accounts.note("b", 1, START);
        assert!(accounts.wait("b", thresholds, START).is_some());
    }

    #[test]
    fn idle_groups_are_forgotten_and_a_clock_that_goes_back_holds_nobody() {
        let mut accounts = Accounts::default();
        accounts.note("a", 100, START);
        assert_eq!(accounts.wait("a", (1, 1), START - 1), None);
        accounts.advance(START + IDLE_MILLIS);
        assert!(accounts.groups.is_empty());
    }
}
