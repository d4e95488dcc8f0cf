//! What the store says (a message arrived, a flush is done) becomes answers to waiting clients.
//!
//! Runs on the appending thread: an arrival that nobody waits for costs a fence and three loads.
//!
//! **Invariant:** no wake-up is lost. Who waits says so and then looks for messages once more; who
//! brings a message makes it visible and then looks who waits. A fence between the two steps on both
//! sides lets at least one of them see the other.

use std::sync::{
    Arc, OnceLock, Weak,
    atomic::{AtomicUsize, Ordering, fence},
};

use rmq_net::IoThreads;
use rmq_protocol::remoting::response_code;
use rmq_store::{Arrival, RecoveryProgress, StoreListener};
use rmq_types::{CommitLogOffset, light, system};

use super::{fan_out::FanOut, starting::Starting};
use crate::{
    features::Features,
    shared::{
        Replication, Subsystem as _,
        commit::{answer_parked, refuse_parked},
        tempo::Tempo,
    },
};

/// The store's listener. Knows the broker once it is built; a store that recovers has no clients.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    features: OnceLock<Weak<Features>>,
    pub(super) waiting_pulls: Arc<AtomicUsize>,
    pub(super) waiting_pops: Arc<AtomicUsize>,
    pub(super) tempo: Arc<Tempo>,
    starting: Arc<Starting>,
    fan_out: FanOut,
    /// The broker in its group; nothing to ask without controllers.
    replication: OnceLock<Arc<Replication>>,
}

impl Arrivals {
    /// A listener that also tells `starting` how far recovery has come.
    pub(crate) fn new(starting: Arc<Starting>, io: &IoThreads) -> Self {
        Self {
            starting,
            fan_out: FanOut::new(io.handles()),
            ..Self::default()
        }
    }

    /// Connects the listener to the broker.
    pub(crate) fn attach(&self, features: &Arc<Features>) {
        if let Some(replication) = features.shared.role.member() {
            let _ = self.replication.set(Arc::clone(replication));
        }
        let _ = self.features.set(Arc::downgrade(features));
    }

    /// The broker, once it is built.
    fn features(&self) -> Option<Arc<Features>> {
        self.features.get().and_then(Weak::upgrade)
    }
}

impl StoreListener for Arrivals {
    fn arrived(&self, topic: &str, queue_id: u32, arrivals: &[Arrival]) {
        self.tempo.stir();
        if topic == system::SCHEDULE_TOPIC {
            if let Some(features) = self.features() {
                features.delays.wake();
            }
            return;
        }
        if topic == system::TIMER_TOPIC
            && let Some(features) = self.features()
        {
            features.timers.arrived(queue_id);
        }
        if topic == system::TRANS_HALF_TOPIC
            && let Some(features) = self.features()
        {
            features.transactions.arrived();
        }
        if light::is_light(topic)
            && let Some(features) = self.features()
        {
            features.lite.arrived(topic);
        }
        fence(Ordering::SeqCst);
        let pulls = self.waiting_pulls.load(Ordering::Acquire);
        if pulls == 0 && self.waiting_pops.load(Ordering::Acquire) == 0 {
            return;
        }
        let Some(features) = self.features() else {
            return;
        };
        self.fan_out.arrived(&features, topic, queue_id, arrivals);
    }

    fn appended(&self, end: CommitLogOffset) {
        if let Some(replication) = self.replication.get()
            && let Some(features) = self.features()
        {
            replication.log_grew(&features.shared, end);
        }
    }

    fn durable(&self, upto: CommitLogOffset) {
        let Some(features) = self.features() else {
            return;
        };
        if let Some(replication) = self.replication.get() {
            replication.log_flushed(&features.shared, upto);
        } else {
            answer_parked(
                &features.shared,
                features.shared.writes.parked.take_durable(upto),
            );
            features.shared.each_subsystem(|it| it.committed(upto));
        }
    }

    fn poisoned(&self, reason: &str) {
        tracing::error!(
            reason,
            "the store has failed and accepts no more messages; restart the broker"
        );
        if let Some(features) = self.features() {
            let reason = format!("the flush failed: {reason}");
            let code = response_code::SERVICE_NOT_AVAILABLE;
            refuse_parked(
                &features.shared.stats,
                features.shared.writes.parked.drain(),
                code,
                &reason,
            );
        }
    }

    fn progress(&self, progress: RecoveryProgress) {
        self.starting.note(progress);
        tracing::info!(
            scanned_mib = progress.scanned_bytes >> 20,
            total_mib = progress.total_bytes >> 20,
            "recovering the log"
        );
    }
}
