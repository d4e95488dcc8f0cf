//! Holds back a shorter `archive.retention` or `fileReservedTime` until an annotation confirms it.
//!
//! **Invariant:** the groups' files say what their brokers were told, so the guard of the default needs no broker.
//! That of the log asks them whether it would delete anything.

use crate::build::config::Keys;
use crate::live::addresses::file;
use crate::live::masters::masters;
use crate::live::objects::Parts;
use crate::model::units::timestamp;
use crate::resources::retention::{is_confirmed, parse, warning};
use crate::spec::archive_keys::RETENTION;
use rmq_operator_api::{Field, LongDurationText, Problem, Reason, RocketMQCluster};
use rmq_protocol::{body::RetentionSource, retention::Retention};
use rmq_types::{AgreedTime, Clock as _, SystemClock};

const HOUR_MILLIS: i64 = 3_600_000;
/// The default of `fileReservedTime`.
const LOG_HOURS: i64 = 72;

/// Why the manifest's default retention is not applied, with what it would remove.
pub(super) async fn problem(parts: Parts<'_>) -> Option<Problem> {
    let Some(Shortening(next)) = unconfirmed(parts) else {
        return log_problem(parts).await;
    };
    Some(worded(next, removed(parts, next).await))
}

/// The same without the number, for a caller that cannot reach the brokers.
pub(super) fn problem_offline(parts: Parts<'_>) -> Option<Problem> {
    Some(worded(unconfirmed(parts)?.0, None))
}

/// A shorter default, or the removal of the default.
struct Shortening(Option<Retention>);

fn unconfirmed(parts: Parts<'_>) -> Option<Shortening> {
    let spec = &parts.cluster.spec;
    let text = spec.archive.as_ref().and_then(|it| it.retention.as_ref());
    // Validation reports a text that is not valid.
    let next = text.map(parse).transpose().ok()?;
    let is_shorter = (0..spec.brokers.groups).any(|index| {
        let pod = parts.build().names().broker_pod(index, 0);
        let wanted = spec.brokers.config_of(index);
        file(parts, index, &pod).is_some_and(|told| shortens(&told, next, &wanted))
    });
    (is_shorter && !is_confirmed(&parts.cluster.metadata, next)).then_some(Shortening(next))
}

/// For `up`: why the default of its last run stays in place of the manifest's, if it does.
pub(crate) fn why_default_stays(
    cluster: &RocketMQCluster,
    last: &LongDurationText,
) -> Option<String> {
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

fn worded(next: Option<Retention>, removed: Option<u64>) -> Problem {
    let says = warning(next, removed);
    Problem {
        field: Field::Spec("archive.retention".to_owned()),
        reason: Reason::Program { says },
    }
}

fn number(keys: &Keys, key: &str) -> Option<i64> {
    keys.get(key)?.trim().parse().ok()
}

fn log(keys: &Keys) -> i64 {
    let hours = number(keys, "fileReservedTime").unwrap_or(LOG_HOURS);
    hours.saturating_mul(HOUR_MILLIS)
}

/// A lower `fileReservedTime` that is not confirmed, with its warning. A default retention makes it harmless.
pub(crate) fn shorter_log(
    cluster: &RocketMQCluster,
    told: &Keys,
    wanted: &Keys,
) -> Option<(Retention, String)> {
    let next = Retention::from_millis(log(wanted)).filter(|it| it.millis() < log(told))?;
    let has_default = cluster.spec.archive.iter().any(|it| it.retention.is_some());
    let says = format!("fileReservedTime: {}", warning(Some(next), None));
    (!has_default && !is_confirmed(&cluster.metadata, Some(next))).then_some((next, says))
}

async fn log_problem(parts: Parts<'_>) -> Option<Problem> {
    let cluster = parts.cluster;
    for (index, master) in (0..).zip(masters(parts.context, cluster)) {
        let pod = parts.build().names().broker_pod(index, 0);
        let told = file(parts, index, &pod);
        let wanted = cluster.spec.brokers.config_of(index);
        let Some((next, says)) = told.and_then(|it| shorter_log(cluster, &it, &wanted)) else {
            continue;
        };
        // A group that does not respond may hold messages as old as the cluster.
        let created = cluster.metadata.creation_timestamp.as_ref();
        let mut oldest = created.map(|it| timestamp(it).millis());
        if let Ok(at) = master.address
            && let Ok(held) = parts.admin().retention_at(&at, None).await
        {
            let all = held.topics.iter();
            let in_log = all.filter(|it| !held.has_archive || it.source == RetentionSource::Log);
            oldest = in_log.filter_map(|it| it.oldest_message_at).min();
        }
        if oldest
            .is_some_and(|at| at < next.cutoff(AgreedTime::assumed(SystemClock.now().millis())))
        {
            let field = Field::Spec("brokers.config".to_owned());
            let reason = Reason::Program { says };
            return Some(Problem { field, reason });
        }
    }
    None
}

/// Without a default retention, topics live as long as the log. [`shorter_log`] guards a change of that alone.
fn shortens(told: &Keys, next: Option<Retention>, wanted: &Keys) -> bool {
    let (before, next) = (number(told, RETENTION), next.map(Retention::millis));
    before != next && next.unwrap_or_else(|| log(wanted)) < before.unwrap_or_else(|| log(told))
}

/// None unless every master reports its number.
async fn removed(parts: Parts<'_>, next: Option<Retention>) -> Option<u64> {
    let (admin, mut sum) = (parts.admin(), 0_u64);
    for master in masters(parts.context, parts.cluster) {
        let address = master.address.ok()?;
        let preview = admin.preview_retention_at(&address, None, next).await;
        sum = sum.saturating_add(preview.ok()?.removed_messages);
    }
    Some(sum)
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
