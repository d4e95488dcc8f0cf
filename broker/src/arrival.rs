//! What the store says (a message arrived, a flush is done) becomes answers to waiting clients.
//!
//! Runs on the appending thread: an arrival that nobody waits for costs a fence and two loads.
//!
//! **Invariant:** no wake-up is lost. Who waits says so and then looks for messages once more; who
//! brings a message makes it visible and then looks who waits. A fence between the two steps on both
//! sides lets at least one of them see the other.

use std::{
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, AtomicUsize, Ordering, fence},
    },
    time::Instant,
};

use bytes::BytesMut;
use rmq_net::{Connection, SendError};
use rmq_protocol::{
    header::PullMessage,
    remoting::{Command, request_code, response_code},
};
use rmq_store::{Arrival, RecoveryProgress, StoreListener};
use rmq_types::{CommitLogOffset, system};

use crate::{
    answer::Failure,
    config::{FlushDiskType, Settings},
    core::{Core, lock},
    handler::{
        pull,
        send::{self, SendReply},
    },
    metrics::{Answered, Outcome, Tally},
    parked::{ParkedGroup, Replies},
    pop,
    replication::Replication,
    session::subscription::TagFilter,
    starting::Starting,
};

/// A pull that waits for a message.
#[derive(Debug)]
pub(crate) struct HeldPull {
    /// Who waits.
    pub conn: Arc<Connection>,
    /// Number of the request.
    pub opaque: i32,
    /// The request.
    pub header: PullMessage<'static>,
    /// What it wants.
    pub filter: TagFilter,
    /// Its code.
    pub code: i32,
    /// When it was read from its connection.
    pub since: Instant,
}

/// The store's listener. Knows the broker once it is built; a store that recovers has no clients.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    core: OnceLock<Weak<Core>>,
    waiting: AtomicUsize,
    waiting_pops: Arc<AtomicUsize>,
    poisoned: AtomicBool,
    starting: Arc<Starting>,
    /// The broker in its group; nothing to ask without controllers.
    replication: OnceLock<Arc<Replication>>,
}

impl Arrivals {
    /// A listener that also tells `starting` how far recovery has come.
    pub(crate) fn new(starting: Arc<Starting>) -> Self {
        Self {
            starting,
            ..Self::default()
        }
    }

    /// Connects the listener to the broker.
    pub(crate) fn attach(&self, core: &Arc<Core>) {
        if let Some(replication) = &core.replication {
            let _ = self.replication.set(Arc::clone(replication));
        }
        let _ = self.core.set(Arc::downgrade(core));
    }

    /// Notes how many pulls wait. What the caller then reads of a queue is at least as new as what
    /// [`StoreListener::arrived`] may have passed over.
    pub(crate) fn set_waiting(&self, count: usize) {
        self.waiting.store(count, Ordering::Release);
        fence(Ordering::SeqCst);
    }

    /// The number of pops that wait, which is kept elsewhere.
    pub(crate) fn waiting_pops(&self) -> Arc<AtomicUsize> {
        Arc::clone(&self.waiting_pops)
    }

    /// The broker, once it is built.
    pub(crate) fn core(&self) -> Option<Arc<Core>> {
        self.core.get().and_then(Weak::upgrade)
    }
}

impl StoreListener for Arrivals {
    fn arrived(&self, topic: &str, queue_id: u32, arrivals: &[Arrival]) {
        if topic == system::SCHEDULE_TOPIC {
            if let Some(core) = self.core() {
                core.delays.arrived();
            }
            return;
        }
        fence(Ordering::SeqCst);
        let pulls = self.waiting.load(Ordering::Acquire);
        if pulls == 0 && self.waiting_pops.load(Ordering::Acquire) == 0 {
            return;
        }
        let Some(core) = self.core() else { return };
        pop::arrived(&core, topic, queue_id, arrivals);
        if pulls == 0 {
            return;
        }
        let Some(last) = arrivals.last() else { return };
        let end = last.queue_offset.get() as i64 + 1;
        let woken = {
            let mut holds = lock(&core.holds);
            let woken = holds.take(topic, queue_id, |waiter| {
                end > waiter.offset
                    && arrivals
                        .iter()
                        .any(|arrival| waiter.what.filter.admits_code(arrival.tags_code))
            });
            self.set_waiting(holds.len());
            woken
        };
        for waiter in woken {
            answer_pull(&core, &waiter.what);
        }
    }

    fn appended(&self, end: CommitLogOffset) {
        if let Some(replication) = self.replication.get()
            && let Some(core) = self.core()
        {
            replication.log_grew(&core, end);
        }
    }

    fn durable(&self, upto: CommitLogOffset) {
        let Some(core) = self.core() else { return };
        if let Some(replication) = self.replication.get() {
            replication.log_flushed(&core, upto);
        } else {
            answer_parked(&core, core.parked.take_durable(upto));
            pop::durable(&core, upto);
        }
    }

