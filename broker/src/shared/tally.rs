//! The list of what a broker holds, while the features add to it.
//!
//! **Invariant:** one list reads a bounded number of records. What lies beyond that is reported as unknown.

use std::{
    collections::BTreeMap,
    ops::{ControlFlow, Range},
};

use rmq_protocol::{
    body::{Holding, HoldingKind, Holdings},
    message::Record,
};
use rmq_types::{Timestamp, light, system::LMQ_PREFIX};

use super::{QueueCursor, Shared};

/// Bytes of records that one list reads to learn their topics.
const READ_BYTES_MAX: usize = 256 << 20;
/// The least that a record costs beyond its body, which bounds their number.
const RECORD_BYTES: usize = 2048;
/// Properties are parsed, so long ones, such as a list of light queues, cost this many times their length.
const PROPERTY_COST: usize = 8;
const ALL_QUEUES: Range<u32> = 0..u32::MAX;

#[derive(Debug, Default)]
pub(crate) struct Tally<'a> {
    /// `None` for the whole broker.
    pub(crate) topic: Option<&'a str>,
    pub(crate) queues: Range<u32>,
    pub(crate) newest_at: Option<Timestamp>,
    counts: BTreeMap<(HoldingKind, String, Option<String>), u64>,
    problems: BTreeMap<HoldingKind, &'static str>,
    read_bytes: usize,
}

impl<'a> Tally<'a> {
    pub(crate) fn new(topic: Option<&'a str>, queues: Range<u32>) -> Self {
        Self {
            topic,
            queues,
            ..Self::default()
        }
    }

    /// Whether the list includes what lies in none of a topic's own queues.
    pub(crate) fn is_of_whole_topics(&self) -> bool {
        let is_light = self.topic.is_some_and(light::is_light);
        self.queues == ALL_QUEUES || (is_light && self.queues.contains(&0))
    }

    /// The topic under which this list counts a name. A light queue keeps its own only in a list that is about it.
    pub(crate) fn listed_as<'n>(&self, name: &'n str) -> &'n str {
        if self.topic == Some(name) || !light::is_light(name) {
            return name;
        }
        light::split(name).map_or(LMQ_PREFIX, |(parent, _)| parent)
    }

    pub(crate) fn covers(&self, topic: &str) -> bool {
        self.topic.is_none_or(|only| only == topic)
    }

    /// Ignores other topics, and counts that are not positive.
    pub(crate) fn add(&mut self, kind: HoldingKind, topic: &str, group: Option<&str>, count: i64) {
        if count > 0 && self.covers(topic) {
            let key = (kind, topic.to_owned(), group.map(str::to_owned));
            *self.counts.entry(key).or_default() += count.unsigned_abs();
        }
    }

    pub(crate) fn unknown(&mut self, kind: HoldingKind, problem: &'static str) {
        self.problems.insert(kind, problem);
    }

    /// Visits a range of a queue. Unless that was all of it, `kind` is unknown and the result is false.
    pub(crate) fn read(
        &mut self,
        shared: &Shared,
        kind: HoldingKind,
        (topic, id, offsets): (&str, u32, Range<i64>),
        mut visit: impl FnMut(&mut Self, &Record<'_>),
    ) -> bool {
        let mut cursor = QueueCursor::new(topic, id, offsets.start);
        if !offsets.is_empty() && self.read_bytes < READ_BYTES_MAX {
            cursor.read(shared, |offset, record| {
                if offset >= offsets.end || self.read_bytes >= READ_BYTES_MAX {
                    return ControlFlow::Break(());
                }
                let head = RECORD_BYTES.max(PROPERTY_COST * record.properties.len());
                self.read_bytes += head + record.body.len();
                visit(self, record);
                ControlFlow::Continue(())
            });
        }
        if cursor.next < offsets.end {
            self.unknown(
                kind,
                "there are too many to read at once, or some cannot be read now",
            );
        }
        cursor.next >= offsets.end
    }

    pub(crate) fn finish(self) -> Holdings {
        let counted = self.counts.iter().map(|((kind, topic, group), count)| {
            Holding::counted(*kind, topic, group.as_deref(), *count)
        });
        let unknown = self
            .problems
            .iter()
            .map(|(kind, problem)| Holding::unknown(*kind, *problem));
        let mut items: Vec<_> = counted.chain(unknown).collect();
        items.sort();
        Holdings {
            items,
            newest_at: self.newest_at.map(Timestamp::millis),
        }
    }
}
