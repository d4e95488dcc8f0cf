//! The bounded buffer through which other threads send on a connection, and its life phase.
//!
//! Invariant: bytes here plus bytes the connection's task has taken but not yet written never
//! exceed the bound; the sender that would pass it closes the connection instead.
//!
//! While the connection's thread sleeps, a sender writes a small frame to the socket itself. That cannot come between
//! the bytes of another: a task that sleeps with nothing unsent takes the lock here before it writes again.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Waker};

use bytes::{Buf as _, BytesMut};
use parking_lot::{Mutex, MutexGuard};

use crate::mailbox::Mailbox;
use crate::{SendError, buffers};

/// Largest buffer kept by an idle connection, unless its endpoint says otherwise.
pub(crate) const KEPT_BYTES_MAX: usize = 4 * 1024;
/// Up to here bytes are copied out, beyond it the buffer itself changes hands.
const COPIED_BYTES_MAX: usize = 64 * 1024;
/// Up to here a write costs a sender about as much as waking the connection's thread.
const DIRECT_BYTES_MAX: usize = 16 * 1024;

/// Writes as much as the socket takes without waiting, and says how much that was.
pub(crate) type DirectWrite = Box<dyn Fn(&[u8]) -> usize + Send + Sync>;

/// How far a connection is on its way to its end; it only moves forward.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// Reads and writes.
    #[default]
    Open,
    /// Does not read; replies leave.
    Paused,
    /// Does not read, takes no new replies; closes when all have left.
    Draining,
    /// To be closed at once.
    Closed,
}

#[derive(Default)]
struct State {
    bytes: BytesMut,
    taken: usize,
    waker: Option<Waker>,
    /// The task is blocked on the socket: a new reply changes nothing for it.
    blocked: bool,
    phase: Phase,
}

/// See the module.
pub(crate) struct Outbound {
    state: Mutex<State>,
    bytes_max: usize,
    kept_max: usize,
    /// Of the io thread the connection lives on; without one its task is woken directly.
    mailbox: Option<Arc<Mailbox>>,
    direct_write: OnceLock<DirectWrite>,
}

impl fmt::Debug for Outbound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.state.lock();
        f.debug_struct("Outbound")
            .field("waiting", &(state.bytes.len() + state.taken))
            .field("phase", &state.phase)
            .finish_non_exhaustive()
    }
}

impl Outbound {
    pub(crate) fn new(bytes_max: usize, mailbox: Option<Arc<Mailbox>>) -> Self {
        Self {
            state: Mutex::default(),
            bytes_max,
            kept_max: KEPT_BYTES_MAX,
            mailbox,
            direct_write: OnceLock::new(),
        }
    }

    /// The same, keeping a buffer of up to `kept_max` bytes for the next frames.
    pub(crate) fn keeping(self, kept_max: usize) -> Self {
        Self { kept_max, ..self }
    }

    /// Lets senders write to the socket while the connection's thread sleeps.
    pub(crate) fn allow_direct_writes(&self, write: DirectWrite) {
        self.direct_write.get_or_init(|| write);
    }

    /// Whether all waiting bytes have left, so that the task can sleep on.
    fn write_directly(&self, state: &mut State) -> bool {
        let (Some(write), Some(mailbox)) = (self.direct_write.get(), &self.mailbox) else {
            return false;
        };
        let is_at_rest = state.waker.is_some() && !state.blocked;
        if !is_at_rest || state.bytes.len() > DIRECT_BYTES_MAX || !mailbox.grants_direct_write() {
            return false;
        }
        let written = write(&state.bytes);
        if written < state.bytes.len() {
            state.bytes.advance(written);
            return false;
        }
        empty(&mut state.bytes, self.kept_max);
        true
    }

    fn wake(&self, waker: Option<Waker>) {
        match (waker, &self.mailbox) {
            (Some(waker), Some(mailbox)) => mailbox.wake(waker),
            (Some(waker), None) => waker.wake(),
            (None, _) => {}
        }
    }

    /// Appends what `write` writes, and wakes the task if it sleeps.
    pub(crate) fn push(&self, write: impl FnOnce(&mut BytesMut)) -> Result<(), SendError> {
        self.push_to(self.state.lock(), write)
    }

    /// Appends `frame` unless others wait and it would fill more than half of the bound with them: the
    /// rest is kept for what cannot be put off. Says whether it did.
    pub(crate) fn offer(&self, frame: &[u8]) -> Result<bool, SendError> {
        let state = self.state.lock();
        let waiting = state.bytes.len() + state.taken;
        if waiting > 0 && waiting + frame.len() > self.bytes_max / 2 {
            return Ok(false);
        }
        self.push_to(state, |buf| buf.extend_from_slice(frame))?;
        Ok(true)
    }

