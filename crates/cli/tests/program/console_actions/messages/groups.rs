//! What the console and the CLI say about a group: its subscriptions, resets and dead letters.

use rmq_protocol::remoting::{Command, request_code};
use rmq_testing::blocking::eventually;
use serde_json::{Value, json};

use super::{Application, Console, column, send_back, text, with_orders};

/// Connects a consumer of `billing` to the broker that stored a message.
fn subscriber(at: &str, client: &str, model: &str, kind: &str, expression: &str) -> Application {
    let subscription =
        json!({ "topic": "orders", "expressionType": kind, "subString": expression });
    let heartbeat = json!({
        "clientID": client,
        "consumerDataSet": [{
            "groupName": "billing",
            "consumeType": "CONSUME_PASSIVELY",
            "messageModel": model,
            "subscriptionDataSet": [subscription],
        }],
    });
    let application = Application::at(at);
    application.call(Command::request(request_code::HEART_BEAT).with_body(heartbeat.to_string()));
    application
}

impl Console {
    fn state_of(&self, id: &str) -> Value {
        self.view(&format!("/message?id={id}"))["groups"][0]["state"].clone()
    }

    fn wait_for_clients(&self, count: usize) {
        eventually("the clients are counted", || {
            self.admin_json("group progress billing")[0]["members"]
                .as_array()
                .is_some_and(|members| members.len() == count)
        });
    }

    fn reset(&self, to: &str) {
        self.apply(
            &format!("/groups/billing/reset?topic=orders&to={to}"),
            "yes",
        );
    }
}

fn commit(at: &str, offset: &str) {
    let consumer = Application::at(at);
    let request = |code| {
        Command::request(code)
            .with_ext("consumerGroup", "billing")
            .with_ext("topic", "orders")
            .with_ext("queueId", "0")
    };
    consumer.call(request(request_code::UPDATE_CONSUMER_OFFSET).with_ext("commitOffset", offset));
}

#[test]
fn members_that_subscribe_differently_are_named_in_the_page_the_cli_and_the_log() {
    let mut cluster = with_orders(false);
    let id = cluster.send("body=one");
    let _first = subscriber(&id, "one", "CLUSTERING", "TAG", "paid || shipped");
    let _same = subscriber(&id, "two", "CLUSTERING", "TAG", "shipped||paid");
    assert_eq!(cluster.view("/groups/billing")["conflicts"], json!([]));

    let other = subscriber(&id, "three", "CLUSTERING", "TAG", "refunded");
    let clients = json!([["one", "two"], ["three"]]);
    let progress = &cluster.admin_json("group progress billing")[0];
    assert_eq!(column(&progress["conflicts"], "clients"), clients);
    for shown in [
        cluster.page("/groups/billing"),
        cluster.admin("group progress billing").unwrap(),
    ] {
        for part in ["subscribe differently", "paid || shipped", "refunded"] {
            assert!(shown.contains(part), "{part}: {shown}");
        }
    }
    let line = cluster.servers.brokers[0].said("subscribe differently");
    assert!(line.contains("three") && line.contains("paid"), "{line}");

    drop(other);
    cluster.wait_for_clients(2);
    assert_eq!(cluster.view("/groups/billing")["conflicts"], json!([]));
}

#[test]
fn progress_names_client_versions_and_claims_no_lag_for_a_broadcast_group() {
    let cluster = with_orders(false);
    let id = cluster.send("body=one");
    let consumer = subscriber(&id, "one", "BROADCASTING", "TAG", "*");
    let member = &cluster.admin_json("group progress billing")[0]["members"][0];
    let name = text(&cluster.view("/groups/billing")["clients"][0]["version"]);
    assert_eq!(member["versionName"], name);
    assert!(member["version"].is_number());
    let table = cluster.admin("group progress billing").unwrap();
    assert!(
        table.contains(&name) && table.contains("lag unknown"),
        "{table}"
    );

    drop(consumer);
    cluster.wait_for_clients(0);
    let progress = &cluster.admin_json("group progress billing")[0];
    assert_eq!(
        json!([progress["broadcasting"], progress["lag"]]),
        json!([true, null])
    );
    assert_eq!(cluster.view("/groups/billing")["backlog"], Value::Null);
}

#[test]
fn a_message_that_a_reset_skipped_is_not_called_consumed() {
    let cluster = Console::start(false);
    cluster.create_topic("orders");
    cluster.apply("/new-group?name=billing", "yes");
    let ids = ["read", "unread"].map(|body| cluster.send(&format!("body={body}")));
    cluster.finds("/messages?topic=orders", &["unread", "read"]);
    commit(&ids[0], "1");
    let states = || ids.each_ref().map(|id| cluster.state_of(id));
    cluster.reset("latest");
    assert_eq!(states(), ["consumed", "skipped"]);
    let groups = cluster.admin_json(&format!("message --id {} --groups", ids[1]));
    assert_eq!(groups[0]["groups"][0]["state"], "skipped");
    cluster.reset("earliest");
    assert_eq!(states(), ["waiting", "waiting"]);
    cluster.reset("latest");
    assert_eq!(states(), ["consumed", "skipped"]);
}

