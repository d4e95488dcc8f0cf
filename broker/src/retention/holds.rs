//! The one hold on the log for all messages that wait: timers, transactions, delay levels, pops and fresh retries.
//!
//! The hold covers the whole log until the store wants to delete a file, so a broker with room does no work here. The
//! store then states a [`Demand`] and retries every second. Each round passes the demand to every kind, asks each for
//! its first unfinished record, and lifts the hold up to the lowest of those. Every member does this with the
//! progress that it has replicated. Only a master can move messages, so a replica that needs a file asks it to.
//!
//! **Invariant:** the hold never lies beyond the end that the log had before the kinds were asked.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use rmq_locks::{Mutex, rank};
use rmq_protocol::{
    header::{VACATE_LOG, VacateLog},
    remoting::Command,
};
use rmq_store::{Cleaned, Demand, Hold, MessageStore};
use rmq_types::{CommitLogOffset, Timestamp};

use super::{Retentions, turnover::Turnover};
use crate::shared::{Answer, Call, Failure, Shared, Waiting, success};

/// How long a master acts on a replica's request, which is repeated every round.
const REQUEST_MILLIS: i64 = 5000;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Holds the whole log, until the waiting messages have been checked.
pub(crate) fn hold_all(store: &MessageStore) {
    hold_from(store, CommitLogOffset::default());
}

fn hold_from(store: &MessageStore, from: CommitLogOffset) {
    store.hold_log("waiting", Hold::UntilMoved, Some(from));
}

/// The log whose room a replica needs.
#[derive(Clone, Copy, Debug)]
struct ReplicaNeed {
    below: CommitLogOffset,
    /// By the steady clock.
    until: Timestamp,
}

pub(crate) struct Holds {
    shared: Arc<Shared>,
    kinds: OnceLock<Vec<Arc<dyn Waiting>>>,
    /// Held during a round, so that an older result never replaces a newer one.
    round: Mutex<(), rank::Operation>,
    replica_need: Mutex<Option<ReplicaNeed>>,
    turnover: Mutex<Turnover>,
    runtime: tokio::runtime::Handle,
}

impl Holds {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            kinds: OnceLock::new(),
            round: Mutex::default(),
            replica_need: Mutex::default(),
            turnover: Mutex::default(),
            runtime: tokio::runtime::Handle::current(),
        }
    }

    /// Called once, when all features exist. Until then the whole log is held.
    pub(crate) fn attach(&self, kinds: Vec<Arc<dyn Waiting>>) {
        let _ = self.kinds.set(kinds);
    }

    /// One round. May wait for the disk.
    pub(super) fn update(&self) {
        let _round = self.round.lock();
        let store = &self.shared.store;
        let demand = self.pass_on_demand();
        if demand.wanted_below <= store.min_offset() {
            hold_all(store);
        } else if self.check() < demand.needed_below && !self.are_moves_paused() {
            self.ask_master(demand.needed_below);
        }
    }

    /// Deletes what has expired or is needed, without waiting for the next round. Waits for the disk.
    pub(crate) fn delete_expired(&self) -> Cleaned {
        let _round = self.round.lock();
        self.check();
        let cleaned = self.shared.store.delete_expired(true);
        self.pass_on_demand();
        cleaned
    }

    fn pass_on_demand(&self) -> Demand {
        let mut demand = self.shared.store.demand();
        if let Some(need) = self.replica_need() {
            demand.needed_below = demand.needed_below.max(need.below);
            demand.wanted_below = demand.wanted_below.max(need.below);
        }
        self.judge_moves(demand);
        let asked = if self.are_moves_paused() {
            Demand::default()
        } else {
            demand
        };
        for kind in self.kinds.get().into_iter().flatten() {
            kind.vacate(asked);
        }
        demand
    }

    pub(crate) fn are_moves_paused(&self) -> bool {
        self.turnover.lock().is_paused()
    }

    fn judge_moves(&self, demand: Demand) {
        let store = &self.shared.store;
        let log = store.min_offset().get()..store.max_offset().get();
        let mut turnover = self.turnover.lock();
        let was_paused = turnover.is_paused();
        turnover.advance(self.shared.steady(), demand.needed_below.get() > 0, log);
        if turnover.is_paused() && !was_paused {
            tracing::error!(
                "the volume is full of messages that wait, so moving them makes no room and is paused; \
                 expand the volume, or sends are refused until those messages are due"
            );
        }
    }

    /// Lifts the hold up to the first unfinished record, and returns that offset.
    fn check(&self) -> CommitLogOffset {
        let Some(kinds) = self.kinds.get() else {
            return CommitLogOffset::default();
        };
        // Read first: whatever begins to wait, or moves from one kind to another, is appended behind it.
        let end = self.shared.store.max_offset();
        let unfinished = kinds.iter().filter_map(|kind| kind.first_unfinished());
        let from = unfinished.fold(end, CommitLogOffset::min);
        hold_from(&self.shared.store, from);
        from
    }

    fn replica_need(&self) -> Option<ReplicaNeed> {
        let need = *self.replica_need.lock();
        need.filter(|it| self.shared.steady() < it.until && self.shared.role.leads())
    }

    fn ask_master(&self, below: CommitLogOffset) {
        let replica = self.shared.role.member().filter(|it| !it.is_master());
        let Some(master) = replica.and_then(|it| it.master_address()) else {
            return;
        };
        let shared = Arc::clone(&self.shared);
        let request = Command::request(VACATE_LOG).with_header(&VacateLog {
            cluster_name: shared.identity.cluster.as_str().into(),
            broker_name: shared.identity.name.as_str().into(),
            below: below.get().cast_signed(),
        });
        self.runtime.spawn(async move {
            // The next round asks again. A Java master refuses, and its messages leave when they are due.
            let _ = shared.peers.call(&master, request, REQUEST_TIMEOUT).await;
        });
    }
}

/// [`VACATE_LOG`].
pub(crate) fn vacate_log(retentions: &Arc<Retentions>, call: &Call<'_>) -> Answer {
    let header: VacateLog<'_> = call.decode()?;
    let holds = &retentions.holds;
    let shared = &holds.shared;
    // Another broker may have got the address of the master that was meant.
    if !shared.role.is_member()
        || header.cluster_name != shared.identity.cluster.as_str()
        || header.broker_name != shared.identity.name.as_str()
    {
        return Err(Failure::system(
            "this broker is not a member of the requested group",
        ));
    }
    shared.role.check_leads()?;
    // Beyond the end, the copies themselves would be moved again and again.
    let below = u64::try_from(header.below).ok().map(CommitLogOffset::new);
    let below = below.filter(|it| *it <= shared.store.max_offset());
    let below = below.ok_or_else(|| Failure::parameter("below must be an offset in this log"))?;
    if holds.replica_need().is_none_or(|it| it.below <= below) {
        let until = shared.steady().plus_millis(REQUEST_MILLIS);
        *holds.replica_need.lock() = Some(ReplicaNeed { below, until });
    }
    Ok(success())
}
