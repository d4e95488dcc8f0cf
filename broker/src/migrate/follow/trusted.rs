//! How much of the old master's progress is taken over. Pure.
//!
//! **Invariant:** a fenced master stores nothing, so no delivery, revival or check that it claims from then on counts.

use std::collections::BTreeMap;

use rmq_protocol::{
    body::{ConsumerOffsets, DelayOffsets},
    remoting::request_code as code,
    timer::{JAVA_SLOT_MILLIS, TimerCheckpoint},
};
use rmq_types::system;
use serde::{Deserialize, Serialize};

/// Progress that replaces what the old master reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Trusted {
    /// By level.
    pub(crate) delays: BTreeMap<i32, i64>,
    /// Of revivals and transaction checks, by `topic@group` and queue.
    pub(crate) offsets: BTreeMap<String, BTreeMap<i32, i64>>,
}

impl Trusted {
    /// Whether the broker itself moves the offsets of this `topic@group`.
    pub(crate) fn covers(key: &str) -> bool {
        key.split_once('@')
            .is_some_and(|(_, group)| group.starts_with(system::SYSTEM_GROUP_PREFIX))
    }
}

/// The table to take in place of the response to `request`, if any. The log's last record is from `last_stored_at`.
pub(super) fn corrected(
    request: i32,
    body: &[u8],
    trusted: Option<&Trusted>,
    last_stored_at: i64,
) -> Option<Vec<u8>> {
    match (request, trusted) {
        // Also before a fence, because the timer index cannot take progress back. Java delivers a slot once it is
        // over, so none that ends after the last record has had a delivery.
        (code::GET_TIMER_CHECK_POINT, _) => {
            let mut checkpoint = TimerCheckpoint::decode(body)?;
            let open_slot =
                last_stored_at.saturating_sub(last_stored_at.rem_euclid(JAVA_SLOT_MILLIS));
            checkpoint.read_time = checkpoint.read_time.min(open_slot);
            Some(checkpoint.encode())
        }
        (code::GET_ALL_DELAY_OFFSET, Some(trusted)) => {
            let mut table = DelayOffsets::from_json(body).ok()?;
            table.offset_table.clone_from(&trusted.delays);
            Some(table.to_json())
        }
        (code::GET_ALL_CONSUMER_OFFSET, Some(trusted)) => {
            let mut table = ConsumerOffsets::from_json(body).ok()?;
            table.offset_table.retain(|key, _| !Trusted::covers(key));
            table.offset_table.extend(trusted.offsets.clone());
            Some(table.to_json())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_timer_counts_as_delivered_that_fell_due_after_the_last_record() {
        for (read_time, taken) in [(9000, 5000), (3000, 3000)] {
            let claimed = TimerCheckpoint {
                read_time,
                ..TimerCheckpoint::default()
            };
            let body =
                corrected(code::GET_TIMER_CHECK_POINT, &claimed.encode(), None, 5400).unwrap();
            assert_eq!(TimerCheckpoint::decode(&body).unwrap().read_time, taken);
        }
    }

    #[test]
    fn consumers_move_on_behind_the_fence_but_revivals_and_checks_do_not() {
        let claimed = br#"{"offsetTable":{"t@g":{0:9},"h@CID_RMQ_SYS_TRANS":{0:9},"r@CID_RMQ_SYS_REVIVE_GROUP":{0:9}}}"#;
        let mut trusted = Trusted::default();
        trusted
            .offsets
            .insert("h@CID_RMQ_SYS_TRANS".into(), [(0, 2)].into());
        let body = corrected(code::GET_ALL_CONSUMER_OFFSET, claimed, Some(&trusted), 0).unwrap();
        let mut wanted = trusted.offsets;
        wanted.insert("t@g".into(), [(0, 9)].into());
        assert_eq!(
            ConsumerOffsets::from_json(&body).unwrap().offset_table,
            wanted
        );
    }
}
