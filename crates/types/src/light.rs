//! Names of light queues (`MixAll.isLmq`) and of the lite topics that are built on them (`LiteUtil`).
//!
//! A light queue is queue 0 of a topic that begins with `%LMQ%`. A lite topic is the light queue
//! `%LMQ%$<parent>$<lite>`. **Invariant:** a name that passes [`check`] can stand in a property's list of names.

use crate::{
    limits,
    system::{self, LMQ_PREFIX},
};

/// Between the names in `INNER_MULTI_DISPATCH`, and between the offsets in `INNER_MULTI_QUEUE_OFFSET`.
pub const SEPARATOR: char = ',';
/// Default `maxLiteTopicSize`: the longest name of a lite topic within its parent.
pub const LITE_BYTES_MAX: usize = 64;
/// Topic of the records that delete light queues. It is no legal topic name, so no client can send to it.
pub const DELETIONS_TOPIC: &str = "rmq_sys_$deleted_light_queues";

/// Why a text is no name of a light queue or lite topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LightNameError {
    /// The name of a light queue lacks its prefix, or has nothing else.
    #[error("the name of a light queue must be %LMQ% followed by at least one character")]
    Prefix,
    /// More bytes than allowed.
    #[error("the name has {bytes} bytes; the limit is {max}")]
    TooLong {
        /// Its length.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// The name of a light queue has a character that would break a list or a path.
    #[error("the name of a light queue must not contain a comma, a slash or a control character")]
    Character,
    /// The name of a lite topic is empty or has an illegal character.
    #[error("the name of a lite topic must consist of one or more letters, digits, `-` and `_`")]
    LiteCharacter,
}

/// Whether a topic or group carries the prefix of light queues.
#[must_use]
#[inline]
pub fn is_light(name: &str) -> bool {
    name.starts_with(LMQ_PREFIX)
}

/// Checks the whole name of a light queue. MQTT's names are wider than those of topics.
pub fn check(name: &str) -> Result<(), LightNameError> {
    if !is_light(name) || name.len() == LMQ_PREFIX.len() {
        return Err(LightNameError::Prefix);
    }
    check_length(name, limits::TOPIC_BYTES_HARD_MAX)?;
    let is_illegal = |byte: u8| matches!(byte, 0..0x20 | 0x7f | b',' | b'/');
    // Without an early exit the loop is vectorised.
    let illegal = name.bytes().fold(false, |any, byte| any | is_illegal(byte));
    if illegal {
        return Err(LightNameError::Character);
    }
    Ok(())
}

/// Checks the name of a lite topic within its parent.
pub fn check_lite(lite: &str, max_bytes: usize) -> Result<(), LightNameError> {
    check_length(lite, max_bytes)?;
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    if lite.is_empty() || !lite.bytes().all(is_legal) {
        return Err(LightNameError::LiteCharacter);
    }
    Ok(())
}

fn check_length(name: &str, max: usize) -> Result<(), LightNameError> {
    let bytes = name.len();
    if bytes > max {
        return Err(LightNameError::TooLong { bytes, max });
    }
    Ok(())
}

/// The light queue of a lite topic.
#[must_use]
pub fn lite_queue(parent: &str, lite: &str) -> String {
    [LMQ_PREFIX, "$", parent, "$", lite].concat()
}

/// What the light queues of all lite topics of `parent` begin with.
#[must_use]
pub fn lite_prefix(parent: &str) -> String {
    lite_queue(parent, "")
}

/// The parent and the lite topic that a light queue stands for; `None` for any other name.
#[must_use]
pub fn split(name: &str) -> Option<(&str, &str)> {
    let rest = name.strip_prefix(LMQ_PREFIX)?.strip_prefix('$')?;
    let (parent, lite) = rest.split_once('$')?;
    (!parent.is_empty() && !lite.is_empty() && !lite.contains('$')).then_some((parent, lite))
}

/// Whether a record of `topic` enters the light queues that it names. Retries, dead letters and messages that
/// wait for a time or a commit carry the names along and do not.
#[must_use]
pub fn dispatches(topic: &str) -> bool {
    let prefixes = [
        system::RETRY_PREFIX,
        system::DLQ_PREFIX,
        system::SYSTEM_TOPIC_PREFIX,
    ];
    !prefixes.iter().any(|prefix| topic.starts_with(prefix)) && !system::is_send_denied(topic)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lite_topic_is_composed_and_split_as_in_java() {
        let name = lite_queue("chat", "session-1");
        assert_eq!(name, "%LMQ%$chat$session-1");
        assert_eq!(split(&name), Some(("chat", "session-1")));
        assert!(name.starts_with(&lite_prefix("chat")) && !name.starts_with(&lite_prefix("cha")));
        for other in ["%LMQ%a$b", "%LMQ%$a", "%LMQ%$a$", "%LMQ%$$b", "%LMQ%$a$b$c"] {
            assert_eq!(split(other), None, "{other}");
        }
    }

    #[test]
    fn a_light_queue_may_have_an_mqtt_name_but_none_that_breaks_a_list() {
        assert_eq!(check("%LMQ%home%+%température%#%"), Ok(()));
        assert_eq!(check("%LMQ%"), Err(LightNameError::Prefix));
        assert_eq!(check("orders"), Err(LightNameError::Prefix));
        for name in ["%LMQ%a,b", "%LMQ%a/b", "%LMQ%a\u{2}", "%LMQ%\0"] {
            assert_eq!(check(name), Err(LightNameError::Character), "{name:?}");
        }
        assert!(check(&format!("%LMQ%{}", "a".repeat(250))).is_ok());
        assert!(check(&format!("%LMQ%{}", "a".repeat(251))).is_err());
    }

    #[test]
    fn a_lite_topic_has_only_letters_digits_dashes_and_underscores() {
        assert_eq!(check_lite("aZ0-_", 5), Ok(()));
        for lite in ["", "a$b", "a%b", "a b", "abcdef"] {
            assert!(check_lite(lite, 5).is_err(), "{lite}");
        }
    }

    #[test]
    fn retries_and_waiting_messages_enter_no_light_queue() {
        assert!(dispatches("orders") && dispatches(system::BENCHMARK_TOPIC));
        let waiting = [system::SCHEDULE_TOPIC, system::TIMER_TOPIC];
        let others = ["%RETRY%g", "%DLQ%g", system::TRANS_HALF_TOPIC];
        assert!(!waiting.into_iter().chain(others).any(dispatches));
        assert!(crate::TopicName::check(DELETIONS_TOPIC).is_err());
    }
}
