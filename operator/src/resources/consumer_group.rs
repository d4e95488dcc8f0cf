//! A `ConsumerGroup` on the brokers.
//!
//! **Invariant:** offsets are never touched, and a group that exists is changed only with `managed: Full`.

use super::brokers::Brokers;
use super::outcome::Outcome;
use super::quota::QuotaWish;
use super::retention::{Applied, RetentionWish};
use super::{copied, lite};
use kube::ResourceExt as _;
use rmq_admin::{AdminClient, AskError, GroupChange, GroupMode, GroupPatience, RetryDelays};
use rmq_operator_api::keys::ANNOTATION_COPIED_ON;
use rmq_operator_api::{ConsumeMode, ConsumerGroup, ManagedMode};
use rmq_protocol::body::SubscriptionGroupConfig;
use rmq_types::{TopicName, system};

/// Where a consumer group is after [`apply`].
#[derive(Debug, Default)]
pub struct Placed {
    /// The result on each broker group.
    pub outcome: Outcome,
    /// The addresses of the masters that have the group.
    pub(crate) holders: Vec<String>,
}

/// Creates or updates a consumer group on every broker group. The error says what is wrong with its spec.
pub async fn apply(group: &ConsumerGroup, brokers: &dyn Brokers) -> Result<Placed, String> {
    let quota = QuotaWish::of_group(group)?;
    let dead_letters = dead_letters(group)?;
    lite::check_binding(group)?;
    let consumption = consumption(group)?;
    let admin = brokers.admin();
    let mut placed = Placed::default();
    for master in brokers.masters() {
        let broker = master.broker;
        let address = match master.address {
            Ok(address) if copied::wins(group, group.spec.managed, &broker) => {
                let exists = Box::pin(ensure_copy_exists(group, brokers, &address)).await;
                exists.map(|()| address)
            }
            other => other,
        };
        let address = match address {
            Ok(address) => address,
            Err(why) => {
                placed.outcome.failed.push(format!("{broker}: {why}"));
                continue;
            }
        };
        let applied = async {
            let mut is_same = at_broker(group, brokers, &address).await?;
            if let Some(quota) = &quota {
                is_same &= quota.apply(admin, &address, brokers.quota_tables()).await?;
            }
            match &dead_letters {
                Some((topic, wish)) if is_same => wish.apply(admin, &address, topic).await,
                _ => Ok(Applied::from(is_same)),
            }
        };
        let applied = Box::pin(applied).await;
        if applied.is_ok() {
            placed.holders.push(address);
        }
        placed.outcome.record(broker, applied);
    }
    if group.spec.managed == ManagedMode::Full && consumption != GroupChange::default() {
        for master in brokers.draining_masters() {
            if let Ok(address) = &master.address
                && let Err(error) =
                    Box::pin(at_draining(group, &consumption, brokers, address)).await
            {
                placed
                    .outcome
                    .pending
                    .push(format!("{}: {error}", master.broker));
            }
        }
    }
    Ok(placed)
}

/// The mode, the retry schedule and the patience that the spec sets. The error says what is wrong with them.
pub fn consumption(group: &ConsumerGroup) -> Result<GroupChange, String> {
    let delays = group.spec.retry_delays.as_ref().map(|delays| {
        RetryDelays::new(
            delays
                .iter()
                .map(|it| it.get().as_millis() as i64)
                .collect(),
        )
    });
    let patience = group.spec.patience.as_ref();
    let patience = patience.map(|it| GroupPatience::from_millis(it.get().as_millis() as i64));
    Ok(GroupChange {
        patience: patience
            .transpose()
            .map_err(|error| format!("patience: {error}"))?,
        retry_delays: delays
            .transpose()
            .map_err(|error| format!("retryDelays: {error}"))?,
        mode: group.spec.mode.map(|mode| match mode {
            ConsumeMode::Pull => GroupMode::Pull,
            ConsumeMode::Pop => GroupMode::Pop,
        }),
        ..GroupChange::default()
    })
}

