//! Where a request of a 4.x client goes, whose broker and NameServer the proxy is.
//!
//! **Invariant:** a request that names its broker goes to that broker's master and to no other; one
//! that does not goes to the only master there is, or is refused. What the Java proxy serves is
//! served, and assignments and replies with it.

use std::time::Duration;

use rmq_protocol::body::LockBatchRequest;
use rmq_protocol::remoting::{Command, request_code as code};
use rmq_requests::{Via, via};

/// Time for a request beside what it asks to wait for.
const WITHIN: Duration = Duration::from_secs(10);
/// Longest wait that a client can ask for.
const WAIT_MAX_MILLIS: u64 = 300_000;

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// To the NameServers: the route of a topic, in which the proxy stands for every broker.
    Route(String),
    /// To a broker's master.
    Broker {
        /// As the client names it.
        name: Option<String>,
        /// The topic that the request is about, if it says so.
        topic: Option<String>,
    },
    /// To the master that has these queues.
    Queues(String),
    /// To all masters: every one knows who is there.
    Everywhere,
    /// To any master: all know the same.
    Anywhere,
    /// To nobody: it is not served here.
    Nowhere,
}

/// Where a request goes.
pub(crate) fn way(request: &Command) -> Way {
    let field = |name: &str| {
        let text = request.ext.get(name).filter(|text| !text.is_empty());
        text.map(str::to_owned)
    };
    let broker = |name: &str, topic: &str| Way::Broker {
        name: field(name),
        topic: field(topic),
    };
    if request.code == code::GET_ROUTEINFO_BY_TOPIC {
        return Way::Route(field("topic").unwrap_or_default());
    }
    match via(request.code) {
        Via::Named | Via::Waiting(_) => broker("bname", "topic"),
        Via::NamedIn(name, topic) => broker(name, topic),
        Via::Queues => {
            let asked = LockBatchRequest::from_json(&request.body);
            let queues = asked.map(|it| it.mq_set).unwrap_or_default();
            // Clients lock broker by broker.
            let first = queues.into_iter().next();
            Way::Queues(first.map(|queue| queue.broker_name).unwrap_or_default())
        }
        Via::Everywhere => Way::Everywhere,
        Via::Anywhere => Way::Anywhere,
        Via::Nowhere => Way::Nowhere,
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

    use super::*;

    #[test]
    fn requests_go_to_the_broker_they_name() {
        let sent = Command::request(code::SEND_MESSAGE_V2)
            .with_ext("b", "t")
            .with_ext("n", "a");
        let (name, topic) = (Some("a".to_owned()), Some("t".to_owned()));
        let there = Way::Broker {
            name,
            topic: topic.clone(),
        };
        assert_eq!(way(&sent), there);
        let pull = Command::request(code::PULL_MESSAGE)
            .with_ext("topic", "t")
            .with_ext("bname", "a")
            .with_ext("suspendTimeoutMillis", "15000");
        assert_eq!(way(&pull), there);
        assert_eq!(within(&pull), Duration::from_secs(25));
        let old = Command::request(code::GET_MAX_OFFSET).with_ext("topic", "t");
        assert_eq!(way(&old), Way::Broker { name: None, topic });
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
        assert_eq!(way(&lock), Way::Queues("a".into()));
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
            assert_eq!(way(&Command::request(code)), Way::Nowhere);
        }
    }
}
