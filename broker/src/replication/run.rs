//! The replication thread: roles, the link to the master, and what is due.
//!
//! **Invariant:** a replica's link and the changes of role run on this one thread, so that an action of a replica
//! and its report cannot be parted. What waits for a disk may therefore be called directly; heartbeats and a
//! master's links run elsewhere.

use std::{io, sync::Arc, thread::JoinHandle, time::Duration};

use rmq_replica::MasterAction;
use rmq_store::MessageStore;
use rmq_types::MasterEpoch;
use tokio::{
    runtime::Handle,
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

use super::{link_thread, membership, migration, role, setback::Setback, to_master};
use crate::shared::{
    Replication, Shared,
    role::{Proposal, Role},
};

/// Between two looks while something is about to change, and while nothing is.
const TICK_MILLIS: u64 = 50;
const REST_MILLIS: u64 = 1000;
/// Sends wait until a replica has found the new master in office. The pause between two attempts is therefore only
/// this part of the time since the first, within these bounds.
const REDIAL_SHARE: u32 = 8;
const REDIAL_MIN: Duration = Duration::from_millis(4);
const REDIAL_MAX: Duration = Duration::from_millis(100);

/// Starts the thread, and serves replicas on `home`; [`Replication::stop`] ends both.
pub(crate) fn start(
    shared: &Arc<Shared>,
    replication: &Arc<Replication>,
    listener: std::net::TcpListener,
    home: &Handle,
    watchdog: rmq_net::Watchdog,
) -> io::Result<JoinHandle<()>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut tasks = JoinSet::new();
    tasks.spawn(link_thread::serve(
        Arc::clone(shared),
        Arc::clone(replication),
        listener,
        home.clone(),
        watchdog,
    ));
    let (shared, replication) = (Arc::clone(shared), Arc::clone(replication));
    std::thread::Builder::new()
        .name("replication".to_owned())
        .spawn(move || runtime.block_on(run(shared, replication, tasks)))
}

async fn run(shared: Arc<Shared>, replication: Arc<Replication>, mut tasks: JoinSet<()>) {
    let mut pace = Pace::new(MasterEpoch::default());
    let setback = Arc::new(Setback::default());
    while !replication.is_over() {
        tokio::select! {
            () = replication.wake.notified() => {}
            () = sleep(pause(&replication)) => {}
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
        follow_settings(&shared, &replication);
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

/// How long this thread may sleep unless it is woken.
fn pause(replication: &Replication) -> Duration {
    // A replica that begins to lag must not pass its limit unseen.
    let rest = REST_MILLIS.min(replication.options.master.lag_time_max);
    let may_rest = match &replication.state().role {
        Role::Master(master) => {
            replication.admits() && master.may_rest_until(replication.now().plus_millis(rest))
        }
        Role::Replica(replica) => replica.is_streaming() && replica.holds_everything(),
        Role::Nobody => false,
    };
    Duration::from_millis(if may_rest { rest } else { TICK_MILLIS })
}

/// When the master of an epoch may be dialled next.
struct Pace {
    epoch: MasterEpoch,
    next: Instant,
    began: Instant,
}

impl Pace {
    fn new(epoch: MasterEpoch) -> Self {
        Self {
            epoch,
            next: Instant::now(),
            began: Instant::now(),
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
            let pause = (now - self.began) / REDIAL_SHARE;
            self.next = now + pause.clamp(REDIAL_MIN, REDIAL_MAX);
        }
        due
    }
}

/// Gives a master the keys that change at run time. This thread also promotes, so no change falls between two roles.
fn follow_settings(shared: &Arc<Shared>, replication: &Replication) {
    let options = replication.options.master_now(&shared.settings.get());
    let changed =
        replication.with_master(|master, _| master.require(options.rule, options.min_in_sync));
    if changed == Some(true) {
        replication.release_on_worker(shared);
        replication.beat.notify_one();
    }
}

/// What is due as master.
pub(super) fn lead(replication: &Replication) {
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
