//! `DrainGroup`: a group takes no more sends, and everything in it is consumed.
//!
//! **Invariant:** the group is only marked; the plan closes it. It stays closed after the operation has
//! succeeded, and is opened again when it was not done in time.

use super::{Standing, annotate};
use crate::build::Kind;
use crate::runtime::context::{Context, ReconcileError};
use kube::ResourceExt as _;
use rmq_operator_api::keys::ANNOTATION_CORDON;
use rmq_operator_api::{ConditionReason, DrainPhase, DrainStatus, Operation};

/// One look; `group` is the name of the `BrokerGroup`.
pub(super) async fn work(
    operation: &Operation,
    context: &Context,
    group: &str,
) -> Result<Standing, ReconcileError> {
    let namespace = operation.namespace().unwrap_or_default();
    let Some(found) = context.stores.groups.parsed(&namespace, group) else {
        let text = format!("BrokerGroup {group} does not exist");
        return Ok(Standing::Failed(ConditionReason::InvalidSpec, text));
    };
    if !found.annotations().contains_key(ANNOTATION_CORDON) {
        let word = (ANNOTATION_CORDON, Some("true"));
        annotate(context, &namespace, (Kind::BrokerGroup, group), word).await?;
        return Ok(Standing::Running(
            "requested that the group stop accepting sends".to_owned(),
        ));
    }
    let drain = found.status.as_ref().and_then(|s| s.drain.as_ref());
    Ok(standing(&found.spec.broker_name, drain))
}

/// Opens the group again.
pub(super) async fn withdraw(
    operation: &Operation,
    context: &Context,
    group: &str,
) -> Result<(), ReconcileError> {
    let namespace = operation.namespace().unwrap_or_default();
    let word = (ANNOTATION_CORDON, None);
    annotate(context, &namespace, (Kind::BrokerGroup, group), word).await
}

fn standing(broker: &str, drain: Option<&DrainStatus>) -> Standing {
    let left = drain.filter(|drain| drain.phase >= DrainPhase::Draining);
    if let Some(what) = left.and_then(|drain| drain.waiting_for.as_ref()) {
        return Standing::Running(format!("{broker} is draining: {what}"));
    }
    if left.is_some_and(|drain| drain.remaining_messages == Some(0)) {
        return Standing::Succeeded(format!(
            "{broker} is drained; it accepts no sends until you run `kubectl rmq uncordon`"
        ));
    }
    Standing::Running(format!(
        "{broker} is being closed for sends; producers will notice at their next route refresh"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_drained_when_it_is_closed_and_nothing_is_left() {
        let drain = |phase: DrainPhase, left: Option<i64>| DrainStatus {
            phase,
            since: crate::model::units::time(rmq_types::Timestamp::default()),
            closed_at: None,
            remaining_messages: left,
            slowest_group: None,
            waiting_for: left.and_then(|left| crate::plan::tests::unread(left).waiting_for),
        };
        let of = |drain: DrainStatus| standing("broker-1", Some(&drain));
        for open in [
            standing("broker-1", None),
            of(drain(DrainPhase::Cordoned, Some(0))),
            of(drain(DrainPhase::Draining, None)),
        ] {
            assert!(matches!(&open, Standing::Running(text) if text.contains("being closed")));
        }
        let busy = of(drain(DrainPhase::Draining, Some(40)));
        assert!(matches!(&busy, Standing::Running(text) if text.contains("40 unread messages")));
        let done = of(drain(DrainPhase::Draining, Some(0)));
        assert!(matches!(done, Standing::Succeeded(_)));
    }
}