    /// Appends a call unless others wait and its body would reach into the last eighth of the bound:
    /// that is kept for calls without one, and for replies.
    pub(crate) fn push_call(
        &self,
        body_bytes: usize,
        write: impl FnOnce(&mut BytesMut),
    ) -> Result<(), SendError> {
        let state = self.state.lock();
        let waiting = state.bytes.len() + state.taken;
        let is_short = waiting + body_bytes > self.bytes_max - self.bytes_max / 8;
        if is_short && waiting > 0 && body_bytes > 0 && state.phase < Phase::Draining {
            return Err(SendError::NoRoom { waiting });
        }
        self.push_to(state, write)
    }

    /// Whether no more than a quarter of the bound waits: several threads may ask at once, and each
    /// then adds a frame.
    pub(crate) fn has_room(&self) -> bool {
        let state = self.state.lock();
        state.bytes.len() + state.taken <= self.bytes_max / 4
    }

    fn push_to(
        &self,
        mut state: MutexGuard<'_, State>,
        write: impl FnOnce(&mut BytesMut),
    ) -> Result<(), SendError> {
        if state.phase >= Phase::Draining {
            return Err(SendError::Closed);
        }
        write(&mut state.bytes);
        let full = state.bytes.len() + state.taken > self.bytes_max;
        if full {
            state.bytes = BytesMut::new();
            state.phase = Phase::Closed;
        } else if self.write_directly(&mut state) {
            return Ok(());
        }
        let waker = if full || !state.blocked {
            state.waker.take()
        } else {
            None
        };
        drop(state);
        self.wake(waker);
        if full {
            Err(SendError::Full {
                bytes_max: self.bytes_max,
            })
        } else {
            Ok(())
        }
    }

    /// Moves on to `phase` unless it is there already, and wakes the task.
    pub(crate) fn advance(&self, phase: Phase) {
        let mut state = self.state.lock();
        if state.phase >= phase {
            return;
        }
        state.phase = phase;
        let waker = state.waker.take();
        drop(state);
        self.wake(waker);
    }

    /// Wakes the task, unless that was done since it last collected.
    pub(crate) fn wake_task(&self) {
        let waker = self.state.lock().waker.take();
        self.wake(waker);
    }

    pub(crate) fn phase(&self) -> Phase {
        self.state.lock().phase
    }

    /// Of the task: `unsent` is what it has taken and not written yet. An empty `unsent` is filled
    /// with what waits; otherwise the task is taken to be blocked on its socket.
    pub(crate) fn collect(&self, cx: &Context<'_>, unsent: &mut BytesMut) -> Phase {
        let mut state = self.state.lock();
        state.blocked = !unsent.is_empty();
        if unsent.is_empty() && !state.bytes.is_empty() {
            take(&mut state.bytes, unsent, self.kept_max);
        }
        state.taken = unsent.len();
        if !state
            .waker
            .as_ref()
            .is_some_and(|waker| waker.will_wake(cx.waker()))
        {
            state.waker = Some(cx.waker().clone());
        }
        state.phase
    }
}

fn take(waiting: &mut BytesMut, unsent: &mut BytesMut, kept_max: usize) {
    if waiting.len() > COPIED_BYTES_MAX.max(kept_max) {
        *unsent = std::mem::take(waiting);
        return;
    }
    buffers::lend(unsent);
    unsent.extend_from_slice(waiting);
    empty(waiting, kept_max);
}

