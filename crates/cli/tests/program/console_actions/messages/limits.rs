//! Field filters, the reset of one queue, retention and quotas, in the console and by its command lines.

use rmq_testing::blocking::eventually;
use serde_json::json;

use super::{APP, Console, column, text, with_orders};

#[test]
fn the_console_and_the_cli_select_the_same_messages_by_a_json_field() {
    let cluster = with_orders(false);
    for body in ["%7B%22n%22:5%7D", "n=50", "%7B%22n%22:50%7D"] {
        cluster.send(&format!("body={body}"));
    }
    let path = "/messages?topic=orders&field=n%3E10";
    cluster.finds(path, &[r#"{"n":50}"#]);
    let view = cluster.view(path);
    assert_eq!(view["results"]["scanned"], 3);
    assert!(text(&view["command"]).contains("--from earliest --field 'n>10'"));
    let found = cluster.admin_json("message -t orders --from 1d --field n>10");
    assert_eq!(column(&found, "body"), json!([r#"{"n":50}"#]));
    assert_eq!(cluster.status("/messages?topic=orders&field=n%3E"), 400);
    let error = cluster
        .admin("message -t orders --from 1d --field n>")
        .unwrap_err();
    assert!(error.contains("at character 3"), "{error}");
}

#[test]
fn a_reset_of_one_queue_leaves_the_others_and_refuses_an_offset_outside_it() {
    let cluster = with_orders(false);
    cluster.apply("/topics/orders/edit?readQueues=2&writeQueues=2", "yes");
    eventually("the route has both queues", || {
        cluster.status("/messages?topic=orders&queue=1") == 200
    });
    for queue in [0, 0, 1, 1] {
        cluster.send(&format!("body=x&broker=b&queue={queue}"));
    }
    cluster.apply("/groups/billing/reset?topic=orders&to=earliest", "yes");
    let ready = || column(&cluster.view("/groups/billing")["queues"], "ready");
    eventually("the messages are indexed", || ready() == json!([2, 2]));

    let reset = |rest: &str| format!("/groups/billing/reset?topic=orders&{rest}");
    let to_end = reset("broker=b&queue=1&to=latest");
    assert_eq!(cluster.view(&to_end)["preview"]["skipped"], 2);
    cluster.apply(&to_end, "yes");
    assert_eq!(ready(), json!([2, 0]));
    cluster.run_command_of(&reset("broker=b&queue=1&to=offset&offset=1"));
    assert_eq!(ready(), json!([2, 1]));
    for (rest, status) in [
        ("broker=b&queue=1&to=offset&offset=3", 400),
        ("broker=b&queue=1&to=latest&offset=1", 400),
        ("to=offset&offset=1", 400),
        ("queue=1&to=latest", 400),
        ("broker=b&queue=2&to=latest", 404),
        ("broker=c&queue=0&to=latest", 404),
    ] {
        cluster.confirm(&reset(rest), status);
    }
    assert_eq!(ready(), json!([2, 1]));
}

#[test]
fn a_shorter_retention_needs_the_name_and_the_permission_to_delete() {
    let mut cluster = with_orders(true);
    cluster.send("body=one");
    let set = |to: &str| format!("/topics/orders/retention?retention={to}");
    eventually("the message counts", || {
        cluster.view(&set("2h"))["preview"]["effect"]["keptMessages"] == 1
    });
    cluster.confirm(&set("2h"), 400);
    cluster.apply(&set("2h"), "orders");
    let retention = &cluster.view("/topics/orders")["retention"];
    assert_eq!(retention["millis"], 7_200_000);
    assert!(retention["oldestMessageAt"].is_i64(), "{retention}");
    assert_eq!(cluster.view(&set("120m"))["preview"]["unchanged"], true);
    for refused in ["soon", "400d"] {
        assert_eq!(cluster.status(&set(refused)), 400, "{refused}");
    }

    cluster.apply("/new-user?name=app&password=app-password", "yes");
    let grant = "/users/app/grant?resource=Topic:orders&actions=Get&actions=Create&actions=Update";
    cluster.apply(grant, "yes");
    cluster.user = APP;
    assert_eq!(cluster.status(&set("1h")), 403);
    cluster.apply(&set("default"), "yes");
    assert_eq!(cluster.view("/topics/orders")["retention"]["source"], "Log");
}

fn quotas(cluster: &Console) -> serde_json::Value {
    column(&cluster.view("/quotas")["quotas"], "quota")
}

#[test]
fn the_command_lines_of_retention_and_quotas_make_the_same_changes() {
    let cluster = with_orders(false);
    cluster.send("body=one");
    cluster.run_command_of("/topics/orders/retention?retention=1h");
    assert_eq!(
        cluster.view("/topics/orders")["retention"]["millis"],
        3_600_000
    );

    let topic = "kind=Topic&name=orders";
    cluster.run_command_of(&format!(
        "/quotas/set?{topic}&sendMessagesPerSecond=9&readBytesPerSecond=1Ki"
    ));
    cluster.apply(
        &format!("/quotas/set?{topic}&sendMessagesPerSecond=none&sendBytesPerSecond=7"),
        "yes",
    );
    assert_eq!(
        quotas(&cluster),
        json!([{"sendBytesPerSecond": 7, "readBytesPerSecond": 1024}])
    );
    let usage = &cluster.view("/topics/orders")["usage"]["rows"];
    assert!(
        column(usage, "allowed")
            .as_array()
            .unwrap()
            .contains(&json!(7)),
        "{usage}"
    );
    for wrong in [
        "connections=1",
        "sendBytesPerSecond=0",
        "sendBytesPerSecond=many",
    ] {
        cluster.confirm(
            &format!("/quotas/set?{topic}&readBytesPerSecond=5&{wrong}"),
            400,
        );
    }
    cluster.run_command_of(&format!("/quotas/delete?{topic}"));
    assert_eq!(quotas(&cluster), json!([]));
    assert_eq!(cluster.status(&format!("/quotas/delete?{topic}")), 404);
    assert_eq!(cluster.status("/quotas/set?kind=User"), 400);
}

#[test]
fn a_user_sees_its_own_quota_but_no_others_and_cannot_change_it() {
    let mut cluster = with_orders(true);
    cluster.apply("/new-user?name=app&password=app-password", "yes");
    for subject in [
        "kind=User&name=app",
        "kind=Topic&name=orders",
        "kind=ConsumerGroup&name=billing",
    ] {
        cluster.apply(
            &format!("/quotas/set?{subject}&readMessagesPerSecond=5"),
            "yes",
        );
    }
    assert_eq!(cluster.view("/users/app")["usage"]["rows"][0]["allowed"], 5);
    assert_eq!(
        cluster.view("/groups/billing")["usage"]["rows"][0]["allowed"],
        5
    );
    cluster.user = APP;
    assert_eq!(
        column(&cluster.view("/quotas")["quotas"], "name"),
        json!(["app"])
    );
    cluster.confirm("/quotas/delete?kind=User&name=app", 403);
    assert_eq!(quotas(&cluster), json!([{"readMessagesPerSecond": 5}]));
}

#[test]
fn hiding_unread_messages_is_previewed_confirmed_by_name_and_shown_on_the_map() {
    let cluster = with_orders(false);
    cluster.apply("/topics/orders/edit?readQueues=2&writeQueues=2", "yes");
    eventually("the route has both queues", || {
        cluster.status("/messages?topic=orders&queue=1") == 200
    });
    cluster.send("body=x&broker=b&queue=1");
    cluster.apply("/groups/billing/reset?topic=orders&to=earliest", "yes");
    let fewer = "/topics/orders/edit?readQueues=1&writeQueues=1";
    for path in [
        fewer,
        "/topics/orders/edit?permission=WriteOnly",
        "/topics/orders/delete",
        "/groups/billing/delete",
    ] {
        let view = cluster.view(path);
        assert_eq!(
            column(&view["preview"]["holdings"], "kind"),
            json!(["Unread"])
        );
        let (_, page) = cluster.request(&format!("GET {path}"), "");
        assert!(page.contains(r#"id="holdings""#), "{page}");
        assert!(!page.contains("Stored messages") && !page.contains(r#"data-stat="lag""#));
        assert_eq!(view["askForName"], true);
    }
    cluster.apply(fewer, "orders");
    eventually("the map names the topic", || {
        let (_, page) = cluster.request("GET /", "");
        page.contains("Topic orders has messages hidden beyond its read queues: 1.")
    });
}
