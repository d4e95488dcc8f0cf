//! `ResetOffsets`: a consumer group goes on at another place of a topic.
//!
//! **Invariant:** a broker on which it is done is written down and not asked again, so that a broker that is
//! away makes nobody consume twice on the others. Only an operator that ends between the two does it twice.

use super::Standing;
use crate::live::masters;
use crate::live::objects::ClusterHandle;
use crate::resources::brokers::Master;
use crate::runtime::context::Context;
use rmq_admin::ResetTo;
use rmq_operator_api::{ConditionReason, Operation, OperationSpec, ResetPlace, RocketMQCluster};
use rmq_protocol::remoting::response_code::{SUBSCRIPTION_GROUP_NOT_EXIST, TOPIC_NOT_EXIST};
use rmq_types::{GroupName, Timestamp, TopicName};

/// One look.
pub(super) async fn work(
    operation: &Operation,
    context: &Context,
    cluster: &RocketMQCluster,
) -> Standing {
    let status = operation.status.clone().unwrap_or_default();
    if status.started_at.is_none() {
        return Standing::Running("started".to_owned());
    }
    let Some((group, topic, to)) = meant(&operation.spec) else {
        let text = "spec.consumerGroup, spec.topic or spec.to is missing or invalid".to_owned();
        return Standing::Failed(ConditionReason::InvalidSpec, text);
    };
    let admin = ClusterHandle { context, cluster }.identified_admin().await;
    let mut applied = status.applied;
    let (mut failed, mut unknown) = (Vec::new(), None);
    for Master {
        broker, address, ..
    } in masters::masters(context, cluster)
    {
        if applied.contains(&broker) {
            continue;
        }
        let done = match address {
            Ok(at) => {
                let asked = admin.reset_offsets_at(&at, &group, &topic, to).await;
                if let Err(error) = &asked
                    && matches!(
                        error.code(),
                        Some(TOPIC_NOT_EXIST | SUBSCRIPTION_GROUP_NOT_EXIST)
                    )
                {
                    // A topic may be on some broker groups only.
                    unknown = Some(error.to_string());
                    continue;
                }
                asked.map_err(|error| error.to_string())
            }
            Err(reason) => Err(reason),
        };
        match done {
            Ok(_) => applied.push(broker),
            Err(why) => failed.push(format!("{broker}: {why}")),
        }
    }
    if let Some(why) = unknown.filter(|_| applied.is_empty() && failed.is_empty()) {
        let text = format!("no broker has both topic {topic} and group {group}: {why}");
        return Standing::Failed(ConditionReason::InvalidSpec, text);
    }
    let text = if failed.is_empty() {
        let groups = applied.len();
        format!("reset the offsets of {group} for {topic} on {groups} broker groups")
    } else {
        failed.join("; ")
    };
    Standing::Partly {
        applied,
        done: failed.is_empty(),
        text,
    }
}

fn meant(spec: &OperationSpec) -> Option<(GroupName, TopicName, ResetTo)> {
    let group = GroupName::parse(spec.consumer_group.as_ref()?).ok()?;
    let topic = TopicName::parse(spec.topic.as_ref()?).ok()?;
    let to = match spec.to? {
        ResetPlace::First => ResetTo::First,
        ResetPlace::Last => ResetTo::Last,
        ResetPlace::Time => {
            let millis = spec.time.as_ref()?.0.as_millisecond();
            ResetTo::Timestamp(Timestamp::from_millis(millis))
        }
    };
    Some((group, topic, to))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_place_is_the_first_message_the_last_one_or_a_time() {
        let of = |to: &str, time: Option<&str>| {
            let spec = json!({
                "cluster": "c", "type": "ResetOffsets", "consumerGroup": "g", "topic": "t",
                "to": to, "time": time,
            });
            meant(&serde_json::from_value(spec).unwrap()).map(|(_, _, to)| to)
        };
        assert_eq!(of("First", None), Some(ResetTo::First));
        assert_eq!(of("Last", None), Some(ResetTo::Last));
        let at = ResetTo::Timestamp(Timestamp::from_millis(2_000));
        assert_eq!(of("Time", Some("1970-01-01T00:00:02Z")), Some(at));
        assert_eq!(of("Time", None), None);
    }
}
