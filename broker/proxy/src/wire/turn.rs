//! How much of a connection is read before the calls that came with it may begin.
//!
//! **Invariant:** after [`TURN_BYTES`] nothing is given out until other tasks have had their turn. HTTP/2
//! would take all that has come: then many calls go through client, proxy and broker as one lump, and each
//! of the three rests while another works.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures::task::AtomicWaker;

/// Some sends, or some dozen acks. Half of it costs more in system calls than it gains.
pub(super) const TURN_BYTES: usize = 16 * 1024;

/// See the module.
#[derive(Default)]
pub(super) struct Turn {
    taken: usize,
    pause: Option<Arc<Pause>>,
}

impl Turn {
    /// How many of the `wanted` bytes may be taken now; at least one if any is wanted.
    pub(super) fn poll_take(&mut self, cx: &Context<'_>, wanted: usize) -> Poll<usize> {
        if self.taken >= TURN_BYTES {
            let pause = self.pause.get_or_insert_with(Pause::begin);
            pause.reader.register(cx.waker());
            if !pause.over.load(Ordering::Acquire) {
                return Poll::Pending;
            }
            *self = Self::default();
        }
        let count = wanted.min(TURN_BYTES - self.taken);
        self.taken += count;
        Poll::Ready(count)
    }
}

/// A yield that is over when the runtime says so. A plain one is over at its next poll, and HTTP/2 polls its
/// socket again for every call that it accepts.
#[derive(Default)]
struct Pause {
    over: AtomicBool,
    reader: AtomicWaker,
}

impl Pause {
    fn begin() -> Arc<Self> {
        let pause = Arc::<Self>::default();
        let waker = Waker::from(Arc::clone(&pause));
        // Its first poll hands the waker to the runtime, which is all that a yield does.
        let _ = pin!(tokio::task::yield_now()).poll(&mut Context::from_waker(&waker));
        pause
    }
}

impl Wake for Pause {
    fn wake(self: Arc<Self>) {
        self.over.store(true, Ordering::Release);
        self.reader.wake();
    }
}
