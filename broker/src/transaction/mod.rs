//! Transactional messages: the shell around `rmq-transaction`.
//!
//! | file | what it owns |
//! |---|---|
//! | `half` | the form of a half record, and the copies that are made of it |
//! | `log` | the half and op queues, as the ledger reads and writes them |
//! | `end` | commits and rollbacks |
//! | `check` | the thread that asks producers, abandons transactions and writes checkpoints |
//! | `clock` | the monotonic time by which it does so |
//! | `keep` | holding the log, and moving open transactions out of old files |
//! | `admin` | listing transactions, and resuming an abandoned one |
//! | `metrics` | counters by topic |
//!
//! Half messages and op records have Java's forms. A commit appends the message and then the op record, under the lock
//! of the master's ledger. A check appends nothing. At most once a second, the master appends a checkpoint of the open
//! transactions to a second queue of the op topic. A new master reads the last checkpoint and the records after it, and
//! looks at the ends of the real queues for a commit whose op record was lost. Open half messages are copied out of log
//! files that are to be deleted. Java's two progress offsets are kept as well, so either broker can take over.
//!
//! **Invariant:** only a master has a ledger. A message leaves the half queue under the ledger's lock, before its
//! transaction is marked as ended, so it leaves once.

mod admin;
mod check;
mod clock;
mod end;
mod half;
mod keep;
mod log;
mod metrics;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
};

use rmq_locks::{Mutex, rank};
use rmq_protocol::remoting::response_code;
use rmq_transaction::{Ledger, Log as _, Offsets, Outcome, Rules};
use rmq_types::CommitLogOffset;

pub(crate) use admin::{list, resume};
use clock::LedgerClock;
pub(crate) use end::end;
pub(crate) use half::{ADDED_BYTES, write_properties};
use log::Queues;
use metrics::Counters;

use crate::{
    config::Settings,
    files::{LoadError, PersistError},
    metrics::Page,
    shared::{Failure, Promotion, Scheduler, Shared, Subsystem, ledger::Charge},
};

/// The transactions of a broker.
#[derive(Debug)]
pub(crate) struct Transactions {
    shared: Arc<Shared>,
    state: Mutex<State, rank::Delivery>,
    scheduler: Scheduler,
    clock: LedgerClock,
    /// The number of open transactions at the last refresh, which sends read without the lock.
    open: AtomicUsize,
    /// Who pays for those that began on this master, by their offsets in the half queue.
    pub(crate) charges: Mutex<BTreeMap<u64, Charge>>,
    /// Open transactions below this log offset are to be copied to the end of the log.
    move_below: AtomicU64,
    counters: Counters,
}

#[derive(Debug, Default)]
struct State {
    /// The end of the log that this master took over; `None` on a replica.
    inherited: Option<CommitLogOffset>,
    /// `None` until that log has been read.
    ledger: Option<Ledger>,
    /// Progress that is published once the log is safe up to that offset.
    unpublished: Option<(CommitLogOffset, Offsets)>,
    /// For recent transactions that ended under a copy: its offset, by that of the record that was sent.
    ended_copies: BTreeMap<u64, u64>,
}

