//! The settings through which a Java master is stopped, and why each is needed.
//!
//! **Invariant:** only keys that the old master has are set, so each has an original to restore.

use std::collections::BTreeMap;

/// Keys and values of a Java broker.
pub(super) type Keys = BTreeMap<String, String>;

/// Added to the ids of the old brokers. A 4.x NameServer unregisters by id, so an old broker that stops would
/// otherwise remove one of this group.
pub(super) const ID_SHIFT: i64 = 1000;

pub(super) const ROLE: &str = "brokerRole";
pub(super) const ID: &str = "brokerId";
/// Setting it, even to its value, makes a broker register at once with a new version of its topics.
pub(super) const PERMISSION: &str = "brokerPermission";
pub(super) const REVIVE_SCAN: &str = "reviveScanTime";

/// Set while the old master still takes sends, so that nothing is dropped once its store refuses puts.
pub(super) const QUIET: &[(&str, &str)] = &[
    // From 5.3.2 on, a due timer is otherwise dropped after three refused puts.
    ("timerEnableRetryUntilSuccess", "true"),
    // A revival moves its offset even if its puts fail. A scan that is over at once finds nothing to revive.
    (REVIVE_SCAN, "-1"),
    // Asynchronous delivery of delay levels skips a message after twice this many attempts.
    ("scheduleAsyncDeliverMaxResendNum2Blocked", "1000000000"),
    // The end of a transaction is otherwise noted up to 3 s late, and would be committed here again.
    ("transactionOpMsgMaxSize", "1"),
    // A check that is due spins on its refused put.
    ("transactionTimeOut", "31536000000"),
    // A slave would deliver its timers to another group.
    ("enableRemoteEscape", "false"),
    // Without periodic registrations, id 0 stays in the routes until this group takes it. A route without id 0
    // moves the keys of ordered topics.
    ("forceRegister", "false"),
];

/// Makes the store refuse every put. A slave with id 0 could not restart.
pub(super) const FENCE: &[(&str, &str)] = &[(ROLE, "SLAVE"), (ID, "1000")];

/// Set after the promotion: a fenced master cannot record pops, and would hand out the same messages again.
pub(super) const RETIRE: &[(&str, &str)] = &[("timerWheelEnable", "false")];

/// The values in `config` of all keys that a cut-over sets, or why this broker cannot be cut over.
pub(super) fn originals(config: &Keys) -> Result<Keys, String> {
    let is = |key: &str, value: &str| config.get(key).is_some_and(|it| it == value);
    for key in ["enableDLegerCommitLog", "enableControllerMode"] {
        if is(key, "true") {
            return Err(format!(
                "has {key}=true; `rocketmq migrate check` names the route for it"
            ));
        }
    }
    let rocksdb = [
        "popConsumerKVServiceEnable",
        "timerRocksDBEnable",
        "transRocksDBEnable",
    ];
    if rocksdb.iter().any(|key| is(key, "true")) {
        return Err(
            "keeps pops, timers or transactions in RocksDB, which cannot be copied; `rocketmq migrate check` names the route for it"
                .to_owned(),
        );
    }
    let is_master = is(ROLE, "ASYNC_MASTER") || is(ROLE, "SYNC_MASTER");
    if !is_master || !is(ID, "0") || !config.contains_key(PERMISSION) || is(REVIVE_SCAN, "-1") {
        return Err(
            "is not a master, or has settings of an earlier cut-over; restart it with its original configuration"
                .to_owned(),
        );
    }
    let changed = [QUIET, FENCE, RETIRE].concat();
    let changed = changed.into_iter().map(|(key, _)| key).chain([PERMISSION]);
    let found = changed.filter_map(|key| Some((key.to_owned(), config.get(key)?.clone())));
    Ok(found.collect())
}

/// Those of `wanted` that the old master has, which `originals` shows.
pub(super) fn applicable(wanted: &[(&str, &str)], originals: &Keys) -> Keys {
    let known = wanted.iter().filter(|it| originals.contains_key(it.0));
    known
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

/// The originals of some keys.
pub(super) fn only(names: &[&str], originals: &Keys) -> Keys {
    let mut keys = originals.clone();
    keys.retain(|key, _| names.contains(&key.as_str()));
    keys
}

/// Whether all of `wanted` are in force. Java reports success for values that it did not take.
pub(super) fn hold(wanted: &Keys, config: &Keys) -> bool {
    let mut wanted = wanted.iter();
    wanted.all(|(key, value)| config.get(key) == Some(value))
}
