//! Tells a missing permission from an outage, where only the text of a failure is left.

/// Whether the reason of a gap, or another text made from an [`crate::AskError`], says that a server
/// responded and denied the request.
#[must_use]
pub fn is_denial(reason: &str) -> bool {
    reason.contains(" with NO_PERMISSION (16)")
}

#[cfg(test)]
mod tests {
    use rmq_protocol::remoting::response_code::{NO_PERMISSION, SYSTEM_BUSY};

    use super::*;
    use crate::AskError;

    #[test]
    fn only_a_refusal_with_no_permission_is_a_denial() {
        for (code, is_denied) in [(NO_PERMISSION, true), (SYSTEM_BUSY, false)] {
            let error = AskError::Refused {
                addr: "127.0.0.1:10911".to_owned(),
                request: 11,
                code,
                remark: String::new(),
            };
            assert_eq!(is_denial(&error.to_string()), is_denied);
        }
    }
}
