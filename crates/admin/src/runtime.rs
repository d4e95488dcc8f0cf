//! What a broker reports about itself (code 28), as typed values.
//!
//! **Invariant:** tools read run-time keys only here. Java brokers lack many
//! of them, so a key that is missing or malformed is absent and never an error.

use std::{collections::BTreeMap, str::FromStr};

use rmq_auth::{USERS_COPIED_TO, USERS_COPY_PROBLEM};
use rmq_protocol::body::{
    HIDDEN_MESSAGES_PREFIX, KvTable, LOSS_IN_SECONDS_PREFIX, LOST_MESSAGES_PREFIX,
};

/// A broker's report. The default is that of a working broker that reports nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BrokerRuntime {
    /// The RocketMQ version that it advertises, such as `V5_3_3`.
    pub version: Option<String>,
    /// The version of its binary. Java brokers do not report it.
    pub rmq_version: Option<String>,
    /// The commit of its binary, if the build named it.
    pub rmq_commit: Option<String>,
    /// When it started, in milliseconds since the Unix epoch.
    pub started_at: Option<i64>,
    /// Whether it is shutting down.
    pub stopping: bool,
    /// How far its host's clock is ahead of the others, or of its own time after a step.
    pub clock_skew_millis: i64,
    /// Whether nothing expires by that clock, because no other has confirmed it.
    pub clock_unconfirmed: bool,
    /// For how long its current flush or append has waited.
    pub volume_wait_millis: i64,
    /// Messages stored per second, over the last 10 s.
    pub in_tps: Option<f64>,
    /// Messages delivered per second, over the last 10 s.
    pub out_tps: Option<f64>,
    /// Messages stored since midnight.
    pub in_today: Option<i64>,
    /// Messages delivered since midnight.
    pub out_today: Option<i64>,

    /// The share of its volume in use, from 0 to 1.
    pub disk_ratio: Option<f64>,
    /// Percent of its volume's inodes in use.
    pub inodes_used_percent: i64,
    /// The offset at which its log starts.
    pub log_start: Option<i64>,
    /// The offset at which its log ends.
    pub log_end: Option<i64>,
    /// Whether its store refuses messages, because the volume is full or a write failed.
    pub store_closed: bool,
    /// Whether it refuses writes for a standby's sake.
    pub is_sealed: bool,
    /// Its `storedStateBytesMax`, if that leaves next to no room.
    pub reached_state_bound: Option<i64>,
    /// Why it cannot use its volume.
    pub storage_fault: Option<String>,
    /// Ranges of its log that are damaged now.
    pub damaged_ranges: i64,
    /// Damaged ranges that it has found since it started.
    pub damage_found: i64,
    /// Those of them that it has repaired.
    pub damage_repaired: i64,
    /// Log tails that it saved before a truncation.
    pub saved_tails: i64,
    /// A master's messages that are still needed and lie beyond their topic's read queues, by topic.
    pub hidden: BTreeMap<String, i64>,
    /// The messages in alarming losses, by consumer group. The empty name stands for any group.
    pub lost_messages: BTreeMap<String, i64>,
    /// The time until a master's volume deletes unread messages, by consumer group.
    pub loss_in_seconds: BTreeMap<String, i64>,

    /// Its id at the controllers, once it has one.
    pub controller_id: Option<i64>,
    /// Whether it hears from the leading controller.
    pub reaches_controllers: bool,
    /// Whether the controllers have made it a replica.
    pub is_replica: bool,
    /// Whether it only follows, and is never elected.
    pub is_learner: bool,
    /// Whether it lacks the right to write. A broker without controllers always has it.
    pub lacks_lease: bool,
    /// The ids in sync, if it is a master under controllers and accepts sends.
    pub serving_set: Option<Vec<i64>>,
    /// Whether clients may still take it for the master, so that it forwards their requests.
    pub serves_old_routes: bool,
    /// A master's replicas, by id.
    pub replicas: BTreeMap<i64, ReplicaLag>,
    /// Which consumers a master sends to replicas: `Automatic` or `Off`.
    pub read_routing: Option<String>,
    /// The consumer groups that it has sent there and why, separated by `; `.
    pub read_choices: String,

    /// The groups that have its changes of users; `None` if it does not copy users.
    pub users_copied_to: Option<Vec<String>>,
    /// Why it cannot copy the users of other groups, by group.
    pub user_copy_problems: BTreeMap<String, String>,
    /// Messages that wait for their delay, by level; `None` where the count is malformed.
    pub delayed: BTreeMap<usize, Option<i64>>,
}

