//! The floor's queues: where their records lie in the log.
//!
//! Invariant: a consumer gets no record beyond `visible`, and none that the log has overwritten.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use anyhow::{Result, ensure};
use bytes::BytesMut;
use rmq_protocol::remoting::ResponseWriter;
use rmq_protocol::remoting::response_code::{PULL_NOT_FOUND, PULL_OFFSET_MOVED, SUCCESS};

use super::log::Log;

const QUEUES_MAX: usize = 1 << 20;

/// Every queue that a request has named.
#[derive(Default)]
pub(super) struct Queues {
    /// Indices into `all`, by topic and queue ID.
    indices: BTreeMap<String, BTreeMap<i32, usize>>,
    pub(super) all: Vec<Queue>,
}

impl Queues {
    /// The index of a queue, which is created if it is new.
    pub(super) fn index(&mut self, topic: &str, id: i32) -> Result<usize> {
        if let Some(index) = self.indices.get(topic).and_then(|it| it.get(&id)) {
            return Ok(*index);
        }
        let index = self.all.len();
        ensure!(
            index < QUEUES_MAX,
            "the floor broker has too many queues: restart it"
        );
        self.indices
            .entry(topic.to_owned())
            .or_default()
            .insert(id, index);
        self.all.push(Queue::default());
        Ok(index)
    }
}

#[derive(Default)]
pub(super) struct Queue {
    /// The offset of the first of `positions`.
    first: usize,
    positions: VecDeque<Range<usize>>,
    /// The offset behind the last committed record.
    pub(super) visible: usize,
    pub(super) consumed: i64,
}

impl Queue {
    pub(super) fn end(&self) -> usize {
        self.first + self.positions.len()
    }

    pub(super) fn push(&mut self, position: Range<usize>, log: &Log) {
        self.positions.push_back(position);
        self.forget_overwritten(log);
    }

    fn forget_overwritten(&mut self, log: &Log) {
        while self.first < self.visible
            && self
                .positions
                .pop_front_if(|it| log.get(it).is_none())
                .is_some()
        {
            self.first += 1;
        }
    }

    /// Responds to a pull of these offsets.
    pub(super) fn respond(
        &mut self,
        opaque: i32,
        wanted: &Range<usize>,
        log: &Log,
        out: &mut BytesMut,
    ) {
        self.forget_overwritten(log);
        let from = wanted.start.clamp(self.first, self.visible);
        let (code, count) = match self.visible - from {
            _ if from != wanted.start => (PULL_OFFSET_MOVED, 0),
            0 => (PULL_NOT_FOUND, 0),
            ready => (SUCCESS, ready.min(wanted.len())),
        };
        let writer = pull_response(out, opaque, code, self.first..self.visible, from + count);
        let positions = self.positions.range(from - self.first..).take(count);
        writer.finish(None, positions.filter_map(|it| log.get(it)));
    }
}

/// The header of a pull's response, for a queue that has these `offsets`.
pub(super) fn pull_response(
    out: &mut BytesMut,
    opaque: i32,
    code: i32,
    offsets: Range<usize>,
    next: usize,
) -> ResponseWriter<'_> {
    let mut writer = ResponseWriter::new(out, opaque, code);
    writer
        .number("maxOffset", offsets.end as i64)
        .number("minOffset", offsets.start as i64)
        .number("nextBeginOffset", next as i64)
        .number("suggestWhichBrokerId", 0);
    writer
}
