//! What a record says about light queues.
//!
//! **Invariant:** depends on the record alone, so that a master, its replicas and every replay agree.

use std::{io::Write as _, sync::LazyLock};

use memchr::memmem::Finder;
use rmq_protocol::message::{
    Record,
    properties::{self, ENTRY_SEPARATOR, NAME_VALUE_SEPARATOR, names},
    sys_flag,
};
use rmq_types::light::{self, DELETIONS_TOPIC, SEPARATOR};

use super::entry::INDEX_MAX;

/// Whether a record with these properties is worth parsing. This is all that other records pay.
#[inline]
pub(crate) fn may_name_queues(properties: &[u8]) -> bool {
    static NAME: LazyLock<Finder<'static>> =
        LazyLock::new(|| Finder::new(names::INNER_MULTI_DISPATCH));
    NAME.find(properties).is_some()
}

/// The light queues that a record enters or deletes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change<'a> {
    /// It deletes each queue that ends at or before its offset.
    pub(crate) deletes: bool,
    pub(crate) tags_code: i32,
    names: &'a str,
    offsets: &'a str,
}

impl<'a> Change<'a> {
    #[inline]
    pub(crate) fn of(record: &Record<'a>) -> Option<Self> {
        if !may_name_queues(record.properties) {
            return None;
        }
        Self::parse(record.topic, record.sys_flag, record.properties)
    }

    pub(crate) fn parse(topic: &str, flag: i32, text: &'a [u8]) -> Option<Self> {
        let deletes = topic == DELETIONS_TOPIC;
        let enters = sys_flag::enters_queue(flag) && light::dispatches(topic);
        if !deletes && !enters {
            return None;
        }
        let (mut list, mut offsets, mut tags) = (None, None, None);
        for (name, value) in properties::iter(text) {
            if name == names::INNER_MULTI_DISPATCH.as_bytes() {
                list = Some(value);
            } else if name == names::INNER_MULTI_QUEUE_OFFSET.as_bytes() {
                offsets = Some(value);
            } else if name == names::TAGS.as_bytes() {
                tags = Some(value);
            }
        }
        let as_text = |value: Option<&'a [u8]>| std::str::from_utf8(value?).ok();
        Some(Self {
            deletes,
            names: as_text(list)?,
            offsets: as_text(offsets).unwrap_or_default(),
            tags_code: as_text(tags).map_or(0, rmq_types::java_hash),
        })
    }

    /// Each legal name that has an offset.
    pub(crate) fn queues(self) -> impl Iterator<Item = (&'a str, u64)> {
        let pairs = self
            .names
            .split(SEPARATOR)
            .zip(self.offsets.split(SEPARATOR));
        pairs.filter_map(|(name, offset)| {
            let offset = offset.parse().ok().filter(|offset| *offset < INDEX_MAX)?;
            light::check(name).is_ok().then_some((name, offset))
        })
    }

    /// The same with the offsets that `next_of` gives, and the record's properties with those offsets in `out`.
    pub(crate) fn with_offsets(
        self,
        text: &[u8],
        next_of: impl Fn(&str) -> u64,
        out: &'a mut Vec<u8>,
    ) -> (Self, &'a [u8]) {
        out.clear();
        if self.offsets.is_empty() && text.last() == Some(&ENTRY_SEPARATOR) {
            out.extend_from_slice(text);
        } else {
            properties::copy_without(text, &[names::INNER_MULTI_QUEUE_OFFSET], out);
        }
        out.extend_from_slice(names::INNER_MULTI_QUEUE_OFFSET.as_bytes());
        out.push(NAME_VALUE_SEPARATOR);
        let start = out.len();
        for name in self.names.split(SEPARATOR) {
            if light::check(name).is_ok() {
                // Writing to a vector cannot fail.
                let _ = write!(out, "{}", next_of(name));
            }
            out.push(SEPARATOR as u8);
        }
        let end = out.len() - 1;
        out[end] = ENTRY_SEPARATOR;
        let out: &'a [u8] = out;
        let offsets = std::str::from_utf8(&out[start..end]).unwrap_or_default();
        (Self { offsets, ..self }, out)
    }
}

/// The properties of a record that deletes queues, given with their ends.
pub(super) fn deletion(queues: &[(&str, u64)]) -> Vec<u8> {
    let separator = SEPARATOR.to_string();
    let list: Vec<_> = queues.iter().map(|(name, _)| *name).collect();
    let ends: Vec<_> = queues.iter().map(|(_, end)| end.to_string()).collect();
    let (list, ends) = (list.join(&separator), ends.join(&separator));
    let mut text = Vec::new();
    properties::push(&mut text, names::INNER_MULTI_DISPATCH, list.as_bytes());
    properties::push(&mut text, names::INNER_MULTI_QUEUE_OFFSET, ends.as_bytes());
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_legal_names_get_an_offset_and_a_stated_one_is_replaced() {
        let text =
            b"INNER_MULTI_QUEUE_OFFSET\x019,9\x02INNER_MULTI_DISPATCH\x01%LMQ%a,T,%LMQ%b/c,%LMQ%dd";
        let (change, mut out) = (Change::parse("T", 0, text).unwrap(), Vec::new());
        let (change, text) = change.with_offsets(text, |name| name.len() as u64, &mut out);
        let expected = "INNER_MULTI_DISPATCH\x01%LMQ%a,T,%LMQ%b/c,%LMQ%dd\x02INNER_MULTI_QUEUE_OFFSET\x016,,,7\x02";
        assert_eq!(text, expected.as_bytes());
        for change in [change, Change::parse("T", 0, text).unwrap()] {
            assert!(change.queues().eq([("%LMQ%a", 6), ("%LMQ%dd", 7)]));
        }
    }

    #[test]
    fn a_half_message_and_a_retry_enter_no_light_queue() {
        let text = deletion(&[("%LMQ%a", 3)]);
        let rolled_back = sys_flag::TRANSACTION_ROLLBACK;
        assert!(Change::parse("T", rolled_back, &text).is_none());
        assert!(Change::parse("%RETRY%g", 0, &text).is_none());
        assert!(Change::parse(DELETIONS_TOPIC, rolled_back, &text).is_some_and(|it| it.deletes));
    }
}
