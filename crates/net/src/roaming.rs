//! A future that continues on the I/O thread that wakes it, which saves waking the thread that owns it.
//!
//! **Invariant:** one thread polls it at a time, always within its owner's runtime, so its sockets and timers stay
//! there. Their events reach it even if an I/O thread that woke it is blocked. Once dropped, it is never polled.

use std::cell::OnceCell;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread;

use parking_lot::Mutex;
use tokio::runtime::{self, Handle};

thread_local! {
    /// The runtime of this thread, if it is an I/O thread.
    static HOST: OnceCell<Handle> = const { OnceCell::new() };
}

/// Lets roaming futures continue on this thread, which drives `runtime`.
pub(crate) fn host_here(runtime: &Handle) {
    HOST.with(|host| drop(host.set(runtime.clone())));
}

/// Runs `future` to its end. When one of the [`IoThreads`](crate::IoThreads) wakes it, that thread polls it, after the
/// tasks that are ready there. This must stay in the task that first polls it.
pub async fn roaming(future: impl Future<Output = ()> + Send + 'static) {
    let owned = Owned(Arc::new(Roamer {
        stage: Mutex::new(Stage::Running(Box::pin(future))),
        queued_on: Mutex::default(),
        home: Handle::current(),
        owner: poll_fn(|cx| Poll::Ready(cx.waker().clone())).await,
    }));
    poll_fn(|_| owned.0.advance(&mut owned.0.stage.lock())).await;
    if let Stage::Ended(Err(panic)) = owned.end() {
        resume_unwind(panic);
    }
}

enum Stage {
    Running(Pin<Box<dyn Future<Output = ()> + Send>>),
    Ended(thread::Result<()>),
}

struct Roamer {
    stage: Mutex<Stage>,
    /// The I/O threads that have yet to poll it.
    queued_on: Mutex<Vec<runtime::Id>>,
    home: Handle,
    owner: Waker,
}

impl Roamer {
    fn advance(self: &Arc<Self>, stage: &mut Stage) -> Poll<()> {
        let Stage::Running(future) = stage else {
            return Poll::Ready(());
        };
        let waker = Waker::from(Arc::clone(self));
        let poll = || future.as_mut().poll(&mut Context::from_waker(&waker));
        *stage = match catch_unwind(AssertUnwindSafe(poll)) {
            Ok(Poll::Pending) => return Poll::Pending,
            ended => Stage::Ended(ended.map(drop)),
        };
        Poll::Ready(())
    }

    fn queue_on(self: Arc<Self>, host: &Handle) {
        let id = host.id();
        let mut queued_on = self.queued_on.lock();
        if queued_on.contains(&id) {
            return;
        }
        queued_on.push(id);
        drop(queued_on);
        host.spawn(async move {
            self.queued_on.lock().retain(|it| *it != id);
            self.visit();
        });
    }

    /// An I/O thread never waits for another thread's poll. It leaves the next one to the owner.
    fn visit(self: &Arc<Self>) {
        let _entered = self.home.enter();
        let polled = (self.stage.try_lock()).map(|mut stage| self.advance(&mut stage));
        if polled != Some(Poll::Pending) {
            self.owner.wake_by_ref();
        }
    }
}

impl Wake for Roamer {
    fn wake(self: Arc<Self>) {
        let host = HOST.try_with(|host| host.get().cloned()).ok().flatten();
        match host.filter(|host| host.id() != self.home.id()) {
            Some(host) => self.queue_on(&host),
            None => self.owner.wake_by_ref(),
        }
    }
}

/// Drops the future with its owner, although wakers still refer to it.
struct Owned(Arc<Roamer>);

impl Owned {
    fn end(&self) -> Stage {
        std::mem::replace(&mut self.0.stage.lock(), Stage::Ended(Ok(())))
    }
}

impl Drop for Owned {
    fn drop(&mut self) {
        self.end();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::thread::ThreadId;

    use tokio::sync::{Notify, mpsc};
    use tokio::task::JoinSet;

    use super::*;
    use crate::IoThreads;

    /// A roaming future that reports its thread whenever one of two bells rings.
    struct Rig {
        io: IoThreads,
        bells: Arc<[Notify; 2]>,
        polled_on: mpsc::Receiver<ThreadId>,
        owner: JoinSet<()>,
    }

    async fn rig() -> Rig {
        let bells = Arc::<[Notify; 2]>::default();
        let heard = Arc::clone(&bells);
        let (report, mut polled_on) = mpsc::channel(8);
        let mut owner = JoinSet::new();
        owner.spawn(roaming(async move {
            loop {
                report.try_send(thread::current().id()).unwrap();
                tokio::select! {
                    () = heard[0].notified() => {}
                    () = heard[1].notified() => {}
                }
            }
        }));
        polled_on.recv().await;
        Rig {
            io: IoThreads::start(1, "host").unwrap(),
            bells,
            polled_on,
            owner,
        }
    }

    impl Rig {
        async fn ring_on_io_thread(&self) -> ThreadId {
            let bells = Arc::clone(&self.bells);
            let ring = async move {
                bells[0].notify_one();
                thread::current().id()
            };
            self.io.handles()[0].spawn(ring).await.unwrap()
        }
    }

    #[tokio::test]
    async fn it_continues_on_the_io_thread_that_woke_it_and_ends_with_its_owner() {
        let mut rig = rig().await;
        let io_thread = rig.ring_on_io_thread().await;
        assert_eq!(rig.polled_on.recv().await, Some(io_thread));
        rig.owner.shutdown().await;
        assert!(rig.polled_on.is_closed());
    }

    #[tokio::test]
    async fn it_goes_on_at_home_while_the_io_thread_that_woke_it_is_blocked() {
        let mut rig = rig().await;
        let barrier = Arc::new(Barrier::new(2));
        let blocking = Arc::clone(&barrier);
        let bells = Arc::clone(&rig.bells);
        rig.io.handles()[0].spawn(async move {
            bells[0].notify_one();
            blocking.wait();
            blocking.wait();
        });
        barrier.wait();
        rig.bells[1].notify_one();
        let polled_on = rig.polled_on.recv().await;
        barrier.wait();
        assert_eq!(polled_on, Some(thread::current().id()));
    }

    #[tokio::test]
    async fn a_panic_on_an_io_thread_reaches_the_owner() {
        let mut rig = rig().await;
        rig.polled_on.close();
        rig.ring_on_io_thread().await;
        assert!(rig.owner.join_next().await.unwrap().unwrap_err().is_panic());
    }
}
