//! What can go wrong, one enum per family of calls; every one names the address or the name it is
//! about.
//!
//! **Invariant:** `is_retryable` is true only when the same call may succeed later without anybody
//! changing anything. What to do next is told by the surface that prints, not here.

use rmq_net::CallError;
use rmq_protocol::{
    header::FieldError,
    java_properties::PropertiesError,
    json::JsonError,
    message::{HexError, RecordError},
    remoting::response_code,
};
use rmq_types::{GroupName, TopicName};

/// One request to one address that did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    /// No answer came.
    #[error(transparent)]
    NoAnswer(#[from] CallError),
    /// The server answered with an error code.
    #[error("{addr} rejected request {request} with {} ({code}){}", response_code::name(*code), after(": ", remark.trim()))]
    Refused {
        /// Who refused.
        addr: String,
        /// The request code.
        request: i32,
        /// The response code.
        code: i32,
        /// What the server said about it.
        remark: String,
    },
    /// The answer's header lacks a field or has a wrong one.
    #[error("{addr} responded to request {request} with a malformed header: {source}")]
    Header {
        /// Who answered.
        addr: String,
        /// The request code.
        request: i32,
        /// What is wrong.
        source: FieldError,
    },
    /// The answer's body is not what the request asks for.
    #[error("{addr} responded to request {request} with a malformed body: {source}")]
    Body {
        /// Who answered.
        addr: String,
        /// The request code.
        request: i32,
        /// What is wrong.
        source: JsonError,
    },
    /// The answer's body holds no message records. Corruption, or a broker of another kind.
    #[error("{addr} responded to request {request} with a malformed message record: {source}")]
    Record {
        /// Who answered.
        addr: String,
        /// The request code.
        request: i32,
        /// What is wrong.
        source: RecordError,
    },
    /// The answer's body is no properties text.
    #[error("{addr} responded to request {request} with a malformed configuration: {source}")]
    Properties {
        /// Who answered.
        addr: String,
        /// The request code.
        request: i32,
        /// What is wrong.
        source: PropertiesError,
    },
    /// The broker group has no master now: there is nobody to ask.
    #[error("broker group {broker} has no master")]
    NoMaster {
        /// The group's name.
        broker: String,
    },
}

/// A part of a message with what introduces it; nothing if the part is empty.
fn after(intro: &str, part: &str) -> String {
    if part.is_empty() {
        String::new()
    } else {
        format!("{intro}{part}")
    }
}

/// Errors in parentheses, to end a message; nothing if there are none.
pub(crate) fn in_parentheses(causes: &[AskError]) -> String {
    let causes: Vec<_> = causes.iter().map(ToString::to_string).collect();
    if causes.is_empty() {
        String::new()
    } else {
        format!(" ({})", causes.join("; "))
    }
}

impl AskError {
    pub(crate) fn no_master(broker: &str) -> Self {
        Self::NoMaster {
            broker: broker.to_owned(),
        }
    }

    /// The response code, if a server refused.
    #[must_use]
    pub fn code(&self) -> Option<i32> {
        let Self::Refused { code, .. } = self else {
            return None;
        };
        Some(*code)
    }

    /// True when the server denied the request for lack of a permission.
    #[must_use]
    pub fn is_denial(&self) -> bool {
        self.code() == Some(response_code::NO_PERMISSION)
    }

    /// True when the server does not know the request, as Java's servers do not know ours.
    #[must_use]
    pub fn is_unsupported(&self) -> bool {
        self.code() == Some(response_code::REQUEST_CODE_NOT_SUPPORTED)
    }

    /// True when the request certainly had no effect, so that it may be made elsewhere.
    #[must_use]
    pub fn is_unsent(&self) -> bool {
        match self {
            Self::NoAnswer(error) => error.is_unsent(),
            Self::NoMaster { .. } => true,
            Self::Refused { .. }
            | Self::Header { .. }
            | Self::Body { .. }
            | Self::Record { .. }
            | Self::Properties { .. } => false,
        }
    }

    /// True when the same request may succeed a little later.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::NoAnswer(_) | Self::NoMaster { .. } => true,
            Self::Refused { code, .. } => matches!(
                *code,
                response_code::SYSTEM_BUSY
                    | response_code::SERVICE_NOT_AVAILABLE
                    | response_code::SLAVE_NOT_AVAILABLE
                    | response_code::FLOW_CONTROL
                    | response_code::GO_AWAY
            ),
            Self::Header { .. }
            | Self::Body { .. }
            | Self::Record { .. }
            | Self::Properties { .. } => false,
        }
    }
}

