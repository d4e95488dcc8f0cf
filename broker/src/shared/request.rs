//! A request as its handler sees it, borrowed from the connection's buffer or kept for later.

use std::{sync::Arc, time::Instant};

use bytes::Bytes;
use rmq_net::{Connection, Request};
use rmq_protocol::{
    header::{DecodeHeader, FieldError},
    remoting::{Command, Header},
};

use super::Failure;
use crate::metrics::{Answered, Outcome, Stats};

/// One request as a handler sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call<'a> {
    /// The connection it came on.
    pub(crate) conn: &'a Arc<Connection>,
    /// Its header.
    pub(crate) header: &'a Header<'a>,
    /// Its body.
    pub(crate) body: &'a [u8],
    /// When it was read from its connection.
    pub(crate) since: Instant,
}

/// A request that outlives the buffer of its connection.
#[derive(Clone, Debug)]
pub(crate) struct KeptCall {
    pub(crate) conn: Arc<Connection>,
    header: Header<'static>,
    pub(crate) body: Bytes,
    since: Instant,
}

impl KeptCall {
    /// As a handler sees it.
    pub(crate) fn call(&self) -> Call<'_> {
        Call {
            conn: &self.conn,
            header: &self.header,
            body: &self.body,
            since: self.since,
        }
    }

    /// The same request, to be sent to another broker.
    pub(crate) fn to_command(&self) -> Command {
        Command::from_parts(self.header.clone(), self.body.clone())
    }

    /// Counts the request as received now.
    pub(crate) fn restart(&mut self) {
        self.since = Instant::now();
    }
}

impl<'a> Call<'a> {
    /// Of a request that was read from `conn` at `since`.
    pub(crate) fn new(conn: &'a Arc<Connection>, request: &'a Request<'_>, since: Instant) -> Self {
        Self {
            conn,
            header: &request.header,
            body: request.body,
            since,
        }
    }

    /// A copy, for another thread.
    pub(crate) fn kept(&self) -> KeptCall {
        KeptCall {
            conn: Arc::clone(self.conn),
            header: self.header.clone().into_owned(),
            body: Bytes::copy_from_slice(self.body),
            since: self.since,
        }
    }

    /// How it was answered at once: nothing held it up.
    pub(crate) fn answered(&self, response: i32) -> Answered {
        Answered {
            request: self.header.code,
            response,
            held: false,
            outcome: Outcome::of(self.header.is_oneway()),
        }
    }

    /// Counts it as responded to at once, with this code.
    pub(crate) fn count(&self, stats: &Stats, response: i32) {
        stats.answered(self.answered(response), self.since, 1);
    }

    /// The body, which must not be empty; `what` says what it should hold.
    pub(crate) fn body_of(&self, what: &str) -> Result<&'a [u8], Failure> {
        let missing = || Failure::system(format!("the request has no body; expected {what}"));
        (!self.body.is_empty())
            .then_some(self.body)
            .ok_or_else(missing)
    }

    /// The typed header.
    pub(crate) fn decode<T: DecodeHeader<'a>>(&self) -> Result<T, FieldError> {
        T::decode(&self.header.ext)
    }
}