/// What a master reports about a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaLag {
    /// How many bytes it is behind.
    pub lag_bytes: i64,
    /// How many milliseconds it is behind.
    pub lag_millis: i64,
    /// Whether consumers are sent to it.
    pub readable: bool,
}

/// About what one more topic with one consumer group takes.
const STATE_ROOM_MIN: i64 = 48 << 10;
/// The alert has the same limit.
const INODES_PERCENT_MAX: i64 = 90;

impl BrokerRuntime {
    /// That the volume of the broker at `addr` is running out of inodes.
    #[must_use]
    pub fn inode_warning(&self, addr: &str) -> Option<String> {
        let percent = self.inodes_used_percent;
        (percent >= INODES_PERCENT_MAX).then(|| {
            format!(
                "the volume of {addr} has used {percent}% of its inodes, without which no file can be \
                 created; expand it, or delete unused topics"
            )
        })
    }

    /// What it means that it has reached its bound on stored state, as words that follow its name.
    #[must_use]
    pub fn state_warning(&self) -> Option<String> {
        Some(format!(
            "has reached storedStateBytesMax={}, so it refuses new topics, consumer groups and offsets; delete \
             unused ones, or raise that limit or the brokers' memory",
            self.reached_state_bound?
        ))
    }
}

impl From<&KvTable> for BrokerRuntime {
    fn from(keys: &KvTable) -> Self {
        let text = |key: &str| keys.table.get(key).map(String::as_str);
        let owned = |key: &str| keys.table.get(key).cloned();
        let is = |key: &str, value: &str| text(key) == Some(value);
        let number = |key: &str| text(key)?.parse::<i64>().ok();
        let count = |key: &str| number(key).unwrap_or_default();
        let since = |now: &str, morning: &str| number(now)?.checked_sub(number(morning)?);
        // A rate is followed by its means over longer periods.
        let first = |key: &str| {
            let first: f64 = text(key)?.split_whitespace().next()?.parse().ok()?;
            first.is_finite().then_some(first)
        };
        let serves = is("replicationRole", "master") && is("replicationWritable", "true");
        Self {
            version: owned("brokerVersionDesc"),
            rmq_version: owned("rmqVersion"),
            rmq_commit: owned("rmqCommit"),
            started_at: number("bootTimestamp"),
            stopping: is("brokerActive", "false"),
            volume_wait_millis: count("volumeWaitMillis"),
            clock_skew_millis: count("clockSkewMillis"),
            clock_unconfirmed: is("clockUnconfirmed", "true"),
            in_tps: first("putTps"),
            out_tps: first("getTransferredTps"),
            in_today: since("msgPutTotalTodayNow", "msgPutTotalTodayMorning"),
            out_today: since("msgGetTotalTodayNow", "msgGetTotalTodayMorning"),
            disk_ratio: first("commitLogDiskRatio").filter(|ratio| *ratio >= 0.0),
            inodes_used_percent: count("inodesUsedPercent"),
            log_start: number("commitLogMinOffset"),
            log_end: number("commitLogMaxOffset"),
            store_closed: is("storeWritable", "false"),
            is_sealed: is("sealed", "true"),
            reached_state_bound: number("storedStateBytesMax")
                .filter(|max| max.saturating_sub(count("storedStateBytes")) < STATE_ROOM_MIN),
            storage_fault: owned("storageFault"),
            damaged_ranges: count("damagedRanges"),
            damage_found: count("damageFound"),
            damage_repaired: count("damageRepaired"),
            saved_tails: count("savedTails"),
            hidden: family(keys, HIDDEN_MESSAGES_PREFIX, |text| text.parse().ok()),
            lost_messages: family(keys, LOST_MESSAGES_PREFIX, |text| text.parse().ok()),
            loss_in_seconds: family(keys, LOSS_IN_SECONDS_PREFIX, |text| text.parse().ok()),
            controller_id: number("brokerControllerId").filter(|id| *id > 0),
            reaches_controllers: is("controllersReachable", "true"),
            is_replica: is("replicationRole", "replica"),
            is_learner: is("asyncLearner", "true"),
            lacks_lease: is("replicationWritable", "false"),
            serving_set: text("syncStateSet").filter(|_| serves).map(list),
            serves_old_routes: is("servesOldRoutes", "true"),
            replicas: family(keys, "replicaLag_", replica_lag),
            read_routing: owned("readRouting"),
            read_choices: owned("readRoutingChoices").unwrap_or_default(),
            users_copied_to: text(USERS_COPIED_TO).map(list),
            user_copy_problems: text(USERS_COPY_PROBLEM)
                .and_then(|json| serde_json::from_str(json).ok())
                .unwrap_or_default(),
            delayed: family(keys, "scheduleMessageOffset_", |text| {
                Some(still_to_come(text))
            }),
        }
    }
}

