//! The request for what a broker still holds. Java brokers respond to it with "not supported".

use std::borrow::Cow;

use super::field::headers;

/// Asks a master what it holds for some queues, a topic or itself. Changes nothing.
pub const GET_HOLDINGS: i32 = 11_000;

/// A field of code 300. If it is `true`, the response leaves out the groups for which the broker holds nothing: those
/// that broadcast, were deleted, are the system's, or consume lite topics.
pub const READERS_ONLY: &str = "readersOnly";

headers! {
    /// [`GET_HOLDINGS`]. The request's body is empty or `OtherReaders`, and the response's is `Holdings`.
    pub struct GetHoldings<'a> {
        /// Without it, the whole broker.
        topic: Option<Cow<'a, str>> = "topic",
        /// Only what is held for this consumer group.
        group: Option<Cow<'a, str>> = "group",
        /// Only the queues from this id on.
        from_queue: Option<i32> = "fromQueue",
        /// Only the queues below this id.
        below_queue: Option<i32> = "belowQueue",
    }
}
