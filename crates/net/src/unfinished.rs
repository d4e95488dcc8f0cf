//! Large frames of which only a part has come, across all connections of an endpoint.
//!
//! Invariant: while they hold more than the bound, only the oldest is read on. So memory stays below the bound,
//! one frame, and one read of each connection. While others wait, a frame whose peer has stopped sending loses its
//! connection; one that only waits does not. Connections without a large frame never wait. It does no IO.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use parking_lot::Mutex;

use crate::Connection;

/// What a frame that is not held back must gain between two looks, while others wait.
const GROWTH_MIN: usize = 64 * 1024;

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct Unfinished(Arc<Mutex<Line>>);

#[derive(Debug, Default)]
struct Line {
    bytes_max: usize,
    bytes: usize,
    /// By the number of their tickets: the oldest first.
    frames: BTreeMap<u64, Frame>,
    next: u64,
}

#[derive(Debug)]
struct Frame {
    conn: Arc<Connection>,
    bytes: usize,
    /// Its bytes at the last look, if it was there then and was never held back since.
    seen: Option<usize>,
    /// Set while it is held back.
    waker: Option<Waker>,
}

impl Line {
    fn is_full(&self) -> bool {
        self.bytes > self.bytes_max
    }

    fn has_room(&self, number: u64) -> bool {
        !self.is_full() || self.frames.keys().next() == Some(&number)
    }
}

impl Unfinished {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self(Arc::new(Mutex::new(Line {
            bytes_max,
            ..Line::default()
        })))
    }

    /// Bytes that are held now.
    pub(crate) fn bytes(&self) -> usize {
        self.0.lock().bytes
    }

    /// Puts a frame of `conn` at the end of the line.
    pub(crate) fn enter(&self, conn: &Arc<Connection>) -> Ticket {
        let mut line = self.0.lock();
        let (number, conn) = (line.next, Arc::clone(conn));
        line.next += 1;
        let frame = Frame {
            conn,
            bytes: 0,
            seen: None,
            waker: None,
        };
        line.frames.insert(number, frame);
        Ticket {
            of: self.clone(),
            number,
            bytes: 0,
        }
    }

    /// To be asked every few seconds: the connections whose frames have hardly grown since the last time
    /// although they could, if others wait.
    pub(crate) fn in_the_way(&self) -> Vec<Arc<Connection>> {
        let mut line = self.0.lock();
        let others_wait = line.frames.values().any(|frame| frame.waker.is_some());
        let mut stalled = Vec::new();
        for frame in line.frames.values_mut() {
            if others_wait
                && frame
                    .seen
                    .is_some_and(|seen| frame.bytes - seen < GROWTH_MIN)
            {
                stalled.push(Arc::clone(&frame.conn));
            }
            frame.seen = frame.waker.is_none().then_some(frame.bytes);
        }
        stalled
    }
}

/// The place of one frame; dropping it makes room.
#[derive(Debug)]
pub(crate) struct Ticket {
    of: Unfinished,
    number: u64,
    bytes: usize,
}

impl Ticket {
    /// Bytes that the frame holds.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The frame holds `bytes` now, no fewer than before.
    pub(crate) fn grow_to(&mut self, bytes: usize) {
        let more = bytes.saturating_sub(self.bytes);
        self.bytes += more;
        let mut line = self.of.0.lock();
        line.bytes += more;
        if let Some(frame) = line.frames.get_mut(&self.number) {
            frame.bytes = self.bytes;
        }
    }

    /// Ready when more of the frame may be read. It counts as held back only once its peer has sent more:
    /// `poll_sent` says so, and is asked only if there is no room.
    pub(crate) fn poll_room(
        &self,
        cx: &mut Context<'_>,
        poll_sent: impl FnOnce(&mut Context<'_>) -> Poll<()>,
    ) -> Poll<()> {
        if self.of.0.lock().has_room(self.number) {
            return Poll::Ready(());
        }
        ready!(poll_sent(cx));
        let mut line = self.of.0.lock();
        if line.has_room(self.number) {
            return Poll::Ready(());
        }
        if let Some(frame) = line.frames.get_mut(&self.number) {
            (frame.waker, frame.seen) = (Some(cx.waker().clone()), None);
        }
        Poll::Pending
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut line = self.of.0.lock();
        line.frames.remove(&self.number);
        line.bytes -= self.bytes;
        let going_on = if line.is_full() { 1 } else { usize::MAX };
        let frames = line.frames.values_mut().take(going_on);
        let wakers: Vec<_> = frames.filter_map(|frame| frame.waker.take()).collect();
        drop(line);
        wakers.into_iter().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use rmq_protocol::remoting::Serializer;

    use super::*;
    use crate::{outbound::Outbound, pending::Pending};

    fn holding(unfinished: &Unfinished, bytes: usize) -> Ticket {
        let addr = SocketAddr::from(([127, 0, 0, 1], 1));
        let (outbound, pending) = (Outbound::new(1, None), Pending::new(1));
        let conn = Connection::new(addr, addr, Serializer::Json, outbound, pending);
        let mut ticket = unfinished.enter(&Arc::new(conn));
        ticket.grow_to(bytes);
        ticket
    }

    fn goes_on(ticket: &Ticket) -> bool {
        let mut cx = Context::from_waker(Waker::noop());
        ticket.poll_room(&mut cx, |_| Poll::Ready(())).is_ready()
    }

    #[test]
    fn beyond_the_bound_only_the_oldest_frame_is_read_on() {
        let unfinished = Unfinished::new(100);
        let [first, second, mut third] = [10, 50, 40].map(|bytes| holding(&unfinished, bytes));
        assert_eq!([&first, &second, &third].map(goes_on), [true; 3]);
        third.grow_to(60);
        assert_eq!([&first, &second, &third].map(goes_on), [true, false, false]);
        drop(first);
        assert_eq!([&second, &third].map(goes_on), [true, false]);
        drop(second);
        assert_eq!((goes_on(&third), unfinished.bytes()), (true, 60));
    }

    #[test]
    fn all_frames_that_could_grow_and_did_not_are_in_the_way_of_one_that_waits() {
        let unfinished = Unfinished::new(100);
        let look = || unfinished.in_the_way().len();
        let [mut slow, _dead, _dead_too, waiting] =
            [200; 4].map(|bytes| holding(&unfinished, bytes));
        assert_eq!([look(), look()], [0, 0], "nobody waits");
        assert!(!goes_on(&waiting));
        slow.grow_to(200 + GROWTH_MIN);
        assert_eq!(look(), 2);
        slow.grow_to(200 + 2 * GROWTH_MIN - 1);
        assert_eq!(look(), 3);
    }

    #[test]
    fn a_frame_that_was_held_back_has_the_time_between_two_looks_to_go_on() {
        let unfinished = Unfinished::new(100);
        let look = || unfinished.in_the_way().len();
        let [first, second, third] = [200; 3].map(|bytes| holding(&unfinished, bytes));
        assert_eq!(([&second, &third].map(goes_on), look()), ([false; 2], 0));
        drop(first);
        assert_eq!([look(), look()], [0, 1]);
    }
}