/// A question to the NameServers that failed.
#[derive(Debug, thiserror::Error)]
pub enum NameServerError {
    /// None of them gave an answer.
    #[error("no NameServer is reachable at {}{}", addresses.join(", "), in_parentheses(causes))]
    NoneAnswers {
        /// All that were asked.
        addresses: Vec<String>,
        /// What happened at each.
        causes: Vec<AskError>,
    },
    /// One answered and refused, or answered with something broken.
    #[error("NameServer {0}")]
    Refused(#[source] AskError),
    /// The topic is at no broker that is registered.
    #[error("topic {topic} does not exist (NameServer {addr} has no route for it)")]
    NoSuchTopic {
        /// The topic.
        topic: TopicName,
        /// Who was asked.
        addr: String,
    },
}

/// The brokers an operation is for could not be found.
#[derive(Debug, thiserror::Error)]
pub enum TargetError {
    /// The NameServers could not be asked.
    #[error(transparent)]
    NameServer(#[from] NameServerError),
    /// No broker is registered at all.
    #[error("no broker is registered with NameServer {addr}")]
    NoBroker {
        /// Who was asked.
        addr: String,
    },
    /// No cluster of that name.
    #[error("there is no cluster {name}; known clusters: {}", known.join(", "))]
    NoSuchCluster {
        /// What was asked for.
        name: String,
        /// What there is.
        known: Vec<String>,
    },
    /// There are several clusters and none was named.
    #[error("there are {} clusters: {}", known.len(), known.join(", "))]
    SeveralClusters {
        /// Their names.
        known: Vec<String>,
    },
    /// No broker group of that name.
    #[error("there is no broker {name}; known brokers: {}", known.join(", "))]
    NoSuchBroker {
        /// What was asked for.
        name: String,
        /// What there is.
        known: Vec<String>,
    },
}

/// A message that was not sent.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// The topic's route could not be had.
    #[error(transparent)]
    NameServer(#[from] NameServerError),
    /// The topic has no queue that takes messages, or not the one asked for.
    #[error("topic {topic} has no {wanted}{}", after("; writable queues: ", &have.join(", ")))]
    NoQueue {
        /// The topic.
        topic: TopicName,
        /// What was looked for.
        wanted: String,
        /// `broker (queues)` of what there is.
        have: Vec<String>,
    },
    /// The queue of a message group depends on the queues of a broker group that is away.
    #[error(
        "the queue of a message group in topic {topic} is unknown while broker group {broker} is down"
    )]
    NoHome {
        /// The topic.
        topic: TopicName,
        /// The broker group.
        broker: String,
    },
    /// A property would break the properties text.
    #[error("property {name:?} cannot be sent: {problem}")]
    Property {
        /// Its name.
        name: String,
        /// What is wrong.
        problem: &'static str,
    },
    /// The properties are longer than any broker stores.
    #[error("the properties are {bytes} bytes long, but the limit is {max}")]
    PropertiesTooLong {
        /// Their length.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// The broker did not take the message.
    #[error(transparent)]
    Broker(AskError),
    /// No answer came, so whether the message was stored is unknown.
    #[error("{0}; the message may or may not have been stored")]
    Unknown(#[source] AskError),
}

/// Messages that could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The topic's route could not be had.
    #[error(transparent)]
    NameServer(#[from] NameServerError),
    /// The text is no message id.
    #[error("{id:?} is not an offset message ID: {source}")]
    Id {
        /// The text.
        id: String,
        /// What is wrong with it.
        source: HexError,
    },
    /// The topic has no such queue.
    #[error("topic {topic} has no {wanted}{}", after("; readable queues: ", &have.join(", ")))]
    NoQueue {
        /// The topic.
        topic: TopicName,
        /// What was looked for.
        wanted: String,
        /// `broker (queues)` of what there is.
        have: Vec<String>,
    },
    /// Several brokers have the queue.
    #[error("queue {queue} of topic {topic} is on several brokers: {}", brokers.join(", "))]
    SeveralBrokers {
        /// The topic.
        topic: TopicName,
        /// The queue.
        queue: u32,
        /// Who has it.
        brokers: Vec<String>,
    },
    /// Nothing at that place.
    #[error("there is no message at {place}; {why}")]
    NoMessage {
        /// Where it was looked for.
        place: String,
        /// What the broker says.
        why: String,
    },
    /// The broker did not answer, or refused.
    #[error(transparent)]
    Broker(#[from] AskError),
}

/// Following a topic could not begin, or cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum FollowError {
    /// The topic's route could not be had.
    #[error(transparent)]
    NameServer(#[from] NameServerError),
    /// The topic has no readable queue.
    #[error("topic {topic} has no {wanted}{}", after("; readable queues: ", &have.join(", ")))]
    NoQueue {
        /// The topic.
        topic: TopicName,
        /// What was looked for.
        wanted: String,
        /// `broker (queues)` of what there is.
        have: Vec<String>,
    },
    /// Where to begin could not be found out.
    #[error("cannot determine the starting offset: {0}")]
    Start(#[source] AskError),
    /// No queue is left: each one was refused for good.
    #[error("none of the queues of topic {topic} can be read any longer; last error: {last}")]
    AllEnded {
        /// The topic.
        topic: TopicName,
        /// What ended the last one.
        last: AskError,
    },
    /// Progress could not be stored.
    #[error("cannot commit the offsets of group {group}: {source}")]
    Commit {
        /// The group.
        group: GroupName,
        /// What went wrong.
        source: AskError,
    },
}

/// Offsets that were not moved.
#[derive(Debug, thiserror::Error)]
pub enum OffsetError {
    /// The topic's route could not be had.
    #[error(transparent)]
    NameServer(#[from] NameServerError),
    /// An offset is of one queue, so the queue must be named.
    #[error("an offset applies to a single queue, so the broker and the queue are required")]
    QueueNeeded,
    /// The topic is not on that broker.
    #[error("topic {topic} is not on broker {broker}; it is on {}", have.join(", "))]
    NotThere {
        /// The topic.
        topic: TopicName,
        /// What was asked for.
        broker: String,
        /// Where it is.
        have: Vec<String>,
    },
}
