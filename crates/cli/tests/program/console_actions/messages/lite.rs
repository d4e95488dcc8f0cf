//! Lite topics in the console, and their dead letters.

use rmq_protocol::body::{LiteSubscription, LiteSubscriptionCtl};
use rmq_testing::blocking::eventually;

use super::*;

/// A client ID that must stay text in a page.
const CLIENT: &str = "<b>agent</b>";

/// The parent `orders` with the lite group `billing`, and two messages in the lite topic `s1`. Returns the offset ID
/// of the first.
fn with_session(acl: bool) -> (Console, String) {
    let cluster = Console::start(acl);
    cluster.apply(
        "/new-topic?name=orders&queues=4&type=LITE&liteExpiry=12h",
        "yes",
    );
    eventually("the topic has a route", || {
        cluster.status("/topics/orders") == 200
    });
    cluster.apply("/new-group?name=billing&liteParent=orders", "yes");
    let id = cluster.send("body=one&liteTopic=s1");
    cluster.send("body=%3Ci%3Etwo&liteTopic=s1");
    cluster.holds("s1", &["one", "<i>two"]);
    (cluster, id)
}

impl Console {
    #[track_caller]
    fn holds(&self, lite: &str, bodies: &[&str]) {
        let path = format!("/topics/orders/lite?name={lite}");
        eventually(&path, || {
            column(&self.view(&path)["messages"], "preview") == json!(bodies)
        });
    }
}

#[test]
fn a_lite_topic_is_found_with_its_subscribers_ranked_by_lag_and_reset() {
    let (cluster, id) = with_session(false);
    let subscription = LiteSubscription {
        client_id: CLIENT.to_owned(),
        group: "billing".to_owned(),
        topic: "orders".to_owned(),
        lite_topic_set: ["s1".to_owned(), "s2".to_owned()].into(),
        ..LiteSubscription::default()
    };
    let body = LiteSubscriptionCtl {
        subscription_set: vec![subscription],
    };
    let application = Application::at(&id);
    application
        .call(Command::request(request_code::LITE_SUBSCRIPTION_CTL).with_body(body.to_json()));

    let summary = json!({"count": 1, "expiry": "12h", "groups": ["billing"], "gaps": []});
    assert_eq!(cluster.view("/topics/orders")["lite"], summary);
    assert_eq!(cluster.view("/groups/billing")["liteParent"], "orders");
    let group = || cluster.view("/topics/orders/lite?name=s1")["brokers"][0]["groups"][0].clone();
    assert_eq!(
        (&group()["subscribers"], &group()["lag"]),
        (&json!([CLIENT]), &json!(2))
    );
    let client = "/groups/billing/lite-client?id=%3Cb%3Eagent%3C/b%3E";
    assert_eq!(
        cluster.view(client)["brokers"][0]["liteTopics"],
        json!(["s1", "s2"])
    );
    let printed = cluster.admin_json(&format!("lite client billing {CLIENT} --max 1"));
    assert_eq!(printed[0]["brokers"][0]["subscriptions"], 2);
    for path in ["/topics/orders/lite?name=s1", client] {
        let page = cluster.page(path);
        assert!(page.contains("&lt;b&gt;agent") && !page.contains("<b>") && !page.contains("<i>"));
    }
    for by in ["count", "age"] {
        eventually("the lag is ranked", || {
            let lags = &cluster.view(&format!("/groups/billing/lite?by={by}"))["lags"];
            lags["lag"] == 2 && lags["liteTopics"][0]["liteTopic"] == "s1"
        });
    }
    assert!(
        cluster
            .page("/topics/orders/lite?name=s3")
            .contains("No such lite topic")
    );
    assert_eq!(cluster.status("/topics/orders/lite?name=%3Cb%3E"), 400);

    let reset = "/groups/billing/lite-reset?name=s1&to=";
    assert_eq!(
        cluster.view(&format!("{reset}latest"))["preview"]["skipped"],
        2
    );
    cluster.apply(&format!("{reset}latest"), "yes");
    assert_eq!(group()["lag"], 0);
    cluster.run_command_of(&format!("{reset}offset&offset=1"));
    assert_eq!(group()["lag"], 1);
    assert_eq!(cluster.status(&format!("{reset}offset&offset=9")), 400);
}

#[test]
fn a_shorter_expiry_asks_for_the_name_and_a_binding_is_edited_and_removed() {
    let (cluster, _) = with_session(false);
    let expiry = |value: &str| format!("/topics/orders/lite-expiry?expiry={value}");
    assert_eq!(cluster.view(&expiry("1d"))["askForName"], false);
    assert_eq!(cluster.view(&expiry("1h"))["askForName"], true);
    cluster.apply(&expiry("1h"), "orders");
    cluster.run_command_of(&expiry("30m"));
    assert_eq!(cluster.view("/topics/orders")["lite"]["expiry"], "30m");

    let binding = || cluster.view("/groups/billing/edit")["preview"]["settings"]["lite"].clone();
    cluster.run_command_of("/groups/billing/edit?liteMode=Exclusive&liteMaxSubscriptions=5");
    assert_eq!(
        (&binding()["mode"], &binding()["maxSubscriptionsPerClient"]),
        (&json!("Exclusive"), &json!(5))
    );
    cluster.run_command_of("/groups/billing/edit?liteParent=none&liteMode=Exclusive");
    assert_eq!(binding(), Value::Null);
}

