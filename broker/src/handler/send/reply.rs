//! Answers to sends that are stored: written at once, or kept until disk or replicas have the messages.
//!
//! **Invariant:** both ways give the same bytes. What is kept of a group, of however many connections, lies in
//! three allocations: another thread frees them, which is slow.

use std::{ops::Range, sync::Arc};

use bytes::BytesMut;
use rmq_net::Connection;
use rmq_protocol::{
    message::OffsetId,
    remoting::{ReadyFields, ResponseWriter, response_code},
};
use rmq_store::{AppendError, Appended};
use rmq_types::CommitLogOffset;

use super::Prepared;
use crate::core::Core;

/// Room for the offset id of one message, or for its unique key.
const IDS_BYTES_USUAL: usize = 64;

/// A send whose messages are all stored.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stored<'a> {
    pub(super) prepared: &'a Prepared<'a>,
    /// Unique keys of its messages.
    pub(super) keys: &'a str,
    /// Where the first one went.
    pub(super) first: &'a Appended,
    /// Where all went.
    pub(super) results: &'a [Result<Appended, AppendError>],
}

impl Stored<'_> {
    /// Writes the answer of success.
    pub(super) fn write(&self, core: &Core, fields: &ReadyFields, out: &mut BytesMut) {
        let (mut room, mut many) = ([0; 56], Vec::new());
        let ids = if self.results.len() == 1 {
            offset_id(core, self.first.offset).digits(&mut room)
        } else {
            self.push_ids(core, &mut many);
            &many
        };
        let code = response_code::SUCCESS;
        self.numbers().write(fields, code, (ids, self.keys), out);
    }

    /// Offset ids of all its messages, with commas between them.
    fn push_ids(&self, core: &Core, out: &mut Vec<u8>) {
        for (index, appended) in self.results.iter().flatten().enumerate() {
            if index > 0 {
                out.push(b',');
            }
            out.extend_from_slice(offset_id(core, appended.offset).digits(&mut [0; 56]));
        }
    }

    fn numbers(&self) -> Numbers {
        Numbers {
            opaque: self.prepared.opaque,
            queue_id: self.prepared.answer_queue,
            queue_offset: self.first.queue_offset.get(),
        }
    }
}

/// The numbers in an answer.
#[derive(Clone, Copy, Debug)]
struct Numbers {
    opaque: i32,
    queue_id: u32,
    /// Index of its first message.
    queue_offset: u64,
}

impl Numbers {
    fn write(
        self,
        fields: &ReadyFields,
        code: i32,
        (ids, keys): (&[u8], &str),
        out: &mut BytesMut,
    ) {
        out.reserve(384);
        let mut writer = ResponseWriter::new(out, self.opaque, code);
        writer
            .ready(fields)
            .plain("msgId", ids)
            .number("queueId", i64::from(self.queue_id))
            .number("queueOffset", self.queue_offset as i64);
        if !keys.is_empty() {
            writer.text("transactionId", keys);
        }
        writer.finish(None, []);
    }
}

/// What is kept to answer one send.
#[derive(Debug)]
pub(crate) struct SendReply {
    /// Who waits.
    pub(crate) conn: Arc<Connection>,
    /// Code of the request.
    pub(crate) code: i32,
    numbers: Numbers,
    /// Where its ids and keys stand in those of the group.
    ids: Range<usize>,
    keys: Range<usize>,
}

impl SendReply {
    /// Number of the request.
    pub(crate) fn opaque(&self) -> i32 {
        self.numbers.opaque
    }
}

/// The same of sends that were appended together; those of one connection follow each other.
#[derive(Debug)]
pub(crate) struct SendReplies {
    replies: Vec<SendReply>,
    ids: Vec<u8>,
    keys: String,
}

impl SendReplies {
    /// With room for so many usual `sends`.
    pub(super) fn with_capacity(sends: usize) -> Self {
        Self {
            replies: Vec::with_capacity(sends),
            ids: Vec::with_capacity(sends * IDS_BYTES_USUAL),
            keys: String::with_capacity(sends * IDS_BYTES_USUAL),
        }
    }

    pub(super) fn push(&mut self, core: &Core, stored: &Stored<'_>) {
        let (ids, keys) = (self.ids.len(), self.keys.len());
        stored.push_ids(core, &mut self.ids);
        self.keys.push_str(stored.keys);
        self.replies.push(SendReply {
            conn: Arc::clone(stored.prepared.conn),
            code: stored.prepared.code,
            numbers: stored.numbers(),
            ids: ids..self.ids.len(),
            keys: keys..self.keys.len(),
        });
    }

    pub(crate) fn all(&self) -> &[SendReply] {
        &self.replies
    }

    /// Writes one of [`Self::all`] as an answer with `code`.
    pub(crate) fn write(
        &self,
        reply: &SendReply,
        fields: &ReadyFields,
        code: i32,
        out: &mut BytesMut,
    ) {
        let texts = (&self.ids[reply.ids.clone()], &self.keys[reply.keys.clone()]);
        reply.numbers.write(fields, code, texts, out);
    }
}

pub(crate) fn offset_id(core: &Core, offset: CommitLogOffset) -> OffsetId {
    OffsetId {
        host: core.identity.address,
        offset: offset.get() as i64,
    }
}
