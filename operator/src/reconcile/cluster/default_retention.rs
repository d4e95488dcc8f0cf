//! Holds back a shorter `archive.retention` or `fileReservedTime` until an annotation confirms it.
//!
//! **Invariant:** the groups' files say what their brokers were told, so the guard of the default needs no broker.
//! That of the log asks them whether it would delete anything.

use crate::live::addresses::file;
use crate::live::masters::masters;
use crate::live::objects::ClusterHandle;
use crate::model::units::timestamp;
use crate::resources::default_retention::{shortens, shorter_log};
use crate::resources::retention::{is_confirmed, parse, warning};
use rmq_operator_api::{Field, Problem, Reason};
use rmq_protocol::{body::RetentionSource, retention::Retention};
use rmq_types::{AgreedTime, Clock as _, SystemClock};

/// Why the manifest's default retention is not applied, with what it would remove.
pub(super) async fn problem(handle: ClusterHandle<'_>) -> Option<Problem> {
    let Some(Shortening(next)) = unconfirmed(handle) else {
        return log_problem(handle).await;
    };
    Some(worded(next, removed(handle, next).await))
}

/// The same without the number, for a caller that cannot reach the brokers.
pub(super) fn problem_offline(handle: ClusterHandle<'_>) -> Option<Problem> {
    Some(worded(unconfirmed(handle)?.0, None))
}

/// A shorter default, or the removal of the default.
struct Shortening(Option<Retention>);

fn unconfirmed(handle: ClusterHandle<'_>) -> Option<Shortening> {
    let spec = &handle.cluster.spec;
    let text = spec.archive.as_ref().and_then(|it| it.retention.as_ref());
    // Validation reports a text that is not valid.
    let next = text.map(parse).transpose().ok()?;
    let is_shorter = (0..spec.brokers.groups).any(|index| {
        let pod = handle.build().names().broker_pod(index, 0);
        let wanted = spec.brokers.config_of(index);
        file(handle, index, &pod).is_some_and(|told| shortens(&told, next, &wanted))
    });
    (is_shorter && !is_confirmed(&handle.cluster.metadata, next)).then_some(Shortening(next))
}

fn worded(next: Option<Retention>, removed: Option<u64>) -> Problem {
    let says = warning(next, removed);
    Problem {
        field: Field::Spec("archive.retention".to_owned()),
        reason: Reason::Program { says },
    }
}

async fn log_problem(handle: ClusterHandle<'_>) -> Option<Problem> {
    let cluster = handle.cluster;
    for (index, master) in (0..).zip(masters(handle.context, cluster)) {
        let pod = handle.build().names().broker_pod(index, 0);
        let told = file(handle, index, &pod);
        let wanted = cluster.spec.brokers.config_of(index);
        let Some((next, says)) = told.and_then(|it| shorter_log(cluster, &it, &wanted)) else {
            continue;
        };
        // A group that does not respond may hold messages as old as the cluster.
        let created = cluster.metadata.creation_timestamp.as_ref();
        let mut oldest = created.map(|it| timestamp(it).millis());
        if let Ok(at) = master.address
            && let Ok(held) = handle.admin().retention_at(&at, None).await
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

/// None unless every master reports its number.
async fn removed(handle: ClusterHandle<'_>, next: Option<Retention>) -> Option<u64> {
    let (admin, mut sum) = (handle.admin(), 0_u64);
    for master in masters(handle.context, handle.cluster) {
        let address = master.address.ok()?;
        let preview = admin.preview_retention_at(&address, None, next).await;
        sum = sum.saturating_add(preview.ok()?.removed_messages);
    }
    Some(sum)
}
