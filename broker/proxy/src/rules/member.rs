//! A client of the proxy as brokers are told of it, and what it says to their questions.
//!
//! **Invariant:** a producer has no group of its own: each of its topics stands for one, as with the
//! Java proxy, so that a broker finds it when it asks about a half message. What a client did not
//! answer is said to be missing, never made up.

use std::collections::BTreeMap;

use rmq_protocol::body::{
    ConsumeFromWhere, ConsumeMessageDirectlyResult, ConsumeResult, ConsumeType, ConsumerData,
    HeartbeatData, MessageModel, ProducerData, SubscriptionData,
};
use rmq_types::{Timestamp, java_hash};
use serde::Serialize;

use crate::proto::v2::settings::PubSub;
use crate::proto::v2::{ClientType, Code, FilterType, Settings, Status, SubscriptionEntry};
use crate::rules::validate::full_name;

/// The topics of a client.
pub(crate) fn topics(settings: &Settings) -> Vec<String> {
    match &settings.pub_sub {
        None => Vec::new(),
        Some(PubSub::Publishing(it)) => it.topics.iter().map(|one| full_name(Some(one))).collect(),
        Some(PubSub::Subscription(it)) => it
            .subscriptions
            .iter()
            .map(|entry| full_name(entry.topic.as_ref()))
            .collect(),
    }
}

/// The heartbeat of a client; `since` is the version of its subscriptions.
pub(crate) fn heartbeat(client: &str, settings: &Settings, since: Timestamp) -> HeartbeatData {
    let mut beat = HeartbeatData {
        client_id: client.to_owned(),
        ..HeartbeatData::default()
    };
    match &settings.pub_sub {
        None => {}
        Some(PubSub::Publishing(_)) => {
            let groups = topics(settings).into_iter();
            beat.producer_data_set = groups
                .map(|group_name| ProducerData { group_name })
                .collect();
        }
        Some(PubSub::Subscription(it)) => beat.consumer_data_set.push(ConsumerData {
            consume_from_where: ConsumeFromWhere::LastOffset,
            consume_type: consume_type(settings),
            group_name: full_name(it.group.as_ref()),
            message_model: MessageModel::Clustering,
            subscription_data_set: subscriptions(settings, since),
            unit_mode: false,
        }),
    }
    beat
}

fn consume_type(settings: &Settings) -> ConsumeType {
    match settings.client_type() {
        ClientType::SimpleConsumer | ClientType::LiteSimpleConsumer => ConsumeType::ConsumeActively,
        ClientType::PushConsumer
        | ClientType::LitePushConsumer
        | ClientType::PullConsumer
        | ClientType::Producer
        | ClientType::Unspecified => ConsumeType::ConsumePassively,
    }
}

fn subscriptions(settings: &Settings, since: Timestamp) -> Vec<SubscriptionData> {
    let Some(PubSub::Subscription(it)) = &settings.pub_sub else {
        return Vec::new();
    };
    it.subscriptions
        .iter()
        .map(|entry| subscription(entry, since))
        .collect()
}

fn subscription(entry: &SubscriptionEntry, since: Timestamp) -> SubscriptionData {
    let told = entry.expression.clone().unwrap_or_default();
    let text = match told.expression.trim() {
        "" => "*",
        text => text,
    };
    let mut data = SubscriptionData {
        topic: full_name(entry.topic.as_ref()),
        sub_string: text.to_owned(),
        sub_version: since.millis(),
        ..SubscriptionData::default()
    };
    if told.r#type() == FilterType::Sql {
        "SQL92".clone_into(&mut data.expression_type);
    } else if text != "*" {
        let tags = text.split("||").map(str::trim);
        data.tags_set = tags
            .filter(|tag| !tag.is_empty())
            .map(str::to_owned)
            .collect();
        data.code_set = data.tags_set.iter().map(|tag| java_hash(tag)).collect();
    }
    data
}

/// A table without entries.
#[derive(Debug, Serialize)]
struct NoEntries {}

/// `ConsumerRunningInfo` as tools read it; the tables of queues are the client's own business.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct RunningInfo {
    #[serde(skip_serializing_if = "Option::is_none")]
    jstack: Option<String>,
    mq_pop_table: NoEntries,
    mq_table: NoEntries,
    properties: BTreeMap<&'static str, String>,
    status_table: NoEntries,
    subscription_set: Vec<SubscriptionData>,
    user_consumer_info: NoEntries,
}

