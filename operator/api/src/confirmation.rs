//! What an object's status shows of a change that waits for consent.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A change that waits for a confirmation.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct PendingConfirmation {
    /// What the operator would do.
    pub change: String,
    /// What would be lost or put at risk.
    pub loss: String,
    /// Add this to the object's annotation `rocketmq.rs/confirm` to approve the change. It approves
    /// nothing else, and expires with the next edit of the spec.
    pub token: String,
}
