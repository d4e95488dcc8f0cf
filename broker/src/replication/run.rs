//! The replication thread: the port for replicas, links, roles, and what is due.
//!
//! **Invariant:** everything here runs on one thread, so that an action of a replica and its report
//! cannot be parted, and a change of role meets no link at work. What waits for a disk may therefore
//! be called directly; heartbeats leave from elsewhere.

use std::{io, sync::Arc, thread::JoinHandle, time::Duration};

use rmq_replica::{FOLLOWERS_MAX, MasterAction};
use rmq_store::MessageStore;
use rmq_types::{Backoff, MasterEpoch};
use tokio::{
    net::TcpListener,
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, sleep, sleep_until},
};

use super::{membership, migration, port::Port, role, setback::Setback, to_master, to_replica};
use crate::shared::{
    Replication, Shared,
    role::{Proposal, Role},
};

const TICK: Duration = Duration::from_millis(50);
/// Links and greetings at one time.
const LINKS_MAX: usize = 2 * FOLLOWERS_MAX;
/// The first retry with a new master comes soon, because it may have taken office a moment later.
const REDIAL: Backoff = Backoff::new(Duration::from_millis(4), Duration::from_millis(100));
/// Rest after the system refused to accept.
const ACCEPT_REST: Duration = Duration::from_millis(100);

/// Starts the thread; [`Replication::stop`] ends it.
pub(crate) fn start(
    shared: &Arc<Shared>,
    replication: &Arc<Replication>,
    listener: std::net::TcpListener,
) -> io::Result<JoinHandle<()>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let listener = {
        let _entered = runtime.enter();
        TcpListener::from_std(listener)?
    };
    let (shared, replication) = (Arc::clone(shared), Arc::clone(replication));
    std::thread::Builder::new()
        .name("replication".to_owned())
        .spawn(move || runtime.block_on(run(shared, replication, listener)))
}

async fn run(shared: Arc<Shared>, replication: Arc<Replication>, listener: TcpListener) {
    let mut port = Port::new(listener, shared.peers.tls.clone());
    let mut tasks = JoinSet::new();
    let mut tick = interval(TICK);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut pace = Pace::new(MasterEpoch::default());
    let setback = Arc::new(Setback::default());
    while !replication.is_over() {
        tokio::select! {
            accepted = port.accept() => match accepted {
                Ok(accepted) if tasks.len() < LINKS_MAX => {
                    let link = replication.new_link();
                    let serving =
                        to_replica::serve(Arc::clone(&shared), Arc::clone(&replication), accepted, link);
                    replication.keep_link(link, tasks.spawn(serving));
                }
                Ok(accepted) => tracing::warn!(
                    peer = %accepted.peer,
                    "closed a replication connection: too many are open"
                ),
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a replication connection");
                    sleep(ACCEPT_REST).await;
                }
            },
            () = replication.wake.notified() => {}
            _ = tick.tick() => {}
            () = sleep_until(pace.next), if Instant::now() < pace.next => {}
            Some(ended) = tasks.join_next() => {
                if let Err(error) = ended && error.is_panic() {
                    tracing::error!(%error, "a replication connection panicked");
                }
            }
        }
        // Before a fence, so that its report says what this process has seen.
        note_whole(&shared.store, &replication);
        membership::maintain(&shared, &replication);
        role::follow_view(&shared, &replication);
        migration::serve_if_promoted(&shared, &replication);
        lead(&replication);
        replication.lift_fence(&shared);
        let epoch = replication.epoch();
        if replication.wants_link()
            && setback.is_over(epoch, replication.now())
            && pace.admits(epoch)
        {
            let link = replication.new_link();
            let dialling = to_master::Dialling::begin(&replication, link);
            let following = to_master::follow(Arc::clone(&shared), Arc::clone(&setback), dialling);
            replication.keep_link(link, tasks.spawn(following));
        }
    }
    tasks.shutdown().await;
}

/// When the master of an epoch may be dialled next.
struct Pace {
    epoch: MasterEpoch,
    next: Instant,
    retry: Backoff,
}

impl Pace {
    fn new(epoch: MasterEpoch) -> Self {
        Self {
            epoch,
            next: Instant::now(),
            retry: REDIAL,
        }
    }

    /// Whether the master of `epoch` may be dialled now. Failures to reach its predecessor do not delay that.
    fn admits(&mut self, epoch: MasterEpoch) -> bool {
        if epoch != self.epoch {
            *self = Self::new(epoch);
        }
        let now = Instant::now();
        let due = now >= self.next;
        if due {
            self.next = now + self.retry.fail();
        }
        due
    }
}

/// What is due as master.
fn lead(replication: &Replication) {
    let due = replication.with_master(|master, now| (master.epoch(), master.tick(now)));
    let Some((master_epoch, actions)) = due else {
        return;
    };
    for action in actions {
        match action {
            MasterAction::Close(link) => replication.close_link(link),
            MasterAction::LearnSet => replication.ask_members.notify_one(),
            MasterAction::ProposeSet {
                set,
                set_epoch,
                renew,
            } => replication.propose(Proposal {
                master_epoch,
                set,
                set_epoch,
                renew,
            }),
        }
    }
}

/// A log that lost bytes has them again.
fn note_whole(store: &MessageStore, replication: &Replication) {
    let whole = {
        let mut state = replication.state();
        let holds = match &state.role {
            Role::Replica(replica) => replica.holds_everything(),
            // It was elected although it may lack something: no other copy has more, or somebody said so.
            Role::Master(_) => true,
            Role::Nobody => false,
        };
        if holds {
            if !state.membership.is_unbroken() {
                // A switchover to this member waits for that news.
                replication.beat.notify_one();
            }
            state.membership.caught_up();
        }
        state.may_lack && holds
    };
    if whole {
        match store.set_whole() {
            Ok(()) => {
                replication.state().may_lack = false;
                replication.beat.notify_one();
            }
            Err(error) => tracing::warn!(%error, "cannot record that the log is complete again"),
        }
    }
}
