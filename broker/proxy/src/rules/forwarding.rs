//! Where a request of a 4.x client goes, whose broker and NameServer the proxy is.
//!
//! **Invariant:** a request that names its broker goes to that broker's master and to no other; one
//! that does not goes to the only master there is, or is refused. What the Java proxy serves is
//! served, and assignments and replies with it.

use std::time::Duration;

use rmq_protocol::body::LockBatchRequest;
use rmq_protocol::remoting::Command;
use rmq_requests::{Via, via};

/// Time for a request beside what it asks to wait for.
const WITHIN: Duration = Duration::from_secs(10);
/// Longest wait that a client can ask for.
const WAIT_MAX_MILLIS: u64 = 300_000;

/// The broker and the topic that a request for one master names, as far as it does.
pub(crate) fn target(request: &Command) -> (Option<String>, Option<String>) {
    let field = |name: &str| {
        let text = request.ext.get(name).filter(|text| !text.is_empty());
        text.map(str::to_owned)
    };
    match via(request.code) {
        Via::Named | Via::Waiting(_) => (field("bname"), field("topic")),
        Via::NamedIn(name, topic) => (field(name), field(topic)),
        Via::Queues => {
            let asked = LockBatchRequest::from_json(&request.body);
            let queues = asked.map(|it| it.mq_set).unwrap_or_default();
            // Clients lock broker by broker.
            let first = queues.into_iter().next().map(|queue| queue.broker_name);
            (Some(first.unwrap_or_default()), None)
        }
        Via::Everywhere | Via::Anywhere | Via::Nowhere => (None, None),
    }
}

/// How long a broker may take for a request.
pub(crate) fn within(request: &Command) -> Duration {
    let Via::Waiting(asked) = via(request.code) else {
        return WITHIN;
    };
    let wait = request.ext.get(asked).and_then(|text| text.parse().ok());
    WITHIN + Duration::from_millis(wait.unwrap_or(0).min(WAIT_MAX_MILLIS))
}

#[cfg(test)]
mod tests {
    use rmq_protocol::body::MessageQueue;
    use rmq_protocol::remoting::request_code as code;

    use super::*;

    #[test]
    fn requests_go_to_the_broker_they_name() {
        let sent = Command::request(code::SEND_MESSAGE_V2)
            .with_ext("b", "t")
            .with_ext("n", "a");
        let (name, topic) = (Some("a".to_owned()), Some("t".to_owned()));
        let there = (name, topic.clone());
        assert_eq!(target(&sent), there);
        let pull = Command::request(code::PULL_MESSAGE)
            .with_ext("topic", "t")
            .with_ext("bname", "a")
            .with_ext("suspendTimeoutMillis", "15000");
        assert_eq!(target(&pull), there);
        assert_eq!(within(&pull), Duration::from_secs(25));
        let old = Command::request(code::GET_MAX_OFFSET).with_ext("topic", "t");
        assert_eq!(target(&old), (None, topic));
    }

    #[test]
    fn locks_go_to_the_broker_of_their_queues() {
        let asked = LockBatchRequest {
            mq_set: vec![MessageQueue {
                broker_name: "a".into(),
                queue_id: 1,
                topic: "t".into(),
            }],
            ..LockBatchRequest::default()
        };
        let lock = Command::request(code::LOCK_BATCH_MQ).with_body(asked.to_json());
        assert_eq!(target(&lock), (Some("a".into()), None));
    }

    #[test]
    fn no_wait_is_longer_than_its_bound() {
        let pop = Command::request(code::POP_MESSAGE).with_ext("pollTime", "99999999999");
        assert_eq!(within(&pop), Duration::from_secs(310));
        let bad = Command::request(code::POP_MESSAGE).with_ext("pollTime", "-5");
        assert_eq!(within(&bad), WITHIN);
    }

    #[test]
    fn administration_is_not_served_here() {
        for code in [code::UPDATE_AND_CREATE_TOPIC, code::REGISTER_BROKER, -1] {
            assert_eq!(via(code), Via::Nowhere);
        }
    }
}
