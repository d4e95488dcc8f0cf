//! Switching the replicated state to format 2 once a rollout has brought that format to every server.
//!
//! **Invariant:** a state that holds groups is upgraded only after every controller, voting or not, has said
//! that it reads format 2: an older one could not apply what follows. It also waits for the brokers, which are
//! updated after the controllers: until the last one runs, a failed rollout can be rolled back.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rmq_controller_fsm::{Command, SNAPSHOT_VERSION, State, detector::Heartbeat};
use rmq_types::{BrokerId, BrokerName, Moment};
use tokio::time::{sleep, timeout};

use crate::{answer::Refusal, core::Core, lead, peers};

const CHECK_EVERY: Duration = Duration::from_millis(500);
/// How long a broker's request waits for the format of an empty state.
const DECISION_MAX: Duration = Duration::from_secs(2);
const POLL_EVERY: Duration = Duration::from_millis(10);
/// A registered broker that is silent for this long is taken to be gone, and not to be part of a rollout.
const GONE_MILLIS: u64 = 3_600_000;

/// Which release each registered broker ran when it was last heard, while the state is in format 1.
#[derive(Debug, Default)]
pub(crate) struct Releases(Mutex<BTreeMap<(BrokerName, BrokerId), Heard>>);

#[derive(Clone, Copy, Debug)]
struct Heard {
    at: Moment,
    /// A release of this project that predates format 2. Java brokers are no part of a rollout.
    is_older: bool,
}

impl Releases {
    pub(crate) fn note(&self, at: Moment, state: &State, heartbeat: &Heartbeat) {
        let group = state.group(&heartbeat.group);
        let is_registered = group.is_some_and(|one| one.replicas().contains_key(&heartbeat.broker));
        if is_registered && !state.is_fencing() {
            let is_older = heartbeat.ours.is_some_and(|ours| ours.member.is_none());
            let mut all = self.0.lock();
            all.insert(
                (heartbeat.group.clone(), heartbeat.broker),
                Heard { at, is_older },
            );
        }
    }

    /// Whether every registered broker has been updated, is Java's, or is gone.
    fn are_current(&self, now: Moment, state: &State) -> bool {
        let all = self.0.lock();
        let unheard = Heard {
            at: Moment::from_millis(0),
            is_older: true,
        };
        state.groups().all(|(name, group)| {
            group.replicas().keys().all(|id| {
                let heard = all.get(&(name.clone(), *id)).unwrap_or(&unheard);
                !heard.is_older || now.since(heard.at) > GONE_MILLIS
            })
        })
    }
}

/// Upgrades the state while this controller leads; ends when that is done.
pub(crate) async fn run(core: Arc<Core>) {
    let mut leaderships = core.node.leaderships();
    while !core.node.state(State::is_fencing) {
        if core.node.leadership().is_some() {
            peers::ask_all(&core).await;
            if may_upgrade(&core) && core.node.propose(Command::Upgrade).await.is_ok() {
                tracing::info!(format = SNAPSHOT_VERSION, "upgraded the replicated state");
                lead::plant(&core);
            }
        }
        if let Ok(Err(_)) = timeout(CHECK_EVERY, leaderships.changed()).await {
            return;
        }
    }
}

fn is_empty(core: &Core) -> bool {
    core.node.state(|state| state.groups().next().is_none())
}

/// What each other controller reads; nothing for one that has not answered lately.
fn formats(core: &Core) -> Vec<Option<u32>> {
    let others = core.node.members().into_keys();
    let others = others.filter(|id| *id != core.options.id);
    others.map(|id| core.others.format_of(id)).collect()
}

fn may_upgrade(core: &Core) -> bool {
    // A new quorum does not wait for a member that is down: its first election must already be a safe one.
    let empty = is_empty(core);
    let reads = |format: Option<u32>| format.map_or(empty, |format| format >= SNAPSHOT_VERSION);
    let are_current = |state: &State| core.releases.are_current(core.now(), state);
    formats(core).into_iter().all(reads) && core.node.state(are_current)
}

impl Core {
    /// Waits until it is known in which format an empty state will hold its first group. Controllers that
    /// lost their state must not start a group by the rules of format 1, which would elect an empty broker.
    pub(crate) async fn await_format(&self) -> Result<(), Refusal> {
        let is_open = || {
            let older = |format: Option<u32>| format.is_some_and(|one| one < SNAPSHOT_VERSION);
            !self.node.state(State::is_fencing)
                && is_empty(self)
                && !formats(self).into_iter().any(older)
        };
        let decided = async {
            while is_open() {
                if self.node.leadership().is_none() {
                    return Err(self.not_leader());
                }
                sleep(POLL_EVERY).await;
            }
            Ok(())
        };
        let late = |_| Err(Refusal::busy(&"the controllers are starting; try again"));
        timeout(DECISION_MAX, decided).await.unwrap_or_else(late)
    }
}

#[cfg(test)]
mod tests {
    use rmq_controller_fsm::{
        ApplyBrokerId, apply,
        detector::{ConnectionId, OurHeartbeat},
    };
    use rmq_types::{ClusterName, member::MemberReport};

    use super::*;

    fn heartbeat(id: u64, ours: Option<OurHeartbeat>) -> Heartbeat {
        Heartbeat {
            group: BrokerName::parse("a").unwrap(),
            broker: BrokerId::new(id),
            connection: ConnectionId(id),
            epoch: 1,
            max_offset: 0,
            priority: 0,
            timeout_millis: None,
            ours,
        }
    }

    #[test]
    fn the_format_waits_until_every_broker_is_updated_is_javas_or_is_gone() {
        let mut state = State::default();
        for id in 1..=2 {
            apply(
                &mut state,
                &Command::ApplyBrokerId(ApplyBrokerId {
                    cluster: ClusterName::parse("c").unwrap(),
                    group: BrokerName::parse("a").unwrap(),
                    broker: BrokerId::new(id),
                    check_code: format!("127.0.0.1:{id};{id}"),
                }),
            );
        }
        let (releases, at) = (Releases::default(), Moment::from_millis);
        let older = OurHeartbeat::default();
        let updated = OurHeartbeat {
            member: Some(MemberReport::default()),
            ..older
        };
        releases.note(at(10), &state, &heartbeat(1, None));
        assert!(!releases.are_current(at(20), &state));
        releases.note(at(30), &state, &heartbeat(2, Some(older)));
        assert!(!releases.are_current(at(30 + GONE_MILLIS), &state));
        assert!(releases.are_current(at(31 + GONE_MILLIS), &state));
        releases.note(at(40), &state, &heartbeat(2, Some(updated)));
        assert!(releases.are_current(at(50), &state));
    }
}
