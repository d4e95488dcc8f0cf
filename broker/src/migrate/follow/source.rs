//! Whether a master can be followed, and from which offset. Pure.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use super::{Problem, SourceLog};
use crate::config::{Settings, parse_levels};

/// Bytes that are copied again and compared at each connection: more than Java's longest message by default, so
/// they include the last common record.
const OVERLAP_BYTES: u64 = 5 << 20;
/// Java's `syncFlushTimeout`, by which version 4.5 also waits for a slave.
const SLAVE_WAIT_MILLIS: u64 = 5000;
const SLAVE_WAIT_MARGIN: Duration = Duration::from_secs(1);

const START_AGAIN: &str = "Nothing was deleted here. To copy its present log, empty the volumes of all members \
                           of this group";

/// What following needs to know of a master's settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Source {
    /// Its replication port.
    pub(super) ha_address: String,
    /// How long a send may wait there for a slave; zero unless it is a `SYNC_MASTER`.
    pub(super) slave_wait: Duration,
}

/// Checks the `config` of the master at `address` against this broker's.
pub(super) fn check(
    address: &str,
    config: &BTreeMap<String, String>,
    own: &Settings,
) -> Result<Source, Problem> {
    let get = |key: &str| config.get(key).map(|value| value.trim());
    let refuse = |reason, text: &str| Err(Problem::new(reason, format!("{address} {text}")));
    if get("enableDLegerCommitLog") == Some("true") {
        return refuse(
            "DLedger",
            "has a DLedger log, which cannot be followed; use `rocketmq migrate convert`, or drain the group",
        );
    }
    if get("enableControllerMode") == Some("true") {
        return refuse(
            "ControllerMode",
            "runs in controller mode; remove migrateNamesrvAddr, empty this broker's volume, and let it join that \
             group through its controllers",
        );
    }
    // Early releases misspell the key.
    let file_bytes = get("mappedFileSizeCommitLog").or(get("mapedFileSizeCommitLog"));
    let own_bytes = own.mapped_file_size_commit_log.get().to_string();
    let differing = |key: &'static str, own: &str| {
        let theirs = get(key).filter(|theirs| *theirs != own)?;
        Some((key, theirs))
    };
    let levels = get("messageDelayLevel")
        .filter(|theirs| parse_levels(theirs) != parse_levels(&own.message_delay_level));
    let difference = differing("brokerName", &own.broker_name)
        .or(differing("brokerClusterName", &own.broker_cluster_name))
        .or(file_bytes
            .filter(|theirs| *theirs != own_bytes)
            .map(|theirs| ("mappedFileSizeCommitLog", theirs)))
        .or(levels.map(|theirs| ("messageDelayLevel", theirs)));
    if let Some((key, theirs)) = difference {
        let text = format!(
            "has another {key} than this broker; set {key}={theirs} on all members of this group, and start them \
             with empty volumes"
        );
        return refuse("SettingsDiffer", &text);
    }
    let Some(ha_address) = ha_address(address, get("haListenPort"), own) else {
        return refuse(
            "NoReplicationPort",
            "does not report its replication port; set migrateHaAddress",
        );
    };
    let millis = |key: &str| get(key).and_then(|value| value.parse::<u64>().ok());
    let longest = millis("syncFlushTimeout").max(millis("slaveTimeout"));
    let longest = Duration::from_millis(longest.unwrap_or(SLAVE_WAIT_MILLIS));
    let slave_wait = match get("brokerRole") {
        Some("SYNC_MASTER") => longest.saturating_add(SLAVE_WAIT_MARGIN),
        _ => Duration::ZERO,
    };
    Ok(Source {
        ha_address,
        slave_wait,
    })
}

/// The port listens on all interfaces, and `brokerIP2` is often one that only the old hosts reach.
fn ha_address(address: &str, port: Option<&str>, own: &Settings) -> Option<String> {
    if !own.migrate_ha_address.is_empty() {
        return Some(own.migrate_ha_address.clone());
    }
    let (host, main) = address.rsplit_once(':')?;
    let port = match port?.parse::<u16>().ok()? {
        0 => main.parse::<u16>().ok()?.checked_add(1)?,
        port => port,
    };
    Some(format!("{host}:{port}"))
}