    fn poisoned(&self, reason: &str) {
        self.poisoned.store(true, Ordering::Release);
        tracing::error!(
            reason,
            "the store has failed and accepts no more messages; restart the broker"
        );
        if let Some(core) = self.core() {
            let reason = format!("the flush failed: {reason}");
            let code = response_code::SERVICE_NOT_AVAILABLE;
            refuse_parked(&core, core.parked.drain(), code, &reason);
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

/// Runs a held pull again; this time it is answered whatever there is.
pub(crate) fn answer_pull(core: &Core, held: &HeldPull) {
    let (response, sent) = pull::answer_again(core, held);
    let answered = Answered {
        request: held.code,
        response,
        held: true,
        outcome: Outcome::written(&sent),
    };
    core.rpc.record(answered, held.since.elapsed(), 1);
    if let Err(error) = sent {
        tracing::debug!(
            peer = %held.conn.peer_addr(), %error,
            "cannot send the response to a long-polling pull"
        );
    }
}

/// Lets replies wait until the log is kept up to `end`; `term` is that of [`Core::term`] before the append.
pub(crate) fn park(
    core: &Core,
    settings: &Settings,
    since: Instant,
    (end, term): (CommitLogOffset, u64),
    replies: Replies,
) {
    let longest = if core.replication.is_some() {
        settings.slave_timeout
    } else {
        settings.sync_flush_timeout
    };
    let deadline = core.now().plus_millis(longest.get());
    core.parked.park(ParkedGroup {
        end,
        term,
        since,
        deadline,
        replies,
    });
    // Disk and replicas may have had it before the group was parked.
    let kept = core.kept_offset();
    if kept >= end {
        answer_parked(core, core.parked.take_durable(kept));
    }
}

/// Answers requests whose messages are kept.
pub(crate) fn answer_parked(core: &Core, groups: Vec<ParkedGroup>) {
    answer_stored(core, groups, response_code::SUCCESS);
}

/// Answers requests that waited too long: stored, but not known to be on the disk or on replicas.
pub(crate) fn answer_late(core: &Core, groups: Vec<ParkedGroup>) {
    let durable = core.store.durable_offset();
    let by_replicas = |group: &ParkedGroup| core.replication.is_some() && group.end <= durable;
    let sync = core.settings.get().flush_disk_type == FlushDiskType::Sync;
    let (replicas, disk): (Vec<_>, Vec<_>) = groups
        .into_iter()
        .partition(|group| by_replicas(group) || (core.replication.is_some() && !sync));
    answer_stored(core, replicas, response_code::FLUSH_SLAVE_TIMEOUT);
    answer_stored(core, disk, response_code::FLUSH_DISK_TIMEOUT);
}

fn answer_stored(core: &Core, groups: Vec<ParkedGroup>, code: i32) {
    let settings = core.settings.get();
    let fields = core.own_fields.of(&settings);
    let term = core.term();
    let (groups, gone): (Vec<_>, Vec<_>) = groups.into_iter().partition(|group| group.term == term);
    let refused = response_code::SERVICE_NOT_AVAILABLE;
    refuse_parked(
        core,
        gone,
        refused,
        "the master changed while the request was waiting; send the message again",
    );
    let mut out = BytesMut::new();
    for group in groups {
        let mut tally = Tally::new(&core.rpc, group.since);
        match &group.replies {
            Replies::Sends(replies) => {
                let of_one = |a: &SendReply, b: &SendReply| Arc::ptr_eq(&a.conn, &b.conn);
                for run in replies.all().chunk_by(of_one) {
                    out.clear();
                    for reply in run {
                        replies.write(reply, fields, code, &mut out);
                    }
                    let sent = run[0].conn.send_frame(&out);
                    for reply in run {
                        tally.add(answered(reply.code, code, &sent));
                    }
                }
            }
            Replies::Change {
                code: request,
                conn,
                opaque,
                frame,
            } => {
                let sent = if code == response_code::SUCCESS {
                    // Until its queue knows of the record, the time cannot be changed again.
                    pop::durable(core, core.kept_offset());
                    conn.send_frame(frame)
                } else {
                    let failure = Failure::new(code, not_confirmed(*request));
                    out.clear();
                    send::write_failure(&mut out, *opaque, &failure);
                    conn.send_frame(&out)
                };
                tally.add(answered(*request, code, &sent));
            }
        }
    }
}

fn not_confirmed(request: i32) -> &'static str {
    if request == request_code::LOCK_BATCH_MQ {
        "timed out waiting for the replicas to store the lock; try again"
    } else {
        "timed out waiting for flush or replication; the old or the new invisible time may apply"
    }
}

/// Refuses requests whose messages were stored and are not known to stay.
pub(crate) fn refuse_parked(core: &Core, groups: Vec<ParkedGroup>, code: i32, reason: &str) {
    for group in groups {
        let mut tally = Tally::new(&core.rpc, group.since);
        for (conn, opaque, request) in group.replies.requests() {
            let answer = Command::response(opaque, code).with_remark(reason.to_owned());
            tally.add(answered(request, code, &conn.send(&answer)));
        }
    }
}

/// How a parked request was answered.
fn answered(request: i32, response: i32, sent: &Result<(), SendError>) -> Answered {
    Answered {
        request,
        response,
        held: false,
        outcome: Outcome::written(sent),
    }
}
