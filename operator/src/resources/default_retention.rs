//! Whether an edit shortens the retention of the topics that have none of their own.

use super::retention::{is_confirmed, parse, warning};
use crate::build::config::Keys;
use crate::spec::archive_keys::RETENTION;
use rmq_operator_api::{LongDurationText, RocketMQCluster};
use rmq_protocol::retention::Retention;

const HOUR_MILLIS: i64 = 3_600_000;

/// The default of `fileReservedTime`.
const LOG_HOURS: i64 = 72;

/// For `up`: why the default of its last run stays in place of the manifest's, if it does.
pub fn why_default_stays(cluster: &RocketMQCluster, last: &LongDurationText) -> Option<String> {
    let (brokers, archive) = (&cluster.spec.brokers, cluster.spec.archive.as_ref()?);
    let next = archive.retention.as_ref().map(parse).transpose().ok()?;
    let kept = parse(last).ok()?;
    let told = Keys::from([(RETENTION.to_owned(), kept.millis().to_string())]);
    let is_shorter =
        (0..brokers.groups).any(|index| shortens(&told, next, &brokers.config_of(index)));
    (is_shorter && !is_confirmed(&cluster.metadata, next)).then(|| {
        format!(
            "spec.archive.retention stays {kept}: {}",
            warning(next, None)
        )
    })
}

fn number(keys: &Keys, key: &str) -> Option<i64> {
    keys.get(key)?.trim().parse().ok()
}

pub(crate) fn log_hours(keys: &Keys) -> i64 {
    number(keys, "fileReservedTime").unwrap_or(LOG_HOURS)
}

fn log(keys: &Keys) -> i64 {
    log_hours(keys).saturating_mul(HOUR_MILLIS)
}

/// A lower `fileReservedTime` that is not confirmed, with its warning. A default retention makes it harmless.
pub fn shorter_log(
    cluster: &RocketMQCluster,
    told: &Keys,
    wanted: &Keys,
) -> Option<(Retention, String)> {
    let next = Retention::from_millis(log(wanted)).filter(|it| it.millis() < log(told))?;
    let has_default = cluster.spec.archive.iter().any(|it| it.retention.is_some());
    let says = format!("fileReservedTime: {}", warning(Some(next), None));
    (!has_default && !is_confirmed(&cluster.metadata, Some(next))).then_some((next, says))
}

/// Without a default retention, topics live as long as the log. [`shorter_log`] guards a change of that alone.
pub(crate) fn shortens(told: &Keys, next: Option<Retention>, wanted: &Keys) -> bool {
    let (before, next) = (number(told, RETENTION), next.map(Retention::millis));
    before != next && next.unwrap_or_else(|| log(wanted)) < before.unwrap_or_else(|| log(told))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_retention_of_the_log_stands_in_for_a_default_that_is_not_set() {
        let week = Keys::from([(RETENTION.to_owned(), "604800000".to_owned())]);
        let hour = Keys::from([("fileReservedTime".to_owned(), "1".to_owned())]);
        let plain = Keys::new();
        for (told, next, wanted, expected) in [
            (&week, "6d", &plain, true),
            (&week, "8d", &plain, false),
            (&week, "none", &plain, true),
            (&plain, "2d", &plain, true),
            (&plain, "4d", &hour, false),
            (&plain, "none", &hour, false),
        ] {
            let found = shortens(told, next.parse().ok(), wanted);
            assert_eq!(found, expected, "{told:?} to {next}");
        }
    }
}
