//! Requests about the retention of topics. Java brokers respond to them with "not supported".

use std::borrow::Cow;

use super::field::headers;

/// Asks a master how long its topics keep their messages, and what they hold.
pub const GET_RETENTION: i32 = 10_990;
/// Asks a master what another retention would remove. Changes nothing.
pub const PREVIEW_RETENTION: i32 = 10_991;

headers! {
    /// [`GET_RETENTION`]; the response's body is `RetentionReport`.
    pub struct GetRetention<'a> {
        /// Without it, all topics but the system's.
        topic: Option<Cow<'a, str>> = "topic",
    }

    /// [`PREVIEW_RETENTION`]; the response's body is `RetentionPreview`.
    pub struct PreviewRetention<'a> {
        /// Without it, the change is one of `archiveRetentionMillis`, for all topics that follow that key.
        topic: Option<Cow<'a, str>> = "topic",
        /// A duration. Without it, the setting is removed.
        retention: Option<Cow<'a, str>> = "retention",
    }
}
