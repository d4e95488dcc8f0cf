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
use crate::{
    config::Identity,
    metrics::Tally,
    shared::{
        Failure, Shared,
        commit::{self, Replies},
    },
};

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
    pub(super) fn write(&self, identity: &Identity, fields: &ReadyFields, out: &mut BytesMut) {
        let (mut room, mut many) = ([0; 56], Vec::new());
        let ids = if self.results.len() == 1 {
            offset_id(identity, self.first.offset).digits(&mut room)
        } else {
            self.push_ids(identity, &mut many);
            &many
        };
        let code = response_code::SUCCESS;
        self.numbers(identity)
            .write(fields, code, (ids, self.keys), out);
    }

    /// Offset ids of all its messages, with commas between them.
    fn push_ids(&self, identity: &Identity, out: &mut Vec<u8>) {
        for (index, appended) in self.results.iter().flatten().enumerate() {
            if index > 0 {
                out.push(b',');
            }
            out.extend_from_slice(offset_id(identity, appended.offset).digits(&mut [0; 56]));
        }
    }

    fn numbers(&self, identity: &Identity) -> Numbers {
        Numbers {
            opaque: self.prepared.opaque,
            queue_id: self.prepared.answer_queue,
            queue_offset: self.first.queue_offset.get(),
            recall_handle: self.prepared.recall_handle(identity, self.keys),
        }
    }
}

/// The numbers in an answer, and the handle of a timer message.
#[derive(Debug)]
struct Numbers {
    opaque: i32,
    queue_id: u32,
    /// Index of its first message.
    queue_offset: u64,
    recall_handle: Option<String>,
}

impl Numbers {
    fn write(
        &self,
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
        if let Some(handle) = &self.recall_handle {
            writer.plain("recallHandle", handle.as_bytes());
        }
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

    pub(super) fn push(&mut self, identity: &Identity, stored: &Stored<'_>) {
        let (ids, keys) = (self.ids.len(), self.keys.len());
        stored.push_ids(identity, &mut self.ids);
        self.keys.push_str(stored.keys);
        self.replies.push(SendReply {
            conn: Arc::clone(stored.prepared.call.conn),
            code: stored.prepared.code,
            numbers: stored.numbers(identity),
            ids: ids..self.ids.len(),
            keys: keys..self.keys.len(),
        });
    }

    /// Writes one reply as an answer with `code`.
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

pub(crate) fn offset_id(identity: &Identity, offset: CommitLogOffset) -> OffsetId {
    OffsetId {
        host: identity.address,
        offset: offset.get() as i64,
    }
}

impl Replies for SendReplies {
    fn count(&self) -> usize {
        self.replies.len()
    }

    fn complete(&self, shared: &Shared, code: i32, tally: &mut Tally<'_>) {
        let fields = shared.writes.own_fields.of(&shared.settings.get());
        let mut out = BytesMut::new();
        for run in self.replies.chunk_by(|a, b| Arc::ptr_eq(&a.conn, &b.conn)) {
            out.clear();
            for reply in run {
                self.write(reply, fields, code, &mut out);
            }
            let sent = run[0].conn.send_frame(&out);
            for reply in run {
                tally.add(commit::answered(reply.code, code, &sent));
            }
        }
    }

    fn refuse(&self, failure: &Failure, tally: &mut Tally<'_>) {
        for reply in &self.replies {
            let sent = reply.conn.send(&failure.to_response(reply.numbers.opaque));
            tally.add(commit::answered(reply.code, failure.code, &sent));
        }
    }
}
