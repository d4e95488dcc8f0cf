//! Switching the replicated state to format 2 once every controller can read it.
//!
//! **Invariant:** a state that holds groups is upgraded only after every controller, voting or not, has said
//! that it reads format 2: an older one could not apply what follows.

use std::{sync::Arc, time::Duration};

use rmq_controller_fsm::{Command, SNAPSHOT_VERSION, State};
use tokio::time::{sleep, timeout};

use crate::{answer::Refusal, core::Core, lead, peers};

const CHECK_EVERY: Duration = Duration::from_millis(500);
/// How long a broker's request waits for the format of an empty state.
const DECISION_MAX: Duration = Duration::from_secs(2);
const POLL_EVERY: Duration = Duration::from_millis(10);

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
    formats(core).into_iter().all(reads)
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
