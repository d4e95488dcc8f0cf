//! The order in which the objects of one kind are reconciled.
//!
//! **Invariant:** an object that has changed waits behind at most one periodic reconcile that has not started, however
//! many are due. Neither sort starves, because both get their slots in the order of arrival.

use futures::FutureExt as _;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};

/// How long a periodic reconcile runs before the next one may start. One that takes longer is waiting for the
/// network, so together they occupy about one thread and leave the other to changes.
const HEAD_START: Duration = Duration::from_millis(10);

/// Admits reconciles.
pub(super) struct Turns {
    slots: Semaphore,
    /// Periodic reconciles pass this one by one.
    gate: Semaphore,
}

impl Turns {
    /// A `concurrency` of 0 means no limit.
    pub(super) fn new(concurrency: u16) -> Self {
        let slots = match concurrency {
            0 => Semaphore::MAX_PERMITS,
            most => usize::from(most),
        };
        Self {
            slots: Semaphore::new(slots),
            gate: Semaphore::new(1),
        }
    }

    /// Starts nothing more.
    pub(super) fn close(&self) {
        self.slots.close();
    }

    /// Runs `reconcile` in its turn, after a `change` or after `wait`. Returns none if [`Self::close`] came first.
    pub(super) async fn run<T>(
        &self,
        change: &mut watch::Receiver<()>,
        wait: Duration,
        reconcile: impl Future<Output = T>,
    ) -> Option<T> {
        let gate = tokio::select! {
            biased;
            _ = change.changed() => None,
            gate = sleep(wait).then(|()| self.gate.acquire()) => Some(gate),
        };
        let _slot = self.slots.acquire().await.ok()?;
        change.mark_unchanged();
        let mut reconcile = std::pin::pin!(reconcile);
        if let Some(_gate) = gate
            && let Ok(result) = timeout(HEAD_START, &mut reconcile).await
        {
            return Some(result);
        }
        Some(reconcile.await)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use tokio::time::Instant;

    const SLOW: Duration = Duration::from_secs(3);

    /// When each of five slow reconciles starts, if all are due now. The fourth object has this `change`.
    async fn starts(turns: &Turns, change: Option<watch::Receiver<()>>) -> Vec<Option<Duration>> {
        let (_signal, never) = watch::channel(());
        let mut changes = vec![never.clone(); 4];
        changes.insert(3, change.unwrap_or(never));
        let due = Instant::now();
        let reconcile = || async {
            let start = due.elapsed();
            sleep(SLOW).await;
            start
        };
        join_all(
            changes
                .iter_mut()
                .map(|it| turns.run(it, Duration::ZERO, reconcile())),
        )
        .await
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_overtakes_periodic_reconciles_even_if_its_own_is_waiting_among_them() {
        let turns = Turns::new(1);
        let (signal, change) = watch::channel(());
        let edit = async {
            sleep(SLOW / 2).await;
            signal.send_replace(());
        };
        let (starts, ()) = tokio::join!(starts(&turns, Some(change)), edit);
        assert_eq!(starts, [0, 1, 3, 2, 4].map(|turn| Some(SLOW * turn)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_periodic_reconcile_delays_the_next_by_its_head_start_and_a_change_not_at_all() {
        let turns = Turns::new(16);
        let (signal, change) = watch::channel(());
        signal.send_replace(());
        let expected = [0, 1, 2, 0, 3].map(|turn| Some(HEAD_START * turn));
        assert_eq!(starts(&turns, Some(change)).await, expected);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stop_lets_the_running_reconcile_end_and_starts_no_other() {
        let turns = Turns::new(1);
        let stop = async {
            sleep(SLOW / 2).await;
            turns.close();
        };
        let (starts, ()) = tokio::join!(starts(&turns, None), stop);
        assert_eq!(starts, [Some(Duration::ZERO), None, None, None, None]);
    }
}
