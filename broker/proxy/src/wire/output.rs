//! What HTTP/2 writes, gathered into fewer writes to the socket.
//!
//! HTTP/2 flushes after each message of some size, before the trailers of its call. And gRPC's Java and Go clients
//! ping after every response, to size their windows, unless their last ping is unanswered: a ping costs both sides
//! nearly as much as a call.
//!
//! **Invariant:** bytes leave in their order, except that the answer to a ping may wait for up to [`PING_PAUSE`]. It
//! is moved only at a flush, which HTTP/2 makes between frames. An idle connection holds no buffer.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use tokio::io::AsyncWrite;
use tokio::time::{Instant, Sleep, sleep_until};

/// More than this is written without waiting for a flush.
const GATHERED_BYTES_MAX: usize = 32 * 1024;
/// Room for the trailers behind a message.
const TRAILER_BYTES: usize = 64;
/// The time between two answers to pings. Clients that test a connection wait a second or more.
const PING_PAUSE: Duration = Duration::from_millis(100);
/// The header of a PING frame with the ACK flag (RFC 9113, section 6.7), and the length of the whole frame.
const PONG_HEADER: [u8; 9] = [0, 0, 8, 6, 1, 0, 0, 0, 0];
const PONG_BYTES: usize = 17;

/// An answer to a ping that waits.
struct Pong {
    frame: [u8; PONG_BYTES],
    due: Pin<Box<Sleep>>,
}

/// See the module.
#[derive(Default)]
pub(super) struct Output {
    unsent: BytesMut,
    bytes_since_flush: usize,
    /// The last write had a message in a buffer of its own.
    expects_more: bool,
    pong: Option<Pong>,
    next_pong_at: Option<Instant>,
}

impl Output {
    pub(super) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        socket: Pin<&mut (impl AsyncWrite + ?Sized)>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let offered: usize = parts.iter().map(|part| part.len()).sum();
        if self.unsent.len() >= GATHERED_BYTES_MAX {
            ready!(self.poll_drain(cx, socket))?;
        }
        let taken = offered.min(GATHERED_BYTES_MAX - self.unsent.len());
        let end = self.unsent.len() + taken;
        self.expects_more = parts.len() > 1;
        let room = TRAILER_BYTES * usize::from(self.expects_more);
        self.unsent.reserve(taken + room);
        for part in parts {
            let length = part.len().min(end - self.unsent.len());
            self.unsent.extend_from_slice(&part[..length]);
        }
        self.bytes_since_flush += taken;
        Poll::Ready(Ok(taken))
    }

    pub(super) fn poll_flush(
        &mut self,
        cx: &mut Context<'_>,
        mut socket: Pin<&mut (impl AsyncWrite + ?Sized)>,
    ) -> Poll<io::Result<()>> {
        self.pace_pongs(cx);
        if std::mem::take(&mut self.expects_more) {
            // HTTP/2 flushes again when it has nothing more to write. Otherwise its next poll would.
            cx.waker().wake_by_ref();
            return Poll::Ready(Ok(()));
        }
        ready!(self.poll_drain(cx, socket.as_mut()))?;
        socket.poll_flush(cx)
    }

    /// Writes all that was gathered.
    pub(super) fn poll_drain(
        &mut self,
        cx: &mut Context<'_>,
        mut socket: Pin<&mut (impl AsyncWrite + ?Sized)>,
    ) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            match ready!(socket.as_mut().poll_write(cx, &self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.unsent.advance(written),
            }
        }
        self.unsent = BytesMut::new();
        Poll::Ready(Ok(()))
    }

    fn pace_pongs(&mut self, cx: &mut Context<'_>) {
        if let Some(frame) = self.take_lone_pong() {
            let due = self.next_pong_at.filter(|due| Instant::now() < *due);
            if let Some(earlier) = self.pong.take() {
                // This client has several pings under way, so a delay would save none.
                self.send_pong(earlier.frame);
                self.send_pong(frame);
            } else if let Some(due) = due {
                let due = Box::pin(sleep_until(due));
                self.pong = Some(Pong { frame, due });
            } else {
                self.send_pong(frame);
            }
        }
        if let Some(pong) = self.pong.take_if(|it| it.due.as_mut().poll(cx).is_ready()) {
            self.send_pong(pong.frame);
        }
    }

    /// Takes back what was written since the last flush, if that is the answer to a ping and nothing else.
    fn take_lone_pong(&mut self) -> Option<[u8; PONG_BYTES]> {
        let written = std::mem::take(&mut self.bytes_since_flush);
        let frame: [u8; PONG_BYTES] = *self.unsent.last_chunk()?;
        if written != PONG_BYTES || !frame.starts_with(&PONG_HEADER) {
            return None;
        }
        self.unsent.truncate(self.unsent.len() - PONG_BYTES);
        Some(frame)
    }

    fn send_pong(&mut self, frame: [u8; PONG_BYTES]) {
        self.unsent.extend_from_slice(&frame);
        self.next_pong_at = Some(Instant::now() + PING_PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    #[derive(Default)]
    struct Connection {
        output: Output,
        socket: Vec<u8>,
    }

    impl Connection {
        /// Writes and flushes as HTTP/2 does, and returns what reached the socket.
        async fn send(&mut self, parts: &[&[u8]]) -> Vec<u8> {
            let Self { output, socket } = self;
            let mut parts: Vec<_> = parts.iter().map(|it| IoSlice::new(it)).collect();
            let mut parts = &mut parts[..];
            while !parts.is_empty() {
                let taken = poll_fn(|cx| output.poll_write(cx, Pin::new(socket), parts)).await;
                IoSlice::advance_slices(&mut parts, taken.unwrap());
                assert!(output.unsent.len() <= GATHERED_BYTES_MAX);
            }
            let flushed = poll_fn(|cx| output.poll_flush(cx, Pin::new(socket))).await;
            flushed.unwrap();
            std::mem::take(socket)
        }
    }

    fn pong(number: u8) -> Vec<u8> {
        [&PONG_HEADER[..], &[number; 8]].concat()
    }

    #[tokio::test]
    async fn headers_message_and_trailers_leave_together() {
        let mut connection = Connection::default();
        assert_eq!(connection.send(&[b"head ", b"body "]).await, b"");
        assert_eq!(connection.send(&[b"tail"]).await, b"head body tail");
        assert_eq!(connection.output.unsent.capacity(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_ping_soon_after_another_is_answered_after_a_pause_and_delays_nothing_else() {
        let mut connection = Connection::default();
        assert_eq!(connection.send(&[&pong(1)]).await, pong(1));
        assert_eq!(connection.send(&[&pong(2)]).await, b"");
        assert_eq!(connection.send(&[b"response"]).await, b"response");
        tokio::time::advance(PING_PAUSE).await;
        assert_eq!(connection.send(&[]).await, pong(2));

        assert_eq!(connection.send(&[&pong(3)]).await, b"");
        let both = [pong(3), pong(4)].concat();
        assert_eq!(connection.send(&[&pong(4)]).await, both);
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_message_that_ends_like_the_answer_to_a_ping_stays_whole() {
        let mut connection = Connection::default();
        connection.send(&[&pong(1)]).await;
        let message = [vec![7; GATHERED_BYTES_MAX], pong(2)].concat();
        assert!(connection.send(&[&message]).await == message);
    }
}
