//! Who may write and read light queues.

use rmq_protocol::remoting::request_code as code;

use super::{Secured, pull, send};
use crate::tests::{
    light::{A, DEVICE, DISPATCH, LITE, QUEUE},
    ok, refused,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lite_topic_has_the_permissions_of_its_parent_and_another_light_queue_its_own() {
    let broker = Secured::start("").await;
    for topic in ["T", "Secret"] {
        ok(broker.retain(topic, "+message.type=LITE").await);
    }
    let app = broker.user("app", &["Topic:T=All", "Group:G=Sub"]).await;
    let mqtt = ["Topic:T=Pub", "Topic:%LMQ%*=All", "Group:%LMQ%*=Sub"];
    let mqtt = broker.user("mqtt", &mqtt).await;
    let with = |name: &str, value: &str| send("T").with_ext("i", format!("{name}\u{1}{value}"));
    ok(broker.call_as(&app, with(LITE, "a")).await);
    ok(broker.call_as(&app, pull("G", A)).await);
    ok(broker.call_as(&mqtt, with(DISPATCH, QUEUE)).await);
    ok(broker.call_as(&mqtt, pull(DEVICE, QUEUE)).await);
    let by_field = pull("G", "Secret").with_ext("liteTopic", "a");
    for (user, request, response, cause) in [
        (&app, with(DISPATCH, QUEUE), 16, "Topic:%LMQ%q"),
        (&app, pull("G", QUEUE), 16, "Topic:%LMQ%q"),
        (&app, pull(DEVICE, A), 16, "Group:%LMQ%"),
        (&app, by_field, 16, "Topic:Secret"),
        (
            &mqtt,
            with(DISPATCH, "%LMQ%$Secret$a"),
            13,
            "sent to that topic",
        ),
        (&mqtt, pull(DEVICE, "%LMQ%$Secret$a"), 16, "Topic:Secret"),
    ] {
        refused(&broker.call_as(user, request).await, response, cause);
    }
    assert_eq!(broker.shared().store.light_queue_count(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shorter_expiration_needs_the_right_to_delete_the_parent() {
    let broker = Secured::start("").await;
    ok(broker
        .retain("T", "+message.type=LITE,+lite.topic.expiration=60")
        .await);
    let editor = broker.user("editor", &["Topic:T=Update"]).await;
    let set = |minutes: i32| {
        rmq_protocol::remoting::Command::request(code::UPDATE_AND_CREATE_TOPIC)
            .with_ext("topic", "T")
            .with_ext("defaultTopic", "TBW102")
            .with_ext("readQueueNums", "1")
            .with_ext("writeQueueNums", "1")
            .with_ext("perm", "6")
            .with_ext("topicFilterType", "SINGLE_TAG")
            .with_ext("order", "false")
            .with_ext("attributes", format!("+lite.topic.expiration={minutes}"))
    };
    refused(
        &broker.call_as(&editor, set(30)).await,
        16,
        "removes lite topics",
    );
    ok(broker.call_as(&editor, set(-1)).await);
    refused(
        &broker.call_as(&editor, set(600)).await,
        16,
        "removes lite topics",
    );
}
