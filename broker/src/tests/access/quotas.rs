//! Quotas of users, and who may see them.

use rmq_auth::act_for;
use rmq_net::Client;
use rmq_protocol::{
    body::{
        QuotaKind::{ConsumerGroup, DefaultUser, Topic, User},
        QuotaLimit::{
            Connections, ConsumerGroups, ReadBytesPerSecond, SendMessagesPerSecond, Topics,
        },
        QuotaList, QuotaUsageList, UserInfo,
    },
    header::{GET_QUOTA_USAGE, LIST_QUOTAS},
    remoting::{Command, request_code as code},
};
use rmq_testing::eventually;

use super::{PASSWORD, Secured, login, pull, send, user_request};
use crate::tests::{
    fixture::heartbeat, ok, quota::batch_of, rebuild::delete_topic, refused, send_header,
};

const ALL: &[&str] = &["*=All"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_default_limits_each_user_separately_unless_it_has_its_own_limit_or_is_a_super_user() {
    let broker = Secured::start("").await;
    broker
        .quota(DefaultUser, "", &[(SendMessagesPerSecond, 1)])
        .await;
    broker
        .quota(User, "large", &[(SendMessagesPerSecond, 1 << 20)])
        .await;
    broker.quota(User, "other", &[(Topics, 5)]).await;
    for (name, is_limited) in [("app", true), ("other", true), ("large", false)] {
        let user = broker.user(name, ALL).await;
        ok(broker.call_as(&user, batch_of("T", 1000)).await);
        let response = broker.call_as(&user, send("Secret")).await;
        assert_eq!(response.code, if is_limited { 215 } else { 0 }, "{name}");
        let usage = broker.usage_of(name, SendMessagesPerSecond).await;
        assert_eq!(
            (usage.is_default, usage.refused),
            (is_limited, is_limited.into())
        );
    }
    ok(broker.call(batch_of("T", 1000)).await);
    ok(broker.call(send("T")).await);

    let (app, quota) = (login("app", PASSWORD), "the user app has reached its quota");
    let reply = Command::request(code::SEND_REPLY_MESSAGE_V2).with_header(&send_header(("T", 0)));
    refused(
        &broker.call_as(&app, reply.with_body("x")).await,
        215,
        quota,
    );
    let mut acted = send("T");
    act_for(&mut acted.ext, "app", ([127, 0, 0, 1], 1).into());
    refused(&broker.call_as(&broker.peer(), acted).await, 215, quota);
    ok(broker.call_as(&broker.peer(), send("T")).await);
    broker.quota(DefaultUser, "", &[]).await;
    ok(broker.call_as(&app, send("T")).await);

    let delete = user_request(code::AUTH_DELETE_USER, "large", &UserInfo::default());
    ok(broker.call(delete).await);
    assert_eq!(broker.quotas().await.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_users_reads_count_together_whichever_group_makes_them() {
    let broker = Secured::start("quotaHoldMillis=10").await;
    let app = broker.user("app", ALL).await;
    broker.group("H").await;
    broker.send("T", &"x".repeat(1000)).await;
    broker.quota(User, "app", &[(ReadBytesPerSecond, 1)]).await;
    ok(broker.call_as(&app, pull("G", "T")).await);
    refused(
        &broker.call_as(&app, pull("H", "T")).await,
        215,
        "the user app",
    );
    ok(broker.call(pull("H", "T")).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_too_many_neither_sends_nor_reads_until_another_one_closes() {
    let broker = Secured::start("").await;
    let (first, second) = (broker.user("app", ALL).await, login("app", PASSWORD));
    broker.quota(User, "app", &[(Connections, 1)]).await;
    ok(broker.call_as(&first, send("T")).await);
    for request in [send("T"), pull("G", "T")] {
        refused(
            &broker.call_as(&second, request.clone()).await,
            215,
            "connections=1 on this broker;",
        );
        ok(broker.call_as(&first, request).await);
    }
    let beat = Command::request(code::HEART_BEAT).with_body(heartbeat("c", "G", &["T"]).to_json());
    ok(broker.call_as(&second, beat).await);
    assert_eq!(broker.usage_of("app", Connections).await.used as u64, 1);
    first.connection(broker.address()).await.unwrap().close();
    eventually("the second client may send", async || {
        broker.call_as(&second, send("T")).await.code == 0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_creates_only_as_many_topics_and_groups_as_its_quota_allows_in_any_way() {
    let mut secured = Secured::start("").await;
    let app = secured.user("app", ALL).await;
    secured
        .quota(DefaultUser, "", &[(Topics, 2), (ConsumerGroups, 1)])
        .await;
    let topics = |names: &[&str]| {
        let all: Vec<_> = names
            .iter()
            .map(|it| format!(r#"{{"topicName":"{it}"}}"#))
            .collect();
        let body = format!(r#"{{"topicConfigList":[{}]}}"#, all.join(","));
        Command::request(code::UPDATE_AND_CREATE_TOPIC_LIST).with_body(body)
    };
    let group = |name: &str| {
        let body = format!(r#"{{"groupName":"{name}"}}"#);
        Command::request(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP).with_body(body)
    };
    refused(
        &secured.call_as(&app, topics(&["A", "B", "C"])).await,
        215,
        "topics=2",
    );
    for request in [topics(&["A", "T"]), send("B"), group("One"), group("G")] {
        ok(secured.call_as(&app, request).await);
    }
    secured.broker.restart().await;
    assert_eq!(secured.usage_of("app", Topics).await.used as u64, 2);
    for request in [topics(&["C"]), send("C"), group("Two"), pull("Two", "T")] {
        refused(&secured.call_as(&app, request).await, 215, "the user app");
    }
    let beat = heartbeat("c", "Two", &["T"]).to_json();
    ok(secured
        .call_as(&app, Command::request(code::HEART_BEAT).with_body(beat))
        .await);
    assert!(!secured.shared().tables.groups().contains("Two"));
    delete_topic(&secured, "A").await;
    ok(secured.call_as(&app, send("C")).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_team_sees_only_the_quotas_that_can_slow_it() {
    let broker = Secured::start("").await;
    for (kind, name) in [
        (DefaultUser, ""),
        (User, "app"),
        (User, "other"),
        (Topic, "T"),
        (Topic, "Secret"),
        (ConsumerGroup, "G"),
    ] {
        broker.quota(kind, name, &[(ReadBytesPerSecond, 1)]).await;
    }
    let names = async |client: &Client| {
        let list = ok(broker.call_as(client, Command::request(LIST_QUOTAS)).await);
        let list = QuotaList::from_json(&list.body).unwrap().quotas;
        let usage = ok(broker
            .call_as(client, Command::request(GET_QUOTA_USAGE))
            .await);
        let usage = QuotaUsageList::from_json(&usage.body).unwrap().usage;
        let names: Vec<_> = list.into_iter().map(|it| it.name).collect();
        assert!(usage.iter().map(|it| &it.name).eq(&names[1..]));
        names
    };
    let app = broker.user("app", &["Topic:T=Pub"]).await;
    assert_eq!(names(&app).await, ["", "app", "T"]);
    let viewer = broker.user("viewer", &["Cluster:c=Get"]).await;
    assert_eq!(names(&viewer).await.len(), 6);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_team_sees_the_usage_of_its_own_applications_only() {
    let broker = Secured::start("").await;
    for (name, rights) in [
        ("own-reader", ["Topic:news=Sub", "Group:shop-news=Sub"]),
        (
            "own-sender",
            ["Topic:shop-*=Pub", "Topic:RMQ_SYS_TRACE_TOPIC=Pub"],
        ),
        (
            "foreign-reader",
            ["Topic:shop-orders=Sub", "Group:bank=Sub"],
        ),
        (
            "foreign-sender",
            ["Topic:shop-orders=Pub", "Topic:bank=Pub"],
        ),
        ("wider", ["Topic:s*=Pub", "Group:shop-news=Sub"]),
        ("watcher", ["Topic:shop-orders=Get", "Cluster:c=Get"]),
    ] {
        broker.user(name, &rights).await;
        broker.quota(User, name, &[(ReadBytesPerSecond, 1)]).await;
    }
    for (name, rights, expected) in [
        (
            "people",
            ["Topic:shop-*=Get", "Group:shop-*=Get"],
            "own-reader own-sender",
        ),
        ("app", ["Topic:shop-*=Sub", "Group:shop-*=Sub"], ""),
    ] {
        let client = broker.user(name, &rights).await;
        let usage = ok(broker
            .call_as(&client, Command::request(GET_QUOTA_USAGE))
            .await);
        let usage = QuotaUsageList::from_json(&usage.body).unwrap().usage;
        let names: Vec<_> = usage.into_iter().map(|it| it.name).collect();
        assert_eq!(names.join(" "), expected);
    }
}