/// Clients ask any one broker how to consume, so one that is being removed must not contradict the others.
async fn at_draining(
    group: &ConsumerGroup,
    consumption: &GroupChange,
    brokers: &dyn Brokers,
    address: &str,
) -> Result<(), AskError> {
    let admin = brokers.admin();
    if let Some(has) = read(admin, address, group.group_name()).await? {
        let wanted = consumption.apply(has.clone());
        if wanted != has {
            admin
                .change_group_config(address, Some(&has), &wanted)
                .await?;
        }
    }
    Ok(())
}

async fn ensure_copy_exists(
    group: &ConsumerGroup,
    brokers: &dyn Brokers,
    address: &str,
) -> Result<(), String> {
    match read(brokers.admin(), address, group.group_name()).await {
        Ok(Some(_)) => Ok(()),
        Ok(None) => Err(copied::DELETED.to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// The group's dead-letter topic and its retention, if the operator looks after that.
pub(crate) fn dead_letters(
    group: &ConsumerGroup,
) -> Result<Option<(TopicName, RetentionWish)>, String> {
    let Some(wish) = RetentionWish::of_dead_letters(group)? else {
        return Ok(None);
    };
    let topic = TopicName::parse(&system::dlq_topic(group.group_name()));
    Ok(Some((topic.map_err(|error| error.to_string())?, wish)))
}

/// Whether the broker has the group as it is written, afterwards.
async fn at_broker(
    group: &ConsumerGroup,
    brokers: &dyn Brokers,
    address: &str,
) -> Result<bool, AskError> {
    let admin = brokers.admin();
    let name = group.group_name();
    let has = read(admin, address, name).await?;
    if let Some(same) = settled(group, has.as_ref()) {
        return Ok(same);
    }
    let wanted = wanted(group, has.as_ref());
    admin
        .change_group_config(address, has.as_ref(), &wanted)
        .await?;
    if has.is_none() && group.spec.managed == ManagedMode::Full {
        return Ok(true);
    }
    Ok(read(admin, address, name).await? == Some(wanted))
}

/// The consumer group as one broker has it now.
async fn read(
    admin: &AdminClient,
    address: &str,
    name: &str,
) -> Result<Option<SubscriptionGroupConfig>, AskError> {
    Ok(admin.groups_including(address, &[name]).await?.remove(name))
}

/// Whether a broker has the group as it is written; none when it is to be sent there.
fn settled(group: &ConsumerGroup, has: Option<&SubscriptionGroupConfig>) -> Option<bool> {
    let mut wanted = wanted(group, has);
    let has = has?;
    // A copy of a Java cluster has its modes by topic, from which `migrate manifests` took that of the spec.
    let is_copy = group.annotations().contains_key(ANNOTATION_COPIED_ON);
    if is_copy && group.spec.managed == ManagedMode::AdoptOnly && has.mode().is_none() {
        GroupMode::Default.apply(&mut wanted);
    }
    let same = *has == wanted;
    (same || group.spec.managed == ManagedMode::AdoptOnly).then_some(same)
}

/// Pure: the group as it is written, over what a broker has.
fn wanted(group: &ConsumerGroup, has: Option<&SubscriptionGroupConfig>) -> SubscriptionGroupConfig {
    let spec = &group.spec;
    let mut wanted = has
        .cloned()
        .unwrap_or_else(|| SubscriptionGroupConfig::named(group.group_name()));
    wanted.consume_enable = spec.enabled;
    wanted.consume_broadcast_enable = spec.broadcast;
    wanted.consume_message_orderly = spec.orderly;
    if spec.retry_max_times >= 0 {
        wanted.retry_max_times = spec.retry_max_times;
    }
    wanted.retry_queue_nums = spec.retry_queues;
    lite::bind(group, &mut wanted);
    // A patience that outlived its field would go on hiding warnings.
    if spec.patience.is_none() {
        GroupPatience::default().apply(&mut wanted);
    }
    // `apply` has refused a spec for which this fails.
    consumption(group).unwrap_or_default().apply(wanted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_operator_api::ConsumerGroupSpec;
    use serde_json::json;

    #[test]
    fn a_group_is_sent_where_it_is_missing_or_differs_unless_it_is_only_adopted() {
        let of = |managed: &str| {
            let spec = json!({"cluster": "c", "managed": managed});
            let spec: ConsumerGroupSpec = serde_json::from_value(spec).unwrap();
            ConsumerGroup::new("g", spec)
        };
        let (ours, theirs) = (of("Full"), of("AdoptOnly"));
        let same = wanted(&ours, None);
        let mut other = same.clone();
        other.consume_enable = !same.consume_enable;
        assert_eq!(settled(&ours, Some(&same)), Some(true));
        assert_eq!(settled(&ours, Some(&other)), None);
        assert_eq!(settled(&theirs, Some(&other)), Some(false));
        assert_eq!((settled(&ours, None), settled(&theirs, None)), (None, None));
    }

    #[test]
    fn a_mode_and_a_schedule_are_set_and_stay_when_they_are_omitted() {
        let of = |spec| ConsumerGroup::new("g", serde_json::from_value(spec).unwrap());
        let stated = of(json!({"cluster": "c", "mode": "Pop", "retryDelays": ["10s", "1m"]}));
        let has = wanted(&stated, None);
        assert_eq!(GroupMode::of(&has), GroupMode::Pop);
        assert_eq!(RetryDelays::of(&has).to_string(), "10s,1m");
        assert_eq!(wanted(&of(json!({"cluster": "c"})), Some(&has)), has);
        let emptied = of(json!({"cluster": "c", "retryDelays": []}));
        assert!(RetryDelays::of(&wanted(&emptied, Some(&has))).is_default());
        let too_long = of(json!({"cluster": "c", "retryDelays": ["13h"]}));
        assert!(consumption(&too_long).unwrap_err().contains("12h"));
    }

    #[test]
    fn a_patience_is_set_and_goes_with_its_field() {
        let of = |spec| ConsumerGroup::new("g", serde_json::from_value(spec).unwrap());
        let has = wanted(&of(json!({"cluster": "c", "patience": "1d2h"})), None);
        assert_eq!(GroupPatience::of(&has).to_string(), "26h");
        let omitted = wanted(&of(json!({"cluster": "c"})), Some(&has));
        assert!(omitted.attributes.is_empty(), "{omitted:?}");
        let too_short = of(json!({"cluster": "c", "patience": "10s"}));
        assert!(consumption(&too_short).unwrap_err().contains("from 1m"));
    }

    #[test]
    fn a_migrated_group_matches_its_printed_mode_and_gets_it_once_it_is_managed() {
        let spec =
            json!({"cluster": "c", "mode": "Pop", "broadcast": true, "managed": "AdoptOnly"});
        let mut group = ConsumerGroup::new("g", serde_json::from_value(spec).unwrap());
        let copy = SubscriptionGroupConfig::named("g");
        assert_eq!(settled(&group, Some(&copy)), Some(false));
        group
            .annotations_mut()
            .insert(ANNOTATION_COPIED_ON.into(), "a".into());
        assert_eq!(settled(&group, Some(&copy)), Some(true));
        group.spec.managed = ManagedMode::Full;
        assert_eq!(settled(&group, Some(&copy)), None);
    }

    #[test]
    fn what_the_object_does_not_say_keeps_its_value() {
        let spec: ConsumerGroupSpec =
            serde_json::from_value(json!({"cluster": "c", "orderly": true, "retryMaxTimes": -1}))
                .unwrap();
        let group = ConsumerGroup::new("g", spec);
        let mut has = SubscriptionGroupConfig::named("g");
        has.retry_max_times = 3;
        has.consume_timeout_minute = 1;
        let wanted = wanted(&group, Some(&has));
        assert!(wanted.consume_message_orderly);
        assert_eq!(
            (wanted.retry_max_times, wanted.consume_timeout_minute),
            (3, 1)
        );
    }
}
