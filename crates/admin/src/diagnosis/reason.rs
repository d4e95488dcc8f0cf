//! The causes for which a consumer group can be stuck, each with its remedy.
//!
//! **Invariant:** a name is part of JSON and of Kubernetes statuses, so it never changes. No text depends on the group.

/// Why a group is stuck or at risk. A cause comes before those that it can bring about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reason {
    /// A setting or access control refuses its reads.
    Forbidden,
    /// A bound on a broker's memory refuses its requests.
    MemoryBound,
    /// Messages wait, and nobody is connected.
    NoMembers,
    /// Two processes take the same share of the queues.
    SharedClientId,
    /// Its members have different topics or filters.
    SubscriptionsDiffer,
    /// A member keeps its connection and its queues, and sends nothing.
    MemberSilent,
    /// An ordered queue waits for one message.
    OrderBlocked,
    /// A member does not finish a message.
    OffsetStuck,
    /// Members are online, and none takes a queue's messages.
    QueueUnread,
    /// Popped messages are not acknowledged in time.
    PopsTimeOut,
    /// It has yet to finish what was sent under a topic's former list of queues.
    QueueListChanging,
    /// A quota delays or refuses its reads.
    Throttled,
    /// Unread messages are near the end of their retention.
    ExpiringSoon,
    /// It reads a FIFO topic out of order.
    NotOrderly,
    /// One broker group assigns pull, and another pop.
    ModesDiffer,
    /// A client pulls although the mode is pop, or the reverse.
    ModeIgnored,
}

impl Reason {
    /// All of them, in order.
    pub const ALL: [Self; 16] = [
        Self::Forbidden,
        Self::MemoryBound,
        Self::NoMembers,
        Self::SharedClientId,
        Self::SubscriptionsDiffer,
        Self::MemberSilent,
        Self::OrderBlocked,
        Self::OffsetStuck,
        Self::QueueUnread,
        Self::PopsTimeOut,
        Self::QueueListChanging,
        Self::Throttled,
        Self::ExpiringSoon,
        Self::NotOrderly,
        Self::ModesDiffer,
        Self::ModeIgnored,
    ];

    /// Its name in JSON and in a status.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Forbidden => "Forbidden",
            Self::MemoryBound => "MemoryBound",
            Self::NoMembers => "NoMembers",
            Self::SharedClientId => "SharedClientId",
            Self::SubscriptionsDiffer => "SubscriptionsDiffer",
            Self::MemberSilent => "MemberSilent",
            Self::OrderBlocked => "OrderBlocked",
            Self::OffsetStuck => "OffsetStuck",
            Self::QueueUnread => "QueueUnread",
            Self::PopsTimeOut => "PopsTimeOut",
            Self::QueueListChanging => "QueueListChanging",
            Self::Throttled => "Throttled",
            Self::ExpiringSoon => "ExpiringSoon",
            Self::NotOrderly => "NotOrderly",
            Self::ModesDiffer => "ModesDiffer",
            Self::ModeIgnored => "ModeIgnored",
        }
    }

    /// A heading, without a full stop.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Forbidden => "The group is not allowed to read",
            Self::MemoryBound => "A memory bound holds the group back",
            Self::NoMembers => "No member is online",
            Self::SharedClientId => "Two processes share a client ID",
            Self::SubscriptionsDiffer => {
                "The members subscribe differently, so this group may miss messages"
            }
            Self::MemberSilent => "A member has stopped responding",
            Self::OrderBlocked => "One message blocks an ordered queue",
            Self::OffsetStuck => "A member does not finish a message",
            Self::QueueUnread => "Nobody reads a queue that has messages",
            Self::PopsTimeOut => "Pops time out and are delivered again",
            Self::QueueListChanging => "A change of the queue list holds the group back",
            Self::Throttled => "A quota holds the group back",
            Self::ExpiringSoon => "Unread messages will soon expire",
            Self::NotOrderly => "A FIFO topic is read out of order",
            Self::ModesDiffer => "The broker groups disagree on the group's mode",
            Self::ModeIgnored => "A client ignores the group's mode",
        }
    }

    /// What to do, in whole sentences.
    #[must_use]
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::Forbidden => {
                "Change that setting, or give the consumers valid credentials with Sub on the group and its topics."
            }
            Self::MemoryBound => {
                "Raise that limit, or remove the topics, groups or clients that use it up."
            }
            Self::NoMembers => {
                "Start the consumers. If they run, check their logs for a wrong address, group or credentials."
            }
            Self::SharedClientId => {
                "Give each process its own instance name, or leave the instance name unset."
            }
            Self::SubscriptionsDiffer => {
                "Give all members the same subscriptions, or use one group for each."
            }
            Self::MemberSilent => {
                "Restart that process. With the group's mode set to pop, the other members would read its queues meanwhile."
            }
            Self::OrderBlocked => {
                "Fix what makes the listener fail or hang, or skip the message with `rocketmq admin offset skip`."
            }
            Self::OffsetStuck => {
                "Take a thread dump of that client to see where its listener waits, and restart it. If the group pulls, set its mode to pop, so that one member cannot hold up a queue."
            }
            Self::QueueUnread => {
                "Check that the members still ask for messages, reach that broker and use the same allocation strategy."
            }
            Self::PopsTimeOut => {
                "Acknowledge each message within its invisible time: raise that time, take fewer messages at once, or fix a listener that hangs."
            }
            Self::QueueListChanging => {
                "Let the group finish the older messages on every broker group. `rocketmq admin topic scale TOPIC` shows what the change waits for."
            }
            Self::Throttled => {
                "Raise that quota, or accept the delay. `rocketmq admin quota usage` shows how much of it is used."
            }
            Self::ExpiringSoon => "Raise the topic's retention, and start or add consumers.",
            Self::NotOrderly => {
                "Make the group ordered if it has gRPC consumers, and give remoting consumers an orderly listener."
            }
            Self::ModesDiffer => {
                "Set the mode again while all broker groups run. With mqadmin, name the whole cluster with -c."
            }
            Self::ModeIgnored => {
                "Change the mode or the client. Only Java's 5.x push consumer with setClientRebalance(false) and a concurrent listener follows the mode; gRPC consumers always pop."
            }
        }
    }
}
