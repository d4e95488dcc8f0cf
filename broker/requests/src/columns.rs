//! What a request leaves behind, and where it has names that need a right.

/// What a request can make a broker store or remember, now or later. The sender is charged for the kinds in
/// [`Kept::CHARGED`]: within `storedStateBytesMax` if they are [stored](Kept::is_stored), or else `sessionStateBytesMax`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kept {
    /// With its queues and statistics. Retry and dead-letter topics count too.
    Topic,
    Group,
    /// The offsets, history and statistics of a group in a topic.
    Offset,
    /// A group's request mode, ban from a topic, last filters, or statistics of send-backs and pulled lite topics.
    Setting,
    LightQueue,
    LightOffset,
    /// A member of a group, with its id and its filters.
    Client,
    Lock,
    LiteSubscription,
    /// A queue that is popped, with its unacknowledged messages.
    InFlight,
    Transaction,
    /// A pull or pop until its response.
    Read,
    /// A request that waits for a worker. Any request may, so no row lists it.
    Request,
    /// Records in the log and marks on them, which the send quotas and the volume bound.
    Log,
    /// State that only servers and those with a right on the cluster change. Nobody is charged.
    Admin,
}

impl Kept {
    /// In the order of their numbers, which files contain.
    #[rustfmt::skip]
    pub const CHARGED: [Self; 13] = [
        Self::Topic, Self::Group, Self::Offset, Self::Setting, Self::LightQueue, Self::LightOffset, Self::Client,
        Self::Lock, Self::LiteSubscription, Self::InFlight, Self::Transaction, Self::Read, Self::Request,
    ];

    /// Whether it stays until somebody deletes it.
    pub const fn is_stored(self) -> bool {
        (self as usize) < Self::Client as usize
    }
}

/// A place outside the header with names that need a right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Names {
    /// The row's rule checks these. The handler checks the others.
    Body,
    /// The properties of a message that is sent.
    Properties,
    /// A stored message or offset that the request refers to.
    Stored,
    Response,
}