/// Fails if the source's log has become shorter than the copy, which ended at `copied` before it was asked.
pub(super) fn check_end(copied: u64, source: SourceLog) -> Result<(), Problem> {
    if source.end >= copied {
        return Ok(());
    }
    let message = format!(
        "the old master's log ends at offset {}, but this group has copied it up to {copied}: it has lost its \
         last messages, or is another broker. {START_AGAIN}",
        source.end
    );
    Err(Problem::new("SourceLostTail", message))
}

/// The offset from which a new connection asks for the log, when the copy holds `own`.
pub(super) fn start(own: Range<u64>, source: SourceLog) -> Result<u64, Problem> {
    if own.end == 0 {
        return Ok(source.min);
    }
    check_end(own.end, source)?;
    if source.min > own.end {
        let message = format!(
            "the old master deleted its log from offset {} to {} before it was copied; raise its fileReservedTime, \
             or migrateMaxBytesPerSecond here. {START_AGAIN}",
            own.end, source.min
        );
        return Err(Problem::new("SourceExpired", message));
    }
    let overlap = own.end.saturating_sub(OVERLAP_BYTES);
    Ok(overlap.max(own.start).max(source.min))
}

/// How long to wait before `start` is reported. The master takes the report for a slave's acknowledgement, so every
/// send below it must have stopped waiting by then.
pub(super) fn pause(source: &Source, log: SourceLog, start: u64) -> Duration {
    if start > log.min {
        source.slave_wait
    } else {
        Duration::ZERO
    }
}

pub(super) fn other_log(offset: u64) -> Problem {
    let message = format!(
        "the old master's log differs from the copy near offset {offset}: it is another broker's, or it lost its \
         last messages and has stored others. {START_AGAIN}"
    );
    Problem::new("OtherLog", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(more: &[(&str, &str)]) -> Result<Source, Problem> {
        let plain = [("haListenPort", "10912"), ("brokerRole", "ASYNC_MASTER")];
        let pairs = plain.iter().chain(more);
        let config = pairs.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        check("old:10911", &config.collect(), &Settings::default())
    }

    fn log(min: u64, end: u64) -> SourceLog {
        SourceLog {
            min,
            end,
            ..SourceLog::default()
        }
    }

    #[test]
    fn a_source_that_cannot_be_followed_is_refused_with_a_remedy() {
        for (key, value, remedy) in [
            ("enableDLegerCommitLog", "true", "migrate convert"),
            ("enableControllerMode", "true", "its controllers"),
            ("mappedFileSizeCommitLog", "4096", "CommitLog=4096"),
            ("mapedFileSizeCommitLog", "4096", "CommitLog=4096"),
            ("messageDelayLevel", "1s 2s", "messageDelayLevel=1s 2s"),
            ("brokerClusterName", "old", "brokerClusterName=old"),
            ("haListenPort", "none", "migrateHaAddress"),
        ] {
            let problem = checked(&[(key, value)]).unwrap_err();
            assert!(problem.message.contains(remedy), "{problem}");
        }
        assert_eq!(checked(&[]).unwrap().ha_address, "old:10912");
    }

    #[test]
    fn no_offset_is_reported_for_which_a_send_may_still_wait() {
        let sync = checked(&[("brokerRole", "SYNC_MASTER"), ("slaveTimeout", "8000")]).unwrap();
        assert!(pause(&sync, log(100, 900), 500) > Duration::from_secs(8));
        assert_eq!(pause(&sync, log(100, 900), 100), Duration::ZERO);
        let other = checked(&[]).unwrap();
        assert_eq!(pause(&other, log(100, 900), 500), Duration::ZERO);
    }

    #[test]
    fn a_connection_begins_with_bytes_that_both_logs_hold() {
        let far = 3 * OVERLAP_BYTES;
        assert_eq!(start(0..0, log(700, 900)), Ok(700));
        assert_eq!(start(0..far, log(0, far)), Ok(2 * OVERLAP_BYTES));
        assert_eq!(start(0..800, log(700, 900)), Ok(700));
        let reason = |own, log| start(own, log).unwrap_err().reason;
        assert_eq!(reason(0..600, log(700, 900)), "SourceExpired");
        assert_eq!(reason(0..950, log(700, 900)), "SourceLostTail");
    }
}