#[test]
fn a_reset_counts_only_what_the_group_subscribes_to_even_while_it_is_offline() {
    let cluster = with_orders(false);
    let id = cluster.send("body=a&tags=paid&properties=total=1");
    for _ in 0..2 {
        cluster.send("body=b&tags=open&properties=total=9");
    }
    cluster.finds("/messages?topic=orders", &["b", "b", "a"]);
    let preview = |to: &str| {
        cluster.view(&format!("/groups/billing/reset?topic=orders&to={to}"))["preview"].clone()
    };
    let consumer = subscriber(&id, "one", "CLUSTERING", "SQL92", "total > 5");
    assert_eq!(preview("latest")["skipped"], 2);
    drop(consumer);
    drop(subscriber(&id, "one", "CLUSTERING", "TAG", "paid"));
    cluster.wait_for_clients(0);
    assert_eq!(preview("latest")["skipped"], 1);
    cluster.reset("latest");
    assert_eq!(preview("earliest")["repeated"], 1);
    let dry = cluster.admin_json("offset reset -g billing -t orders --to first --dry-run");
    assert_eq!(dry[0]["repeated"], 1);
}

#[test]
fn the_cli_previews_a_reset_and_prints_the_old_offsets() {
    let cluster = with_orders(false);
    cluster.send("body=one");
    cluster.finds("/messages?topic=orders", &["one"]);
    let lag = || cluster.admin_json("group progress billing")[0]["lag"].clone();
    let moved = json!([{ "broker": "b", "queue": 0, "from": 0, "to": 1 }]);
    let reset = "offset reset -g billing -t orders --to last";
    let dry = &cluster.admin_json(&format!("{reset} --dry-run"))[0];
    assert_eq!((&dry["queues"], &dry["skipped"]), (&moved, &json!(1)));
    assert_eq!(lag(), 1);
    for wrong in [
        "-g nobody -t orders --to last",
        "-g billing -t orders -b b -q 7 --to last",
        "-g billing -t orders -b other -q 0 --to last",
        "-g billing -t orders -b b -q 0 --offset 99",
    ] {
        let dry = cluster.admin(&format!("offset reset {wrong} --dry-run"));
        assert!(dry.is_err(), "{wrong}: {dry:?}");
    }
    assert_eq!(cluster.admin_json(reset)[0]["queues"], moved);
    assert_eq!(lag(), 0);
    let table = cluster.admin(reset).unwrap();
    assert!(table.contains("OLD OFFSET"), "{table}");
}

#[test]
fn only_the_message_that_blocks_an_ordered_queue_is_skipped() {
    let cluster = with_orders(false);
    let ids = ["a", "b", "c"].map(|body| cluster.send(&format!("body={body}")));
    cluster.finds("/messages?topic=orders", &["c", "b", "a"]);
    let lock = r#"{"consumerGroup":"billing","clientId":"one",
        "mqSet":[{"topic":"orders","brokerName":"b","queueId":0}]}"#;
    let consumer = Application::at(&ids[0]);
    consumer.call(Command::request(request_code::LOCK_BATCH_MQ).with_body(lock));
    let page = cluster.page(&format!("/message?id={}", ids[0]));
    assert!(page.contains("Skip this message"), "{page}");

    let skip =
        |offset: u8| format!("/groups/billing/skip?topic=orders&broker=b&queue=0&offset={offset}");
    let states = || ids.each_ref().map(|id| cluster.state_of(id));
    cluster.confirm(&skip(1), 400);
    cluster.apply(&skip(0), "yes");
    cluster.confirm(&skip(0), 400);
    assert_eq!(states(), ["skipped", "waiting", "waiting"]);

    let command = "offset skip -g billing -t orders -b b -q 0 --offset";
    let refusal = cluster.admin(&format!("{command} 2")).unwrap_err();
    assert!(refusal.contains("offset 1"), "{refusal}");
    cluster.admin(&format!("{command} 1 --dry-run")).unwrap();
    cluster.run_command_of(&skip(1));
    assert_eq!(states(), ["skipped", "skipped", "waiting"]);
}

#[test]
fn resent_dead_letters_are_marked_and_can_be_left_out() {
    let cluster = with_orders(false);
    for body in ["a", "b", "c"] {
        send_back(&cluster.send(&format!("body={body}")), "-1");
    }
    let list = "/dead-letters/billing?order=asc";
    cluster.finds(list, &["a", "b", "c"]);
    let letters = || cluster.view(list)["results"]["messages"].clone();
    let id = text(&letters()[0]["offsetId"]);
    let resend = "/dead-letters/billing/resend?destination=topic";
    cluster.confirm(&format!("{resend}&id={id}"), 200);
    cluster.confirm("/dead-letters/billing/resend?all=true", 207);
    let marks = json!([true, false, false]);
    assert_eq!(column(&letters(), "resent"), marks);
    assert_eq!(
        column(&cluster.admin_json("dlq list billing"), "resent"),
        marks
    );
    let letter = cluster.view(&format!("/message?id={id}"));
    assert_eq!(letter["message"]["resent"], true);

    let preview = |more: &str| cluster.view(&format!("{resend}&all=true{more}"))["preview"].clone();
    assert_eq!(preview("")["alreadyResent"], 1);
    assert_eq!(preview("&skipResent=true")["count"], 2);
    cluster.run_command_of(&format!("{resend}&all=true&skipResent=true"));
    assert_eq!(column(&letters(), "resent"), json!([true, true, true]));
    cluster.finds("/messages?topic=orders", &["c", "b", "a", "c", "b", "a"]);

    let by_producer = format!(
        "dlq resend billing --id {}",
        text(&letters()[0]["uniqueId"])
    );
    eventually("the producer's ID names a dead letter", || {
        let line = format!("{by_producer} --destination topic --dry-run");
        cluster.admin(&line).is_ok()
    });
}
