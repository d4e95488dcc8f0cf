//! Names and messages as a client with a namespace knows them.
//!
//! **Invariant:** only names change. A record that cannot be decoded is passed on as it is.

use std::borrow::Cow;

use rmq_protocol::message::{
    Record,
    properties::{self, names},
};
use rmq_types::system::{DLQ_PREFIX, RETRY_PREFIX};

/// The properties whose value is a topic.
const TOPIC_PROPERTIES: [&str; 3] = [
    names::RETRY_TOPIC,
    names::REAL_TOPIC,
    names::DLQ_ORIGIN_TOPIC,
];

/// A topic or group without the namespace.
pub(super) fn bare<'n>(namespace: &str, name: &'n str) -> Cow<'n, str> {
    let strip = |name: &'n str| name.strip_prefix(namespace)?.strip_prefix('%');
    let behind = |prefix| Some(format!("{prefix}{}", strip(name.strip_prefix(prefix)?)?));
    match [RETRY_PREFIX, DLQ_PREFIX].into_iter().find_map(behind) {
        Some(name) => name.into(),
        None => strip(name).unwrap_or(name).into(),
    }
}

/// As [`bare`], for a client that may have no namespace.
pub(crate) fn shown(namespace: Option<&str>, name: &str) -> String {
    namespace.map_or_else(|| name.to_owned(), |it| bare(it, name).into_owned())
}

/// A record whose topic names lack the namespace.
pub(crate) fn record<'r>(namespace: Option<&str>, bytes: &'r [u8]) -> Cow<'r, [u8]> {
    let renamed = namespace.and_then(|namespace| rename(namespace, bytes));
    renamed.map_or(bytes.into(), Cow::Owned)
}

/// Several records, one after the other.
pub(crate) fn records<'r>(
    namespace: Option<&str>,
    all: impl IntoIterator<Item = &'r [u8]>,
) -> Vec<u8> {
    let mut out = Vec::new();
    for bytes in all {
        out.extend_from_slice(&record(namespace, bytes));
    }
    out
}

fn rename(namespace: &str, bytes: &[u8]) -> Option<Vec<u8>> {
    let (record, _) = Record::decode(bytes).ok()?;
    let mut text = Cow::Borrowed(record.properties);
    for name in TOPIC_PROPERTIES {
        if let Some(topic) = properties::get_str(record.properties, name) {
            text = properties::with(&text, name, bare(namespace, topic).as_bytes()).into();
        }
    }
    let topic = bare(namespace, record.topic);
    let renamed = Record {
        topic: &topic,
        properties: &text,
        ..record
    };
    let mut out = vec![0; renamed.encoded_len()];
    let length = renamed.encode_into(&mut out).ok()?;
    out.truncate(length);
    Some(out)
}

#[cfg(test)]
mod tests {
    use rmq_types::system::in_namespace;

    use super::*;

    #[test]
    fn a_namespace_stands_before_the_name_and_behind_the_prefix() {
        for (name, prefixed) in [
            ("T", "ns%T"),
            ("%RETRY%g", "%RETRY%ns%g"),
            ("%DLQ%g", "%DLQ%ns%g"),
        ] {
            assert_eq!(in_namespace("ns", name).unwrap(), prefixed);
            assert_eq!(in_namespace("ns", prefixed), None);
            assert_eq!(bare("ns", prefixed), name);
            assert_eq!(bare("ns", name), name);
            assert_eq!(bare("n", prefixed), prefixed);
        }
        assert_eq!(in_namespace("ns", "TBW102"), None);
    }
}
