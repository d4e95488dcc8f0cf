//! The pace of the broker's periodic work: ten times a second while anything happens, and once a second at rest.
//!
//! **Invariant:** a tick follows every [`Tempo::stir`] within [`TICK`]. Work that nobody announces is still done
//! within [`REST`]. On a busy broker a stir is one load and wakes nobody.

use std::sync::atomic::{AtomicU8, Ordering::SeqCst};
use std::time::{Duration, Instant};

use rmq_net::next_tick;
use tokio::{sync::Notify, time::timeout_at};

/// How long offsets may be ahead of the log, and a waiting request overdue.
pub(super) const TICK: Duration = Duration::from_millis(100);
pub(crate) const REST: Duration = Duration::from_secs(1);
/// Quick ticks after a stir, which may come before the work that it announces.
const QUICK_TICKS: u8 = 5;

#[derive(Debug, Default)]
pub(crate) struct Tempo {
    quick_ticks: AtomicU8,
    stirred: Notify,
}

impl Tempo {
    /// Something happens that may leave work for a tick.
    pub(crate) fn stir(&self) {
        let left = &self.quick_ticks;
        if left.load(SeqCst) != QUICK_TICKS && left.swap(QUICK_TICKS, SeqCst) == 0 {
            self.stirred.notify_waiters();
        }
    }

    /// Counts a tick. Only one loop calls this.
    pub(crate) fn fade(&self) {
        self.quick_ticks.fetch_sub(u8::from(!self.rests()), SeqCst);
    }

    pub(crate) fn rests(&self) -> bool {
        self.quick_ticks.load(SeqCst) == 0
    }

    /// Waits for the tick after the `last` one.
    pub(crate) async fn tick(&self, last: &mut Instant) {
        let stirred = self.stirred.notified();
        // During long work, a stir may have come and faded.
        let rests = self.rests() && last.elapsed() < 3 * TICK;
        let until = next_tick(REST).deadline();
        if !rests || timeout_at(until, stirred).await.is_ok() {
            next_tick(TICK).await;
        }
        *last = Instant::now();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stir_ends_the_rest_of_every_loop_within_a_tick() {
        let (tempo, began) = (Tempo::default(), tokio::time::Instant::now());
        let tick = async || tempo.tick(&mut Instant::now()).await;
        tokio::join!(tick(), tick(), async { tempo.stir() });
        assert!(began.elapsed() < 2 * TICK);
        for _ in 0..QUICK_TICKS {
            assert!(!tempo.rests());
            tempo.fade();
        }
        tempo.fade();
        assert!(tempo.rests());
    }
}