fn empty(waiting: &mut BytesMut, kept_max: usize) {
    if waiting.capacity() > kept_max {
        *waiting = BytesMut::new();
    } else {
        waiting.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }

    fn push(outbound: &Outbound, bytes: &[u8]) -> Result<(), SendError> {
        outbound.push(|buf| buf.extend_from_slice(bytes))
    }

    /// A connection whose thread sleeps, and whose socket takes `room` bytes.
    struct Sleeping {
        outbound: Outbound,
        mailbox: Arc<Mailbox>,
        socket: Arc<Mutex<Vec<u8>>>,
    }

    impl Sleeping {
        fn with(room: usize) -> Self {
            let mailbox = Arc::new(Mailbox::default());
            let outbound = Outbound::new(1024, Some(Arc::clone(&mailbox)));
            let socket = Arc::new(Mutex::new(Vec::new()));
            let written = Arc::clone(&socket);
            outbound.allow_direct_writes(Box::new(move |bytes| {
                let count = bytes.len().min(room - written.lock().len());
                written.lock().extend(&bytes[..count]);
                count
            }));
            outbound.collect(&Context::from_waker(Waker::noop()), &mut BytesMut::new());
            mailbox.note_asleep();
            Self {
                outbound,
                mailbox,
                socket,
            }
        }

        /// What senders wrote themselves of these frames, a bar, and what they left to the task.
        fn send(&self, frames: &str) -> String {
            for frame in frames.split(' ') {
                push(&self.outbound, frame.as_bytes()).unwrap();
            }
            let left = self.outbound.state.lock().bytes.clone();
            format!(
                "{}|{}",
                self.socket.lock().escape_ascii(),
                left.escape_ascii()
            )
        }
    }

    #[test]
    fn a_few_frames_leave_without_their_sleeping_thread_and_the_rest_follows_in_order() {
        assert_eq!(Sleeping::with(99).send("a b c d e f"), "abcd|ef");
        assert_eq!(Sleeping::with(3).send("ab cd ef"), "abc|def");
    }

    #[test]
    fn nobody_else_writes_while_the_thread_runs_or_its_task_has_unsent_bytes() {
        let awake = Sleeping::with(99);
        awake.mailbox.note_awake();
        assert_eq!(awake.send("a"), "|a");

        let blocked = Sleeping::with(99);
        let cx = Context::from_waker(Waker::noop());
        blocked.outbound.collect(&cx, &mut "half a frame".into());
        assert_eq!(blocked.send("a"), "|a");
    }

    #[test]
    fn many_sends_wake_a_sleeping_task_once() {
        let outbound = Outbound::new(1024, None);
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(Arc::clone(&wakes));
        let mut unsent = BytesMut::new();
        outbound.collect(&Context::from_waker(&waker), &mut unsent);
        for _ in 0..3 {
            push(&outbound, b"abc").unwrap();
        }
        assert_eq!(wakes.0.load(Ordering::SeqCst), 1);
        outbound.collect(&Context::from_waker(&waker), &mut unsent);
        assert_eq!(&unsent[..], b"abcabcabc");
    }

    #[test]
    fn a_task_blocked_on_its_socket_is_woken_by_close_but_not_by_sends() {
        let outbound = Outbound::new(1024, None);
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(Arc::clone(&wakes));
        let mut unsent = BytesMut::from(&b"rest"[..]);
        outbound.collect(&Context::from_waker(&waker), &mut unsent);
        push(&outbound, b"abc").unwrap();
        assert_eq!(wakes.0.load(Ordering::SeqCst), 0);
        outbound.advance(Phase::Closed);
        assert_eq!(wakes.0.load(Ordering::SeqCst), 1);
    }

    #[test]
    fn bytes_taken_but_not_written_count_against_the_bound() {
        let outbound = Outbound::new(10, None);
        let waker = Waker::noop();
        let mut unsent = BytesMut::new();
        push(&outbound, b"12345678").unwrap();
        outbound.collect(&Context::from_waker(waker), &mut unsent);
        push(&outbound, b"12").unwrap();
        assert_eq!(
            push(&outbound, b"3"),
            Err(SendError::Full { bytes_max: 10 })
        );
        assert_eq!(outbound.phase(), Phase::Closed);
        assert_eq!(push(&outbound, b"3"), Err(SendError::Closed));
    }

    /// Bytes of memory that the buffer itself holds.
    fn held(outbound: &Outbound) -> usize {
        outbound.state.lock().bytes.capacity()
    }

    #[test]
    fn the_sender_that_passes_the_bound_frees_what_waits() {
        let outbound = Outbound::new(1 << 20, None);
        let reply = vec![7; 100_000];
        let mut sent = 0;
        while push(&outbound, &reply).is_ok() {
            sent += reply.len();
            assert!(sent <= 1 << 20, "never more than the bound");
            assert!(held(&outbound) <= 4 << 20, "growth doubles, no more");
        }
        assert!(sent > (1 << 20) - reply.len());
        assert_eq!((outbound.phase(), held(&outbound)), (Phase::Closed, 0));
    }

    #[test]
    fn a_burst_that_was_taken_leaves_no_large_buffer_behind() {
        let outbound = Outbound::new(32 << 20, None);
        let cx = Context::from_waker(Waker::noop());
        for burst in [8 << 20, 100_000, COPIED_BYTES_MAX, 10_000, 100] {
            push(&outbound, &vec![1; burst]).unwrap();
            let mut unsent = BytesMut::new();
            outbound.collect(&cx, &mut unsent);
            assert_eq!(unsent.len(), burst);
            assert!(held(&outbound) <= KEPT_BYTES_MAX, "after {burst}");
        }
    }

    #[test]
    fn a_buffer_that_may_be_kept_serves_the_next_burst() {
        let outbound = Outbound::new(32 << 20, None).keeping(256 << 10);
        let cx = Context::from_waker(Waker::noop());
        for (burst, kept) in [(100_000, 100_000), (50_000, 100_000), (1 << 20, 0)] {
            push(&outbound, &vec![1; burst]).unwrap();
            let mut unsent = BytesMut::new();
            outbound.collect(&cx, &mut unsent);
            assert_eq!((unsent.len(), held(&outbound)), (burst, kept));
        }
    }

    #[test]
    fn phases_never_go_back() {
        let outbound = Outbound::new(10, None);
        outbound.advance(Phase::Draining);
        outbound.advance(Phase::Paused);
        assert_eq!(outbound.phase(), Phase::Draining);
        assert_eq!(push(&outbound, b"1"), Err(SendError::Closed));
    }

    #[test]
    fn an_offer_without_room_is_turned_down_and_closes_nothing() {
        let outbound = Outbound::new(10, None);
        assert_eq!(outbound.offer(b"123456"), Ok(true));
        assert_eq!(outbound.offer(b"123456"), Ok(false));
        assert_eq!(push(&outbound, b"1234"), Ok(()));
    }
}
