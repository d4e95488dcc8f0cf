//! Which requests are forwarded, and what may be done with one whose response was lost.
//!
//! **Invariant:** pure. Administrative requests have no class: a tool that names a broker means that broker.
//! Changes of users are the exception, because `mqadmin` sends them to every member and stops at the first error.

use std::time::Duration;

use rmq_net::CLIENT_TIMEOUT;
use rmq_protocol::{
    header::{FORWARD_FOR, REPORT_NOW, VOUCH},
    remoting::request_code as code,
};

/// What a client's request needs from the broker that serves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// Stores a message, or changes one in a way that must not happen twice.
    Message,
    /// Commits an offset, acknowledges a message, locks a queue or changes a user.
    Progress,
    /// Takes messages from the master, and may wait for them.
    Pop,
    /// Asks for a group's members or offsets, which a replica knows late or in part.
    GroupQuery,
    /// Asks about the log, which any member with a role knows.
    LogQuery,
    /// Reads a queue, and may wait for messages.
    Pull,
    /// Joins or leaves groups. Every member serves it, and the master gets a copy.
    Session,
}

impl Class {
    /// The class of a request code, if requests with it are ever forwarded.
    pub(super) const fn of(request: i32) -> Option<Self> {
        Some(match request {
            code::SEND_MESSAGE
            | code::SEND_MESSAGE_V2
            | code::SEND_BATCH_MESSAGE
            | code::SEND_REPLY_MESSAGE
            | code::SEND_REPLY_MESSAGE_V2
            | code::CONSUMER_SEND_MSG_BACK
            | code::END_TRANSACTION
            | code::RECALL_MESSAGE
            | code::CHANGE_MESSAGE_INVISIBLETIME => Self::Message,
            code::UPDATE_CONSUMER_OFFSET
            | code::ACK_MESSAGE
            | code::BATCH_ACK_MESSAGE
            | code::LOCK_BATCH_MQ
            | code::UNLOCK_BATCH_MQ
            | code::AUTH_CREATE_USER..=code::AUTH_DELETE_USER
            | code::AUTH_CREATE_ACL..=code::AUTH_DELETE_ACL => Self::Progress,
            code::POP_MESSAGE | code::NOTIFICATION | code::PEEK_MESSAGE => Self::Pop,
            code::QUERY_CONSUMER_OFFSET
            | code::GET_CONSUMER_LIST_BY_GROUP
            | code::QUERY_ASSIGNMENT => Self::GroupQuery,
            code::GET_MAX_OFFSET
            | code::GET_MIN_OFFSET
            | code::SEARCH_OFFSET_BY_TIMESTAMP
            | code::GET_EARLIEST_MSG_STORETIME => Self::LogQuery,
            code::PULL_MESSAGE | code::LITE_PULL_MESSAGE => Self::Pull,
            code::HEART_BEAT | code::UNREGISTER_CLIENT => Self::Session,
            _ => return None,
        })
    }

    /// Whether the master may keep such a request until a message arrives.
    pub(super) const fn is_poll(self) -> bool {
        matches!(self, Self::Pop | Self::Pull)
    }

    /// Whether it goes through a connection's relay whenever there is one, to stay behind earlier requests.
    pub(super) const fn follows_relay(self) -> bool {
        !matches!(self, Self::LogQuery | Self::Pull)
    }

    /// Whether it is sent again when nobody knows if the master executed it.
    pub(super) const fn is_repeatable(self) -> bool {
        !matches!(self, Self::Message)
    }
}

/// Whether the client has gone on without a request that has been held for `age`. `hold` is `forwardHoldMillis`,
/// which is raised for clients with longer timeouts.
pub(super) fn is_abandoned(
    (request, is_oneway): (i32, bool),
    is_connected: bool,
    age: Duration,
    hold: Duration,
) -> bool {
    let limit = hold.max(CLIENT_TIMEOUT);
    // Clients give an unlock a third of the time of a send. A late one would release a lock that was taken again,
    // while a lost one only lets the lock expire.
    if request == code::UNLOCK_BATCH_MQ {
        return !is_connected || age >= limit / 3;
    }
    let is_write = matches!(Class::of(request), Some(Class::Message | Class::Progress));
    // A client may close its connection right after a one-way write, which must still arrive.
    let is_awaited = is_connected || (is_write && is_oneway);
    !is_awaited || (is_write && age >= limit)
}

/// Whether a member that is leaving its group still serves this request itself. None of these needs the store.
pub(crate) const fn is_served_while_stopping(request: i32) -> bool {
    matches!(
        request,
        code::HEART_BEAT
            | code::UNREGISTER_CLIENT
            | code::CHECK_CLIENT_CONFIG
            | code::NOTIFY_BROKER_ROLE_CHANGED
            | FORWARD_FOR
            | REPORT_NOW
            | VOUCH
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::send::is_send;

    #[test]
    fn every_send_is_forwarded_and_none_is_repeated() {
        let sends: Vec<i32> = (0..1000).filter(|code| is_send(*code)).collect();
        assert_eq!(sends.len(), 3);
        for send in sends {
            let class = Class::of(send).unwrap();
            assert!(class.follows_relay() && !class.is_repeatable(), "{send}");
        }
    }

    #[test]
    fn a_write_is_abandoned_after_its_clients_timeout_and_a_poll_only_with_its_connection() {
        let abandoned = |request, is_connected, millis, hold| {
            let [age, hold] = [millis, hold].map(Duration::from_millis);
            is_abandoned((request, false), is_connected, age, hold)
        };
        for (request, limit) in [
            (code::SEND_MESSAGE_V2, 3000),
            (code::UPDATE_CONSUMER_OFFSET, 3000),
            (code::UNLOCK_BATCH_MQ, 1000),
        ] {
            assert!(!abandoned(request, true, limit - 1, 50), "{request}");
            assert!(abandoned(request, true, limit, 2000), "{request}");
            assert!(!abandoned(request, true, limit, 9000), "{request}");
            assert!(abandoned(request, false, 0, 9000), "{request}");
        }
        assert!(!abandoned(code::POP_MESSAGE, true, 60_000, 2000));
        assert!(abandoned(code::POP_MESSAGE, false, 0, 2000));
    }

    #[test]
    fn administration_is_never_forwarded() {
        for request in [
            code::UPDATE_AND_CREATE_TOPIC,
            code::DELETE_TOPIC_IN_BROKER,
            code::GET_BROKER_HA_STATUS,
            FORWARD_FOR,
        ] {
            assert_eq!(Class::of(request), None, "{request}");
        }
    }
}