impl Transactions {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            state: Mutex::default(),
            clock: LedgerClock::new(),
            scheduler: Scheduler::default(),
            open: AtomicUsize::new(0),
            charges: Mutex::default(),
            move_below: AtomicU64::new(0),
            counters: Counters::default(),
        }
    }

    /// Whether a transaction may begin.
    pub(crate) fn admit(&self, settings: &Settings) -> Result<(), Failure> {
        if settings.reject_transaction_message {
            return Err(Failure::no_permission(
                "sending transaction messages is forbidden on this broker (rejectTransactionMessage)",
            ));
        }
        let max = settings.transaction_open_max.get() as usize;
        if self.open.load(Ordering::Relaxed) >= max {
            let remark = format!(
                "{max} transactions are open (transactionOpenMax); commit or roll back some of them"
            );
            return Err(Failure::new(response_code::SYSTEM_BUSY, remark));
        }
        Ok(())
    }

    /// Half messages have become readable.
    pub(crate) fn arrived(&self) {
        self.scheduler.wake_in(check::SOON);
    }

    /// The number of open transactions by topic. Those whose topic is not known yet count under the empty name.
    pub(crate) fn open_by_topic(&self) -> BTreeMap<String, u64> {
        let mut state = self.state.lock();
        let is_master = state.inherited.is_some();
        match self.refresh(&mut state) {
            Ok(ledger) => metrics::open_by_topic(ledger),
            Err(_) => is_master.then(|| (String::new(), 1)).into_iter().collect(),
        }
    }

    /// The open transactions of a topic that have lasted for so many milliseconds. Without an age, all that began
    /// before this call and may be the topic's. Waits for the replicas.
    pub(crate) fn count_open(&self, topic: &str, age_min: Option<i64>) -> Result<u64, Failure> {
        let end = self.queues().ends().half;
        if end == 0 {
            return Ok(0);
        }
        // Only confirmed records can be read.
        self.shared.wait_until_kept(self.shared.role.term())?;
        let mut state = self.state.lock();
        let ledger = self.refresh(&mut state)?;
        let begun_by = age_min.map_or(i64::MAX, |age| self.clock.now() - age);
        let halves = ledger.open().values().map(|it| &it.half);
        let open = halves.filter(|it| *it.topic == *topic && it.stored_at <= begun_by);
        Ok((open.count() + ledger.unread_before(end)) as u64)
    }

    fn queues(&self) -> Queues<'_> {
        Queues(&self.shared, &self.clock)
    }

    fn rules(&self) -> Rules {
        let settings = self.shared.settings.get();
        Rules {
            timeout_millis: settings.transaction_timeout.get(),
            interval_millis: settings.transaction_check_interval.get(),
            checks_max: settings.transaction_check_max.get() as u32,
            age_millis_max: clock::age_millis_max(&settings),
        }
    }

    /// The ledger with every half record in the log, recovered if necessary. May wait for the disk.
    fn refresh<'a>(&self, state: &'a mut State) -> Result<&'a mut Ledger, Failure> {
        let (queues, rules, now) = (self.queues(), self.rules(), self.clock.now());
        let inherited = state
            .inherited
            .ok_or_else(|| unavailable("this broker is not master"))?;
        let ledger = match &mut state.ledger {
            Some(ledger) => ledger,
            none => {
                if queues.ends().half > 0 && !queues.make_readable(inherited) {
                    return Err(unavailable("the replicas have not confirmed the log yet"));
                }
                let recovered = Ledger::recover(&queues, queues.progress(), &rules, now);
                let ledger = none.insert(recovered.map_err(unavailable)?);
                queues.record_deleted();
                keep::discard_originals(queues, ledger);
                ledger
            }
        };
        ledger.refresh(&queues, &rules, now);
        self.open
            .store(ledger.open().len() + ledger.unread(), Ordering::Relaxed);
        Ok(ledger)
    }

    /// Appends a checkpoint, and notes the progress that a Java broker would continue from.
    fn save(&self, state: &mut State) {
        let Some(ledger) = &mut state.ledger else {
            return;
        };
        if let Err(error) = ledger.checkpoint(&mut self.queues()) {
            tracing::debug!(%error, "cannot append a checkpoint of the open transactions yet");
        }
        let (progress, published) = (ledger.progress(), self.queues().progress());
        if progress.half > published.half || progress.op > published.op {
            state
                .unpublished
                .get_or_insert((self.shared.store.max_offset(), progress));
        }
    }

    /// The offset table is written apart from the log. Progress that outlived a commit would lose its message.
    fn publish(&self, state: &mut State) {
        let shared = &self.shared;
        let safe = shared.kept_offset().min(shared.store.durable_offset());
        if let Some((_, progress)) = state.unpublished.take_if(|(end, _)| *end <= safe) {
            self.queues().publish(progress);
        }
    }
}

fn unavailable(reason: impl std::fmt::Display) -> Failure {
    Failure::new(
        response_code::SERVICE_NOT_AVAILABLE,
        format!("transactions are not available: {reason}; try again"),
    )
}

impl Subsystem for Transactions {
    fn thread_name(&self) -> Option<&'static str> {
        Some("transaction")
    }

    fn run(&self) {
        check::run(self);
    }

    fn promote(&self, promotion: &Promotion) -> Result<(), LoadError> {
        let mut state = self.state.lock();
        self.clock.promote(promotion.log_end);
        *state = State {
            inherited: Some(promotion.log_end),
            ..State::default()
        };
        // Damage is repaired only under a master, so the promotion goes on and the thread tries again.
        if let Err(failure) = self.refresh(&mut state) {
            tracing::warn!(
                reason = failure.remark,
                "cannot recover the open transactions yet"
            );
        }
        self.scheduler.wake();
        Ok(())
    }

    fn fence(&self) {
        self.save(&mut self.state.lock());
    }

    fn demote(&self) {
        self.charges.lock().clear();
        *self.state.lock() = State::default();
    }

    fn follow(&self) {
        self.demote();
    }

    fn wake(&self) {
        self.scheduler.wake();
    }

    fn checkpoint(&self) -> Result<(), PersistError> {
        // Publishes progress, and retries a recovery, also when no half message arrives.
        self.scheduler.wake();
        Ok(())
    }

    fn close(&self) {
        self.fence();
    }

    /// A later topic of the same name must not receive these messages.
    fn topic_deleted(&self, topic: &str) {
        let mut state = self.state.lock();
        if let Ok(ledger) = self.refresh(&mut state) {
            let of_topic = ledger
                .open()
                .iter()
                .filter(|(_, open)| *open.half.topic == *topic);
            for offset in of_topic.map(|(offset, _)| *offset).collect::<Vec<_>>() {
                ledger.end(offset, Outcome::RolledBack);
            }
        }
        self.save(&mut state);
        self.counters.forget(topic);
    }

    fn metrics(&self, page: &mut Page) {
        // The endpoint must respond while the holder of the lock waits for a stalled disk.
        let state = self.state.try_lock_for(check::SOON);
        let open = state.and_then(|state| state.ledger.as_ref().map(metrics::open_by_topic));
        self.counters.render(page, open);
    }

    fn stop(&self) {
        self.scheduler.stop();
    }
}
