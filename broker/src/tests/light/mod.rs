//! Light queues on one broker, and what their tests share.

mod durable;
mod read;
mod send;
mod views;

use rmq_protocol::remoting::{Command, request_code as code};

use super::{TestBroker, ok};

pub(super) const LITE: &str = "__LITE_TOPIC";
pub(super) const DISPATCH: &str = "INNER_MULTI_DISPATCH";
/// The lite topic `a` of `T`.
pub(super) const A: &str = "%LMQ%$T$a";
pub(super) const QUEUE: &str = "%LMQ%q";
/// The group of an MQTT client.
pub(super) const DEVICE: &str = "%LMQ%GID@@@10.0.0.1:7";

impl TestBroker {
    /// Creates the parent topic `T` and the group `G`.
    pub(super) async fn add_parent(&self) {
        ok(self.retain("T", "+message.type=LITE").await);
        self.group("G").await;
    }

    /// Sends messages through `T` into light queues.
    pub(super) async fn dispatch(&self, queues: &str, bodies: &[&str]) {
        for body in bodies {
            ok(self.send_to(("T", 0), body, &[(DISPATCH, queues)]).await);
        }
    }

    pub(super) async fn light_bodies(&self, queue: &str) -> Vec<String> {
        self.pull("TOOLS_CONSUMER", (queue, 0), 0).await.bodies
    }

    /// The offset that a group has stored.
    pub(super) async fn light_offset(&self, group: &str, queue: &str) -> Option<i64> {
        let fields = [
            ("consumerGroup", group),
            ("topic", queue),
            ("queueId", "0"),
            ("setZeroIfNotFound", "false"),
        ];
        let response = self.ask_with(code::QUERY_CONSUMER_OFFSET, &fields).await;
        (response.code != 22).then(|| offset_in(response))
    }

    pub(super) async fn light_end(&self, queue: &str) -> i64 {
        let fields = [("topic", queue), ("queueId", "0")];
        offset_in(self.ask_with(code::GET_MAX_OFFSET, &fields).await)
    }
}

fn offset_in(response: Command) -> i64 {
    ok(response).ext.get("offset").unwrap().parse().unwrap()
}

async fn with_parent(lines: &str) -> TestBroker {
    let broker = TestBroker::start_with(lines).await;
    broker.add_parent().await;
    broker
}