fn list<T: FromStr>(text: &str) -> Vec<T> {
    text.split(',').flat_map(str::parse).collect()
}

/// The values of the keys that start with `prefix`, by the rest of the key.
fn family<K: FromStr + Ord, V>(
    keys: &KvTable,
    prefix: &str,
    read: fn(&str) -> Option<V>,
) -> BTreeMap<K, V> {
    let rows = keys.table.iter();
    rows.filter_map(|(key, text)| Some((key.strip_prefix(prefix)?.parse().ok()?, read(text)?)))
        .collect()
}

/// Reads `bytes,milliseconds,readable`.
fn replica_lag(text: &str) -> Option<ReplicaLag> {
    let mut parts = text.split(',');
    Some(ReplicaLag {
        lag_bytes: parts.next()?.parse().ok()?,
        lag_millis: parts.next()?.parse().ok()?,
        readable: parts.next()?.parse().ok()?,
    })
}

/// Reads the offsets `delivered,last` of a delay level.
fn still_to_come(text: &str) -> Option<i64> {
    let (delivered, last) = text.split_once(',')?;
    let (delivered, last): (i64, i64) = (delivered.trim().parse().ok()?, last.trim().parse().ok()?);
    Some(last.saturating_sub(delivered).max(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runtime(pairs: &[(&str, &str)]) -> BrokerRuntime {
        let pair = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        BrokerRuntime::from(&KvTable {
            table: pairs.iter().map(pair).collect(),
        })
    }

    #[test]
    fn rates_are_the_first_of_three_and_totals_count_from_midnight() {
        let runtime = runtime(&[
            ("putTps", "12.5 3.0 1.0"),
            ("commitLogDiskRatio", "0.42"),
            ("msgPutTotalTodayNow", "100"),
            ("msgPutTotalTodayMorning", "30"),
        ]);
        assert_eq!(runtime.in_tps, Some(12.5));
        assert_eq!(runtime.disk_ratio, Some(0.42));
        assert_eq!(runtime.in_today, Some(70));
    }

    #[test]
    fn figures_that_are_missing_or_no_numbers_are_absent() {
        let runtime = runtime(&[
            ("putTps", ""),
            ("getTransferredTps", "NaN"),
            ("commitLogDiskRatio", "-1.0"),
            ("brokerControllerId", "-1"),
            (USERS_COPY_PROBLEM, "["),
            ("aKeyOfALaterRelease", "1"),
        ]);
        assert_eq!(runtime, BrokerRuntime::default());
    }

    #[test]
    fn the_version_of_the_binary_is_kept_apart_from_the_advertised_one() {
        let advertised = ("brokerVersionDesc", "V5_5_0");
        let ours = runtime(&[advertised, ("rmqVersion", "1.2.3"), ("rmqCommit", "abc")]);
        assert_eq!(ours.version.as_deref(), Some("V5_5_0"));
        assert_eq!(ours.rmq_version.as_deref(), Some("1.2.3"));
        assert_eq!(ours.rmq_commit.as_deref(), Some("abc"));
        assert_eq!(runtime(&[advertised]).rmq_version, None);
    }

    #[test]
    fn a_master_tells_how_far_its_replicas_are() {
        let said = runtime(&[
            ("replicaLag_2", "0,3,true"),
            ("replicaLag_3", "70000,9000,false"),
            ("replicas", "2 in sync"),
        ]);
        let of = |id: i64| {
            let lag = said.replicas[&id];
            (lag.lag_bytes, lag.lag_millis, lag.readable)
        };
        assert_eq!([of(2), of(3)], [(0, 3, true), (70_000, 9_000, false)]);
        let odd = [("replicaLag_x", "0,3,true"), ("replicaLag_4", "0,3")];
        assert!(runtime(&odd).replicas.is_empty());
    }

    #[test]
    fn only_a_master_with_a_lease_has_a_serving_set() {
        let of = |role: &str, writable: &str| {
            let keys = [
                ("replicationRole", role),
                ("replicationWritable", writable),
                ("syncStateSet", "1,3"),
            ];
            runtime(&keys).serving_set
        };
        assert_eq!(of("master", "true"), Some(vec![1, 3]));
        assert_eq!(of("master", "false"), None);
        assert_eq!(of("replica", "false"), None);
    }

    #[test]
    fn messages_that_wait_for_their_time_are_counted() {
        assert_eq!(still_to_come("3,10"), Some(7));
        assert_eq!(still_to_come("10, 3"), Some(0));
        assert_eq!(still_to_come("x"), None);
    }
}