#[test]
fn a_dead_letter_returns_to_its_lite_topic_and_to_other_groups_only_on_request() {
    let (cluster, id) = with_session(false);
    send_back(&id, "-1");
    eventually("the dead letter is resent", || {
        cluster
            .admin("dlq resend billing --all")
            .is_ok_and(|it| it.contains("to orders"))
    });
    cluster.holds("s1", &["one", "<i>two", "one"]);

    cluster.apply("/new-group?name=audit&liteParent=orders", "yes");
    let letters =
        cluster.view("/dead-letters/billing/resend?all=true")["preview"]["letters"].to_string();
    assert!(
        letters.contains("group audit would also receive"),
        "{letters}"
    );
    assert!(cluster.admin("dlq resend billing --all").is_err());
    cluster
        .admin("dlq resend billing --all --destination topic")
        .unwrap();
    cluster.holds("s1", &["one", "<i>two", "one", "one"]);
}

#[test]
fn a_user_sees_lite_topics_by_the_permissions_on_their_parent_and_on_each_group() {
    let (mut cluster, _) = with_session(true);
    cluster.apply("/new-user?name=app&password=app-password", "yes");
    cluster.user = APP;
    assert_eq!(cluster.status("/topics/orders/lite?name=s1"), 403);
    cluster.user = super::super::ROOT;
    cluster.apply(
        "/users/app/grant?resource=Topic:orders&actions=Get&actions=Update",
        "yes",
    );
    cluster.user = APP;
    assert_eq!(
        cluster.view("/topics/orders/lite?name=s1")["brokers"][0]["maxOffset"],
        2
    );
    for path in ["/topics/orders", "/topics/orders/lite?name=s1"] {
        assert!(!cluster.page(path).contains("billing"), "{path}");
    }
    for path in [
        "/groups/billing/lite",
        "/groups/billing/lite-reset?name=s1&to=latest",
        "/topics/orders/lite-expiry?expiry=1h",
    ] {
        assert_eq!(cluster.status(path), 403, "{path}");
    }
}

#[test]
fn a_dead_letter_is_not_resent_into_the_queues_of_others_that_it_names() {
    let (cluster, id) = with_session(false);
    cluster.apply("/new-topic?name=theirs&queues=1&type=LITE", "yes");
    send_back(&id, "-1");
    let forge = |properties: &str| {
        let line = format!("send %DLQ%billing forged -p RETRY_TOPIC={properties}");
        eventually("the letter is stored", || cluster.admin(&line).is_ok());
    };
    forge("orders -p INNER_MULTI_DISPATCH=%LMQ%$orders$s1");
    cluster
        .admin("dlq resend billing --all --destination topic")
        .unwrap();
    cluster.holds("s1", &["one", "<i>two", "one"]);
    forge("theirs -p __LITE_TOPIC=s1");
    let plan = cluster
        .view("/dead-letters/billing/resend?all=true")
        .to_string();
    assert!(plan.contains("is bound to orders"), "{plan}");
}

#[test]
fn a_wildcard_is_set_and_one_lite_topic_is_deleted_from_its_page() {
    let (cluster, _) = with_session(false);
    cluster.run_command_of("/groups/billing/edit?liteWildcard=true");
    let settings = &cluster.view("/groups/billing/edit")["preview"]["settings"];
    assert_eq!(settings["lite"]["wildcard"], true);
    assert!(
        cluster
            .page("/topics/orders/lite?name=s1")
            .contains("%25LMQ%25%24orders%24s1")
    );
    let delete = "/topics/%25LMQ%25%24orders%24s1/delete";
    assert_eq!(
        cluster.view(delete)["preview"]["holdings"][0]["messages"],
        2
    );
    cluster.apply(delete, "%LMQ%$orders$s1");
    cluster.holds("s1", &[]);
}

#[test]
fn pages_that_read_a_topic_take_a_light_queue() {
    const QUEUE: &str = "%25LMQ%25a%23";
    let (cluster, _) = with_session(false);
    cluster.apply("/new-group?name=sensors", "yes");
    cluster
        .admin("send orders measured -p INNER_MULTI_DISPATCH=%LMQ%a#")
        .unwrap();
    assert_eq!(cluster.view(&format!("/topics/{QUEUE}"))["messages"], 1);
    assert!(
        !cluster
            .page(&format!("/topics/{QUEUE}"))
            .contains("Retention")
    );
    assert!(
        cluster
            .page(&format!("/messages?topic={QUEUE}"))
            .contains("measured")
    );
    cluster.apply(
        &format!("/groups/sensors/reset?topic={QUEUE}&to=earliest"),
        "yes",
    );
    let message = cluster.view(&format!("/message?topic={QUEUE}&queue=0&offset=0"));
    assert_eq!(message["groups"][0]["group"], "sensors");
    assert_eq!(cluster.view("/groups/sensors")["queues"][0]["ready"], 1);
    assert!(cluster.page("/groups/sensors").contains("All light queues"));
}
