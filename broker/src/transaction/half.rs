//! The form of a half record, which is Java's, and the copies that are made of it.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use rmq_protocol::{
    message::{
        OffsetId, Record,
        properties::{self, names},
        sys_flag,
    },
    remoting::response_code,
};
use rmq_store::Append;
use rmq_transaction::Half;
use rmq_types::{GroupName, limits::PROPERTIES_BYTES_MAX};

use crate::config::Identity;
use crate::shared::{Failure, Shared, copy};

/// Room for the count of checks that later copies carry.
pub(crate) const ADDED_BYTES: usize = names::TRANSACTION_CHECK_TIMES.len() + 12;

/// These mark a record as a copy of another, so a producer must not set them.
const OF_COPIES: [&str; 2] = [
    names::TRANSACTION_CHECK_TIMES,
    names::TRAN_PREPARED_QUEUE_OFFSET,
];

/// Ours, on a copy that was made to let a log file go: `QUEUE_OFFSET:LOG_OFFSET` of the record that was sent.
const MOVED_FROM: &str = "TRAN_MOVED_FROM";

/// The offsets by which a producer names the half record that it sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Origin {
    pub(super) queue_offset: u64,
    pub(super) log_offset: i64,
}

impl Origin {
    fn parse(text: &str) -> Option<Self> {
        let (queue_offset, log_offset) = text.split_once(':')?;
        Some(Self {
            queue_offset: queue_offset.parse().ok()?,
            log_offset: log_offset.parse().ok()?,
        })
    }

    /// The identity of all copies that were moved from here.
    pub(super) fn identity(self) -> u64 {
        BuildHasherDefault::<DefaultHasher>::default().hash_one(self)
    }
}

/// Completes the properties of a half message, which are those in `texts` from `start` on.
pub(crate) fn write_properties(
    texts: &mut Vec<u8>,
    start: usize,
    topic: &str,
    queue_id: u32,
    sender_group: &str,
) -> Result<(), Failure> {
    let own = texts.split_off(start);
    let found = Properties::of(&own);
    GroupName::check(found.group.unwrap_or(sender_group)).map_err(|error| {
        Failure::new(
            response_code::MESSAGE_ILLEGAL,
            format!("a transactional message needs a valid producer group: {error}"),
        )
    })?;
    properties::copy_without(
        &own,
        &[
            OF_COPIES[0],
            OF_COPIES[1],
            MOVED_FROM,
            names::TRANSACTION_ID,
        ],
        texts,
    );
    if found.group.is_none() {
        properties::push(texts, names::PGROUP, sender_group.as_bytes());
    }
    properties::push(
        texts,
        names::TRANSACTION_ID,
        found.id.unwrap_or_default().as_bytes(),
    );
    properties::push(texts, names::REAL_TOPIC, topic.as_bytes());
    properties::push(texts, names::REAL_QID, queue_id.to_string().as_bytes());
    Ok(())
}

/// The properties that every commit needs, found in one pass.
#[derive(Default)]
struct Properties<'a> {
    topic: Option<&'a str>,
    queue_id: Option<&'a str>,
    group: Option<&'a str>,
    id: Option<&'a str>,
    moved_from: Option<&'a str>,
}

impl<'a> Properties<'a> {
    fn of(text: &'a [u8]) -> Self {
        let mut found = Self::default();
        for (name, value) in properties::iter(text) {
            let field = match name {
                _ if name == names::REAL_TOPIC.as_bytes() => &mut found.topic,
                _ if name == names::REAL_QID.as_bytes() => &mut found.queue_id,
                _ if name == names::PGROUP.as_bytes() => &mut found.group,
                _ if name == names::UNIQ_KEY.as_bytes() => &mut found.id,
                _ if name == MOVED_FROM.as_bytes() => &mut found.moved_from,
                _ => continue,
            };
            *field = str::from_utf8(value).ok();
        }
        found
    }
}

/// A half record, or the record of an abandoned transaction.
#[derive(Clone, Copy, Debug)]
pub(super) struct HalfRecord<'a> {
    pub(super) record: Record<'a>,
    /// The real topic and queue.
    pub(super) topic: &'a str,
    pub(super) queue_id: u32,
    pub(super) group: &'a str,
    /// The producer's id of the message, which is also that of the transaction.
    pub(super) id: &'a str,
    pub(super) moved_from: Option<Origin>,
}

