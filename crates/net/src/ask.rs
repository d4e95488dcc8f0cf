//! Asks several servers without waiting for the slowest, and remembers who did not respond.
//!
//! Invariant: a silent server is asked last and waited for less, but never left out: it gets its full time when no
//! other server has what the caller needs, and one response clears it. Requests bring their own deadlines.

use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::RwLock;
use tokio::time::{Instant, timeout, timeout_at};

use crate::CallError;

/// How long a server may hold up a caller that has an alternative. Clients wait 3 s, for several lookups in a row.
const PATIENCE: Duration = Duration::from_millis(500);
/// The same for a silent server: just enough to notice that it is back.
const PATIENCE_IF_SILENT: Duration = Duration::from_millis(50);
/// How long a silent server may take to report on itself.
const CHECK_IF_SILENT: Duration = Duration::from_secs(1);
const SERVERS_MAX: usize = 1024;

/// The way to ask several servers. Clones share what they remember.
#[derive(Clone, Debug)]
pub struct Asker {
    memory: Duration,
    silent_until: Arc<RwLock<HashMap<String, Instant>>>,
}

impl Asker {
    /// A server that does not respond counts as silent for `memory`, or until it responds.
    #[must_use]
    pub fn new(memory: Duration) -> Self {
        Self {
            memory,
            silent_until: Arc::default(),
        }
    }

    /// Asks one server after the other, the silent ones last. The next is asked when the caller wants another outcome
    /// or the previous one is late, so the request must be safe to repeat.
    pub fn in_turn<'a, S, T, E, F>(
        &'a self,
        servers: impl IntoIterator<Item = &'a S>,
        ask: impl Fn(&'a str) -> F,
    ) -> Round<'a, T, E>
    where
        S: AsRef<str> + ?Sized + 'a,
        F: Future<Output = Result<T, E>> + Send + 'a,
    {
        let mut unsent = Vec::new();
        for server in servers {
            let addr = server.as_ref();
            unsent.push(Question {
                addr,
                was_silent: self.is_silent(addr),
                outcome: Box::pin(ask(addr)),
            });
        }
        unsent.sort_by_key(|question| question.was_silent);
        Round {
            asker: self,
            unsent: unsent.into(),
            open: Vec::new(),
            enough_at: None,
        }
    }

    /// Asks all servers at the same time.
    pub fn at_once<'a, S, T, E, F>(
        &'a self,
        servers: impl IntoIterator<Item = &'a S>,
        ask: impl Fn(&'a str) -> F,
    ) -> Round<'a, T, E>
    where
        S: AsRef<str> + ?Sized + 'a,
        F: Future<Output = Result<T, E>> + Send + 'a,
    {
        let mut round = self.in_turn(servers, ask);
        while round.send_next() {}
        round
    }

    /// Reads what only this server knows, for a caller that does so repeatedly. A silent server gets less time.
    pub async fn check<T, E: From<CallError>>(
        &self,
        addr: &str,
        read: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let sent = Instant::now();
        let outcome = if self.is_silent(addr) {
            // This does not prolong the memory, or a server that is merely slow would never be heard again.
            let outcome = timeout(CHECK_IF_SILENT, read).await;
            outcome.map_err(|_| CallError::StillSilent {
                addr: addr.to_owned(),
            })?
        } else {
            read.await
        };
        self.note_outcome(addr, sent, &outcome);
        outcome
    }

    /// Whether the server has recently failed to respond.
    #[must_use]
    pub fn is_silent(&self, addr: &str) -> bool {
        let silent = self.silent_until.read();
        silent.get(addr).is_some_and(|end| Instant::now() < *end)
    }

    /// Whether to give the server a request that cannot be repeated elsewhere. A silent server gets one as a trial
    /// each time the memory runs out.
    #[must_use]
    pub fn admit(&self, addr: &str) -> bool {
        if !self.silent_until.read().contains_key(addr) {
            return true;
        }
        let now = Instant::now();
        match self.silent_until.write().get_mut(addr) {
            Some(end) if now < *end => false,
            Some(end) => {
                *end = now + self.memory;
                true
            }
            None => true,
        }
    }

