//! How far a cluster has come with its security settings.
//!
//! **Invariant:** holds no key or password.

use super::Desired;
use crate::security::stage::{self, describe};
use rmq_operator_api::{LinkStage, SecurityStage, SecurityStatus};

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecuritySeen {
    /// The current stage and certificates.
    pub status: SecurityStatus,
    /// The stage in the stored status. It differs from the current one if the status was lost.
    pub stored: SecurityStage,
    /// The stage of every server pod, and of every template from which one could start.
    pub running: Vec<SecurityStage>,
    /// Whether nothing of the cluster exists yet, so that it can start at any stage.
    pub is_new: bool,
    /// Whether all server pods are ready.
    pub servers_ready: bool,
    /// Whether a Secret or the Certificate is missing or due for a change.
    pub secrets_outdated: bool,
    /// The final stage.
    pub target: SecurityStage,
    /// Whether some pod still has another stage.
    pub rolling: bool,
    /// Whether the manifest has `spec.security`, rather than getting the default.
    pub requested: bool,
    /// What holds up the next stage.
    pub obstacle: Option<Obstacle>,
}

/// What holds up the next stage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// A Secret cannot be read, written or used.
    Secret(String),
    /// A Secret is gone whose contents the operator cannot make again.
    Lost(String),
    /// The same for the operator's CA, which a person may have replaced.
    LostCa(String),
    /// Servers or other objects have to catch up.
    Waiting(String),
}

impl Obstacle {
    /// The cause, for the status.
    #[must_use]
    pub fn message(&self) -> &str {
        match self {
            Self::Secret(why) | Self::Lost(why) | Self::LostCa(why) | Self::Waiting(why) => why,
        }
    }
}

impl SecuritySeen {
    /// Whether the servers have TLS between them, or are to get it.
    pub(crate) fn uses_tls(&self) -> bool {
        self.status.stage.links.max(self.target.links) != LinkStage::Disabled
    }

    /// Whether the operator keeps the Secrets current. A mistake elsewhere in the manifest must not let the
    /// certificate of a running cluster expire.
    pub(crate) fn manages_secrets(&self, desired: &Desired) -> bool {
        let is_applied = !desired.faulty && desired.old_server.is_none();
        self.uses_tls()
            && !desired.paused
            && !desired.is_let_go()
            && (is_applied || self.status.verified)
    }

    /// The stage of the next rollout; none while the last one is incomplete.
    pub(crate) fn next_stage(&self) -> Option<SecurityStage> {
        let current = self.status.stage;
        let next = stage::next(current, self.target);
        // Pods that are at `next` already are those that a change which is now taken back never reached.
        let is_rolled_out = self
            .running
            .iter()
            .all(|stage| *stage == current || *stage == next);
        is_rolled_out.then_some(next)
    }

    /// Which Secret is lost, and what to do.
    pub(crate) fn loss(&self) -> Option<&str> {
        match &self.obstacle {
            Some(Obstacle::Lost(why) | Obstacle::LostCa(why)) => Some(why),
            _ => None,
        }
    }

    /// Why the pods are not all at the final stage yet.
    #[must_use]
    pub fn transition(&self) -> Option<String> {
        let stage = self.status.stage;
        (stage != self.target || self.rolling).then(|| {
            format!(
                "the security stage is being rolled out ({})",
                describe(stage)
            )
        })
    }

    /// What remains to be done.
    #[must_use]
    pub fn pending(&self) -> Option<String> {
        match &self.obstacle {
            Some(obstacle) => Some(obstacle.message().to_owned()),
            None => self.transition(),
        }
    }
}