impl<'a> HalfRecord<'a> {
    /// `None` if the record names no real topic.
    pub(super) fn decode(bytes: &'a [u8]) -> Option<Self> {
        let (record, _) = Record::decode(bytes).ok()?;
        let found = Properties::of(record.properties);
        Some(Self {
            record,
            topic: found.topic?,
            queue_id: found.queue_id.and_then(|id| id.parse().ok()).unwrap_or(0),
            group: found.group.unwrap_or_default(),
            id: found.id.unwrap_or_default(),
            moved_from: found.moved_from.and_then(Origin::parse),
        })
    }

    /// The id alone is not enough: Java's client keeps it when an application reuses a message object.
    pub(super) fn identity(&self) -> u64 {
        if let Some(origin) = self.moved_from {
            return origin.identity();
        }
        let parts = (
            self.id,
            self.topic,
            self.record.born_at,
            self.record.body_crc,
        );
        BuildHasherDefault::<DefaultHasher>::default().hash_one(parts)
    }

    fn number<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        properties::get_str(self.record.properties, name)?
            .parse()
            .ok()
    }

    pub(super) fn summary(&self) -> Half {
        let immunity = self.number::<u32>(names::CHECK_IMMUNITY_TIME_IN_SECONDS);
        let original = self.number(names::TRAN_PREPARED_QUEUE_OFFSET);
        let copied_after_checks = self
            .number(names::TRANSACTION_CHECK_TIMES)
            .or(original.map(|_: u64| 0));
        // The immunity time of a copy began with the first record.
        let spent = copied_after_checks.map_or(0, |_| {
            self.record
                .stored_at
                .saturating_sub(self.record.born_at)
                .max(0)
        });
        Half {
            topic: self.topic.into(),
            group: self.group.into(),
            identity: self.identity(),
            stored_at: self.record.stored_at,
            immunity_millis: immunity.map(|seconds| (i64::from(seconds) * 1000 - spent).max(0)),
            copied_after_checks,
            original,
        }
    }

    pub(super) fn offset_id(&self, identity: &Identity) -> String {
        let mut text = String::new();
        OffsetId {
            host: identity.address,
            offset: self.record.physical_offset,
        }
        .write(&mut text);
        text
    }

    /// The properties of a copy that has been checked so often.
    pub(super) fn properties_after(&self, checks: u32) -> Vec<u8> {
        let mut text = Vec::new();
        properties::copy_without(self.record.properties, &OF_COPIES, &mut text);
        // Java reserves no room for the count.
        if text.len() + ADDED_BYTES <= PROPERTIES_BYTES_MAX {
            properties::push(
                &mut text,
                names::TRANSACTION_CHECK_TIMES,
                checks.to_string().as_bytes(),
            );
        }
        text
    }

    /// The properties and the identity of a copy that takes the place of this record. That of a first record
    /// states its origin, which tells identical messages apart and lets the producer end the transaction.
    pub(super) fn moved(&self, checks: u32) -> (Vec<u8>, u64) {
        let mut text = self.properties_after(checks);
        let own = text.len();
        let origin = Origin {
            queue_offset: self.record.queue_offset.unsigned_abs(),
            log_offset: self.record.physical_offset,
        };
        let value = format!("{}:{}", origin.queue_offset, origin.log_offset);
        properties::push(&mut text, MOVED_FROM, value.as_bytes());
        let is_copy = self.moved_from.is_some() || self.summary().copied_after_checks.is_some();
        if is_copy || text.len() > PROPERTIES_BYTES_MAX {
            text.truncate(own);
            return (text, self.identity());
        }
        (text, origin.identity())
    }

    /// The queue that a commit delivers to, since the topic may have fewer now. `None` if the topic is gone.
    pub(super) fn real_queue(&self, shared: &Shared) -> Option<u32> {
        copy::target_queue(shared, &self.record, self.topic, self.queue_id)
    }

    /// The committed message. A consumer that sends it on does not begin another transaction.
    pub(super) fn committed(&self, queue_id: u32, text: &'a mut Vec<u8>) -> Append<'a> {
        properties::copy_without(
            self.record.properties,
            &[
                names::REAL_TOPIC,
                names::REAL_QID,
                names::TRAN_MSG,
                MOVED_FROM,
            ],
            text,
        );
        Append {
            sys_flag: sys_flag::with_transaction(
                self.record.sys_flag,
                sys_flag::TRANSACTION_COMMIT,
            ),
            prepared_transaction_offset: self.record.physical_offset,
            ..copy::of(&self.record, (self.topic, queue_id), text)
        }
    }
}