/// What is known of a running consumer, with its stack traces if it told them.
pub(crate) fn running(settings: &Settings, since: Timestamp, stacks: Option<String>) -> Vec<u8> {
    let ordered = matches!(&settings.pub_sub, Some(PubSub::Subscription(it)) if it.fifo());
    let agent = settings.user_agent.clone().unwrap_or_default();
    let info = RunningInfo {
        jstack: stacks,
        mq_pop_table: NoEntries {},
        mq_table: NoEntries {},
        properties: BTreeMap::from([
            ("PROP_CLIENT_VERSION", agent.version),
            ("PROP_CONSUMEORDERLY", ordered.to_string()),
            (
                "PROP_CONSUME_TYPE",
                consume_type(settings).as_str().to_owned(),
            ),
            ("PROP_CONSUMER_START_TIMESTAMP", since.millis().to_string()),
        ]),
        status_table: NoEntries {},
        subscription_set: subscriptions(settings, since),
        user_consumer_info: NoEntries {},
    };
    // Texts and numbers: there is nothing that JSON cannot say.
    serde_json::to_vec(&info).unwrap_or_default()
}

/// How a message that a tool handed to a client was consumed.
pub(crate) fn verified(status: Option<&Status>, millis: i64) -> ConsumeMessageDirectlyResult {
    let code = status.map_or(Code::Unspecified, Status::code);
    let result = match code {
        Code::Ok => ConsumeResult::Success,
        Code::FailedToConsumeMessage => ConsumeResult::Later,
        _ => ConsumeResult::ThrowException,
    };
    let told = status.map(|status| status.message.clone());
    ConsumeMessageDirectlyResult {
        consume_result: Some(result),
        remark: told.filter(|_| code != Code::Ok),
        spent_time_mills: millis,
        ..ConsumeMessageDirectlyResult::default()
    }
}

#[cfg(test)]
mod tests {
    use rmq_protocol::body::ConsumerRunningInfo;

    use super::*;
    use crate::proto::v2::{FilterExpression, Publishing, Resource, Subscription};

    const T0: Timestamp = Timestamp::from_millis(5);

    fn named(name: &str) -> Resource {
        Resource {
            resource_namespace: String::new(),
            name: name.into(),
        }
    }

    fn consumer(expression: &str, kind: FilterType) -> Settings {
        Settings {
            client_type: Some(ClientType::SimpleConsumer.into()),
            pub_sub: Some(PubSub::Subscription(Subscription {
                group: Some(named("g")),
                subscriptions: vec![SubscriptionEntry {
                    topic: Some(named("t")),
                    expression: Some(FilterExpression {
                        r#type: kind.into(),
                        expression: expression.into(),
                    }),
                }],
                ..Subscription::default()
            })),
            ..Settings::default()
        }
    }

    #[test]
    fn a_consumer_is_told_with_its_subscription_as_java_clients_write_it() {
        let beat = heartbeat("c", &consumer("a || b", FilterType::Tag), T0);
        let group = &beat.consumer_data_set[0];
        assert_eq!((&*beat.client_id, &*group.group_name), ("c", "g"));
        assert_eq!(group.consume_type, ConsumeType::ConsumeActively);
        let data = &group.subscription_data_set[0];
        assert_eq!((&*data.topic, &*data.sub_string), ("t", "a || b"));
        assert_eq!(data.code_set, [97, 98].into());
        let sql = heartbeat("c", &consumer("a > 1", FilterType::Sql), T0);
        let data = &sql.consumer_data_set[0].subscription_data_set[0];
        assert_eq!(data.expression_type, "SQL92");
        assert!(data.tags_set.is_empty());
    }

    #[test]
    fn each_topic_of_a_producer_is_a_group() {
        let settings = Settings {
            pub_sub: Some(PubSub::Publishing(Publishing {
                topics: vec![named("t1"), named("t2")],
                ..Publishing::default()
            })),
            ..Settings::default()
        };
        let beat = heartbeat("c", &settings, T0);
        let groups: Vec<_> = beat
            .producer_data_set
            .iter()
            .map(|one| &*one.group_name)
            .collect();
        assert_eq!(groups, ["t1", "t2"]);
        assert_eq!(topics(&settings), ["t1", "t2"]);
    }

    #[test]
    fn what_is_said_of_a_running_consumer_reads_as_a_tools_body() {
        let body = running(&consumer("", FilterType::Tag), T0, Some("main".into()));
        let info = ConsumerRunningInfo::from_json(&body).unwrap();
        assert_eq!(info.jstack.as_deref(), Some("main"));
        assert_eq!(info.subscription_set[0].sub_string, "*");
        assert_eq!(info.properties["PROP_CONSUMER_START_TIMESTAMP"], "5");
        assert_eq!(info.properties["PROP_CONSUME_TYPE"], "CONSUME_ACTIVELY");
    }

    #[test]
    fn an_outcome_that_is_no_success_has_its_reason() {
        let status = |code: Code| Status {
            code: code.into(),
            message: "why".into(),
        };
        let good = verified(Some(&status(Code::Ok)), 3);
        assert_eq!(good.consume_result, Some(ConsumeResult::Success));
        assert_eq!((good.remark, good.spent_time_mills), (None, 3));
        let bad = verified(Some(&status(Code::FailedToConsumeMessage)), 3);
        assert_eq!(bad.consume_result, Some(ConsumeResult::Later));
        assert_eq!(bad.remark.as_deref(), Some("why"));
    }
}
