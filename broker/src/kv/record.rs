//! The record of a deletion that was meant for the whole cluster.
//!
//! **Invariant:** a broker with access control takes a record only from a holder of its `authKeyFile`, because some
//! NameServers let anybody write.

use std::{cmp::Reverse, collections::BTreeMap};

use ring::rand::SystemRandom;
use rmq_auth::Sealer;
use serde::{Deserialize, Serialize};

use crate::{config::Identity, metadata::RowValue, shared::Shared};

/// The cluster's name follows.
pub(super) const NAMESPACE_PREFIX: &str = "DELETED_IN_";
/// Keeps the records within a quarter of what a NameServer holds.
const RECORDS_MAX: usize = 4096;

/// What was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subject<'a> {
    Topic(&'a str),
    Group(&'a str),
    GroupWithOffsets(&'a str),
}

impl<'a> Subject<'a> {
    pub(super) fn key(self) -> String {
        match self {
            Self::Topic(name) => format!("topic:{name}"),
            Self::Group(name) => format!("group:{name}"),
            Self::GroupWithOffsets(name) => format!("groupWithOffsets:{name}"),
        }
    }

    /// `None` for a kind of a later release.
    pub(super) fn of(key: &'a str) -> Option<Self> {
        match key.split_once(':')? {
            ("topic", name) => Some(Self::Topic(name)),
            ("group", name) => Some(Self::Group(name)),
            ("groupWithOffsets", name) => Some(Self::GroupWithOffsets(name)),
            _ => None,
        }
    }
}

/// The last deletion of a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The tool's time. It is the same on every group, so no group takes another's record for a further deletion.
    pub(super) serial: i64,
    /// The time of a broker that carried it out, which can be compared with store times.
    pub(super) at: i64,
}

impl RowValue for Record {
    const FILE: &'static str = "deletions.json";
}

/// By [`Subject::key`].
pub(super) type Records = BTreeMap<String, Record>;

#[derive(Serialize, Deserialize)]
struct Published {
    record: Record,
    proof: Option<String>,
}

pub(super) fn namespace(identity: &Identity) -> String {
    format!("{NAMESPACE_PREFIX}{}", identity.cluster)
}

impl Record {
    pub(super) fn is_news_to(self, known: &Records, key: &str) -> bool {
        known.get(key).is_none_or(|it| it.serial < self.serial)
    }

    fn claim(self, key: &str) -> Vec<u8> {
        format!("{} {} {key}", self.serial, self.at).into_bytes()
    }

    /// The value of its KV entry.
    pub(super) fn write(self, shared: &Shared, key: &str) -> String {
        let (keys, random) = (&shared.access.directory().keys, &SystemRandom::new());
        let proof = Sealer { keys, random }
            .prove(&namespace(&shared.identity), &self.claim(key))
            .ok();
        serde_json::json!(Published {
            record: self,
            proof
        })
        .to_string()
    }

    /// `None` if the value is malformed, or lacks a proof that this broker needs.
    pub(super) fn read(shared: &Shared, key: &str, value: &str) -> Option<Self> {
        let Published { record, proof } = serde_json::from_str(value).ok()?;
        let keys = &shared.access.directory().keys;
        let is_open = keys.is_empty() && !shared.access.is_enforced();
        let proves =
            |proof: String| keys.verifies(&namespace(&shared.identity), &record.claim(key), &proof);
        (is_open || proof.is_some_and(proves)).then_some(record)
    }
}

/// The last record of each name, without the oldest beyond the limit. One that was dropped thus never returns.
pub(super) fn merged(mut known: Records, more: &Records) -> Records {
    for (key, record) in more {
        if record.is_news_to(&known, key) {
            known.insert(key.clone(), *record);
        }
    }
    let mut all = Vec::from_iter(known);
    all.sort_by_key(|(_, record)| Reverse(record.serial));
    all.into_iter().take(RECORDS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_that_a_full_table_has_dropped_does_not_return() {
        let record = |serial: i64| (format!("topic:{serial}"), Record { serial, at: 0 });
        let all: Records = (0..).take(RECORDS_MAX + 1).map(record).collect();
        let known = merged(Records::new(), &all);
        assert!(!known.contains_key("topic:0") && known.contains_key("topic:1"));
        assert_eq!(merged(known.clone(), &all), known);
    }
}
