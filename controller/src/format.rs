//! Bringing the replicated state to its current format. A new state needs that too, since every log begins in format 1.
//!
//! **Invariant:** this controller decides nothing on a state that is not upgraded. Every controller that may share a
//! quorum with it reads the current format, so the upgrade waits for no peer.

use std::time::Duration;

use rmq_controller_fsm::{Command, SNAPSHOT_VERSION, State};
use tokio::time::{sleep, timeout};

use crate::{answer::Refusal, core::Core};

/// How long a request waits for a new leader's upgrade.
const UPGRADE_MAX: Duration = Duration::from_secs(2);
const POLL_EVERY: Duration = Duration::from_millis(10);

/// Upgrades the state if this controller leads and no leader has done that yet.
pub(crate) async fn upgrade(core: &Core) {
    if core.node.state(State::is_upgraded) || core.node.leadership().is_none() {
        return;
    }
    match core.node.propose(Command::Upgrade).await {
        Ok(_) => tracing::info!(format = SNAPSHOT_VERSION, "upgraded the replicated state"),
        Err(error) => tracing::warn!(%error, "cannot upgrade the replicated state; retrying"),
    }
}

impl Core {
    /// Waits until a controller that was just elected has upgraded the state and begun its lead.
    pub(crate) async fn await_lead(&self) -> Result<(), Refusal> {
        let begun = async {
            while self.leading(|_, _| ()).is_err() {
                if self.node.leadership().is_none() {
                    return Err(self.not_leader());
                }
                sleep(POLL_EVERY).await;
            }
            Ok(())
        };
        let late = |_| Err(Refusal::busy(&"the controllers are starting; try again"));
        timeout(UPGRADE_MAX, begun).await.unwrap_or_else(late)
    }
}
