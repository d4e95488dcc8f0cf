//! Sends and changes of invisible time that wait for the disk (`SYNC_FLUSH`) or for replicas: answered in
//! groups when those have them.
//!
//! **Invariant:** a reply of success leaves only once the log is kept up to its message, under the role
//! in which it was stored.
//! Bounded: beyond the limit such requests are refused before anything is appended.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Instant,
};

use bytes::BytesMut;
use rmq_net::Connection;
use rmq_types::{CommitLogOffset, Timestamp};

use crate::handler::send::SendReplies;

/// What to answer.
#[derive(Debug)]
pub(crate) enum Replies {
    /// To sends that were appended together.
    Sends(SendReplies),
    /// To a change of invisible time, or to a request for queue locks.
    Change {
        /// The request's code.
        code: i32,
        /// Who waits.
        conn: Arc<Connection>,
        /// Number of the request.
        opaque: i32,
        /// The answer of success, as it is sent.
        frame: BytesMut,
    },
}

impl Replies {
    fn len(&self) -> usize {
        match self {
            Self::Sends(replies) => replies.all().len(),
            Self::Change { .. } => 1,
        }
    }

    /// Connection, number and code of each request.
    pub(crate) fn requests(&self) -> impl Iterator<Item = (&Connection, i32, i32)> {
        let (sends, change) = match self {
            Self::Sends(replies) => (replies.all(), None),
            Self::Change {
                conn, opaque, code, ..
            } => (&[][..], Some((&**conn, *opaque, *code))),
        };
        let sends = sends.iter();
        sends
            .map(|reply| (&*reply.conn, reply.opaque(), reply.code))
            .chain(change)
    }
}

/// Replies that wait for the same place of the log.
#[derive(Debug)]
pub(crate) struct ParkedGroup {
    /// Kept from here on.
    pub end: CommitLogOffset,
    /// Under which role it was stored; see [`crate::core::Core::term`].
    pub term: u64,
    /// When its requests were read.
    pub since: Instant,
    /// When it is answered with "timed out".
    pub deadline: Timestamp,
    /// What to answer.
    pub replies: Replies,
}

/// Groups in the order of their log offsets, nearly: appends of two threads may swap.
#[derive(Debug, Default)]
pub(crate) struct Parked {
    waiting: Mutex<Waiting>,
}

/// Every send asks how many wait, so the count is kept beside the groups and not walked.
#[derive(Debug, Default)]
struct Waiting {
    groups: VecDeque<ParkedGroup>,
    replies: usize,
}

impl Waiting {
    fn take_front(&mut self, count: usize) -> Vec<ParkedGroup> {
        let taken: Vec<ParkedGroup> = self.groups.drain(..count).collect();
        self.replies -= taken.iter().map(|group| group.replies.len()).sum::<usize>();
        taken
    }
}

impl Parked {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets a group wait.
    pub(crate) fn park(&self, group: ParkedGroup) {
        let mut waiting = self.lock();
        waiting.replies += group.replies.len();
        waiting.groups.push_back(group);
    }

    /// Takes the groups that are durable. One that stands behind a later offset waits for the next
    /// flush, which that offset brings.
    #[must_use]
    pub(crate) fn take_durable(&self, upto: CommitLogOffset) -> Vec<ParkedGroup> {
        self.take_while(|group| group.end <= upto)
    }

    /// Takes the groups whose time is up.
    #[must_use]
    pub(crate) fn take_expired(&self, now: Timestamp) -> Vec<ParkedGroup> {
        self.take_while(|group| group.deadline <= now)
    }

    fn take_while(&self, ready: impl Fn(&ParkedGroup) -> bool) -> Vec<ParkedGroup> {
        let mut waiting = self.lock();
        let count = waiting
            .groups
            .iter()
            .take_while(|group| ready(group))
            .count();
        waiting.take_front(count)
    }

    /// Takes everything.
    #[must_use]
    pub(crate) fn drain(&self) -> Vec<ParkedGroup> {
        let mut waiting = self.lock();
        let count = waiting.groups.len();
        waiting.take_front(count)
    }

    /// Number of replies that wait.
    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.lock().replies
    }
}
