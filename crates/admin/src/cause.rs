//! A failure that is kept in a result, and so must be cloned, compared and printed.
//!
//! **Invariant:** only a response code makes a denial, never the words of a text.

use std::{fmt, ops::Deref};

use crate::{AskError, ControllerError};

/// Why something is missing or was not done. In JSON it is its text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(transparent)]
pub struct Cause {
    text: String,
    #[serde(skip)]
    is_denial: bool,
}

impl Cause {
    /// Whether a server responded and denied the request, which no retry cures.
    #[must_use]
    pub fn is_denial(&self) -> bool {
        self.is_denial
    }

    /// The same cause in other words.
    #[must_use]
    pub fn reworded(&self, text: String) -> Self {
        Self { text, ..*self }
    }
}

impl From<&AskError> for Cause {
    fn from(error: &AskError) -> Self {
        Self {
            text: error.to_string(),
            is_denial: error.is_denial(),
        }
    }
}

impl From<AskError> for Cause {
    fn from(error: AskError) -> Self {
        Self::from(&error)
    }
}

impl From<ControllerError> for Cause {
    fn from(error: ControllerError) -> Self {
        let is_denial = match &error {
            ControllerError::NoLeader { causes, .. } => {
                causes.first().is_some_and(AskError::is_denial)
            }
            ControllerError::Leader(cause) => cause.is_denial(),
        };
        Self {
            text: error.to_string(),
            is_denial,
        }
    }
}

impl From<String> for Cause {
    fn from(text: String) -> Self {
        Self {
            text,
            is_denial: false,
        }
    }
}

impl From<&str> for Cause {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl Deref for Cause {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use rmq_protocol::remoting::response_code::{NO_PERMISSION, SYSTEM_BUSY};

    use super::*;

    #[test]
    fn the_code_makes_a_denial_whatever_the_text_says() {
        for (code, is_denied) in [(NO_PERMISSION, true), (SYSTEM_BUSY, false)] {
            let cause = Cause::from(AskError::Refused {
                addr: "127.0.0.1:10911".to_owned(),
                request: 11,
                code,
                remark: "a peer responded with NO_PERMISSION (16)".to_owned(),
            });
            let cause = cause.reworded("other words".to_owned());
            assert_eq!(cause.is_denial(), is_denied);
            assert_eq!(serde_json::json!(cause), "other words");
        }
    }
}
