//! Sampling this member's health for its heartbeats.
//!
//! **Invariant:** nothing here waits for the disk, or for a lock whose holder may.

use std::{sync::Arc, time::Duration};

use rmq_replica::{SAMPLE_MILLIS, Sample};
use rmq_types::health::ImpairmentKind;
use tokio::{runtime::Handle, task::JoinSet};

use crate::shared::{Replication, Shared};

/// Finds an I/O thread that is blocked outside an append, such as in a pop's write or in a page fault.
struct IoWatch {
    threads: Vec<Handle>,
    pings: JoinSet<()>,
}

impl IoWatch {
    /// Whether a ping of an earlier sample is still unanswered. No thread is woken while flushes are quick.
    fn is_blocked(&mut self, flushing_for: u64) -> bool {
        while self.pings.try_join_next().is_some() {}
        let is_blocked = !self.pings.is_empty();
        if !is_blocked && flushing_for >= SAMPLE_MILLIS {
            for thread in &self.threads {
                self.pings.spawn_on(async {}, thread);
            }
        }
        is_blocked
    }
}

/// Ends when its task is cancelled.
pub(super) async fn run(
    shared: Arc<Shared>,
    replication: Arc<Replication>,
    io_threads: Vec<Handle>,
) {
    let mut io = IoWatch {
        threads: io_threads,
        pings: JoinSet::new(),
    };
    let mut ticks = rmq_net::ticks(Duration::from_millis(SAMPLE_MILLIS));
    let mut reported: Option<ImpairmentKind> = None;
    loop {
        let late = ticks.tick().await.elapsed();
        replication.note_sample(sample(&shared, &replication, &mut io, late));
        replication.refuse_hopeless(&shared);
        let impairment = replication.health().impairment;
        let kind = impairment.map(|impairment| impairment.kind);
        if kind == Some(ImpairmentKind::HungVolume) {
            // The replication thread may hang in a write, and only a replica that has joined the set can take over.
            super::run::lead(&replication);
        }
        if std::mem::replace(&mut reported, kind) == kind {
            continue;
        }
        replication.beat.notify_one();
        if let Some(impairment) = impairment {
            tracing::warn!("{}", impairment.describe("this broker"));
        } else {
            tracing::info!("this broker works normally again");
        }
    }
}

fn sample(shared: &Shared, replication: &Replication, io: &mut IoWatch, late: Duration) -> Sample {
    let flushes = shared.store.flush_times();
    let flushing_for = flushes.waiting.as_millis() as u64;
    let registrar = &shared.peers.registrar;
    let (reached, known) = registrar.reach();
    let registers =
        replication.is_somebody() && !shared.role.is_migrating() && !registrar.is_held();
    Sample {
        late: late.as_millis() as u64,
        flushes: flushes.count,
        last_flush: flushes.last.as_millis() as u64,
        flushing_for,
        appending_for: shared.store.appending_for(shared.now()).unsigned_abs(),
        is_io_blocked: io.is_blocked(flushing_for),
        is_unregistered: registers && known > 0 && reached == 0,
        send_timeout: shared.settings.get().slave_timeout.get().unsigned_abs(),
    }
}