    /// Records that the server did not respond to a request that the caller sent by itself.
    pub fn note_silence(&self, addr: &str) {
        let now = Instant::now();
        let mut silent = self.silent_until.write();
        if silent.len() >= SERVERS_MAX {
            silent.retain(|_, end| now < *end);
        }
        if silent.len() < SERVERS_MAX {
            silent.insert(addr.to_owned(), now + self.memory);
        }
    }

    /// Records that the server responded to such a request.
    pub fn note_response(&self, addr: &str) {
        if self.silent_until.read().contains_key(addr) {
            self.silent_until.write().remove(addr);
        }
    }

    /// A prompt failure, such as a refused connection, holds up nobody and so is no silence.
    fn note_outcome<T, E>(&self, addr: &str, sent: Instant, outcome: &Result<T, E>) {
        if outcome.is_err() && sent.elapsed() >= PATIENCE {
            self.note_silence(addr);
        } else {
            self.note_response(addr);
        }
    }
}

struct Question<'a, T, E> {
    addr: &'a str,
    was_silent: bool,
    outcome: Pin<Box<dyn Future<Output = Result<T, E>> + Send + 'a>>,
}

impl<T, E> Question<'_, T, E> {
    fn patience(&self) -> Duration {
        if self.was_silent {
            PATIENCE_IF_SILENT
        } else {
            PATIENCE
        }
    }
}

/// One request to several servers. Dropping it abandons the requests that are still open.
#[must_use]
pub struct Round<'a, T, E> {
    asker: &'a Asker,
    unsent: VecDeque<Question<'a, T, E>>,
    /// With the time at which each was sent, oldest first.
    open: Vec<(Instant, Question<'a, T, E>)>,
    enough_at: Option<Instant>,
}

impl<'a, T, E> Round<'a, T, E> {
    /// The next outcome and its server; `None` when there is nothing left to wait for.
    pub async fn next(&mut self) -> Option<(&'a str, Result<T, E>)> {
        loop {
            self.send_next();
            let (sent, latest) = self.open.last()?;
            let until = if let Some(enough_at) = self.enough_at {
                enough_at + self.longest_patience()
            } else if self.unsent.is_empty() {
                return Some(poll_fn(|cx| self.poll_open(cx)).await);
            } else {
                *sent + latest.patience()
            };
            let outcome = timeout_at(until, poll_fn(|cx| self.poll_open(cx))).await;
            if outcome.is_ok() || self.enough_at.is_some() {
                return outcome.ok();
            }
        }
    }

    /// Says that the caller could go on with what it has. The other servers get a short time to add to it.
    pub fn have_enough(&mut self) {
        while self.send_next() {}
        self.enough_at.get_or_insert_with(Instant::now);
    }

    /// Leaves out the servers that were not asked yet. The others keep their full time.
    pub fn ask_no_more(&mut self) {
        self.unsent.clear();
    }

    /// Whether the outcome of every server has been returned.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.open.is_empty() && self.unsent.is_empty()
    }

    fn send_next(&mut self) -> bool {
        let Some(question) = self.unsent.pop_front() else {
            return false;
        };
        self.open.push((Instant::now(), question));
        true
    }

    fn longest_patience(&self) -> Duration {
        let each = self.open.iter().map(|(_, question)| question.patience());
        each.max().unwrap_or_default()
    }

    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<(&'a str, Result<T, E>)> {
        for index in 0..self.open.len() {
            if let Poll::Ready(outcome) = self.open[index].1.outcome.as_mut().poll(cx) {
                let (sent, question) = self.open.remove(index);
                self.asker.note_outcome(question.addr, sent, &outcome);
                return Poll::Ready((question.addr, outcome));
            }
        }
        Poll::Pending
    }
}

impl<T, E> Drop for Round<'_, T, E> {
    fn drop(&mut self) {
        for (sent, question) in &self.open {
            if !question.was_silent && sent.elapsed() >= PATIENCE {
                self.asker.note_silence(question.addr);
            }
        }
    }
}

impl<T, E> std::fmt::Debug for Round<'_, T, E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Round")
            .field("unsent", &self.unsent.len())
            .field("open", &self.open.len())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
