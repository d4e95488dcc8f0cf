//! How far a cluster has come with its security settings.
//!
//! **Invariant:** holds no key or password.

use crate::security::stage::describe;
use rmq_operator_api::{SecurityStage, SecurityStatus};

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecuritySeen {
    /// The current stage and certificates.
    pub status: SecurityStatus,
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
    /// The servers ignore their TLS settings.
    UnsupportedImage,
    /// Servers or other objects have to catch up.
    Waiting(String),
}

impl Obstacle {
    /// The cause, for the status.
    #[must_use]
    pub fn message(&self) -> &str {
        match self {
            Self::Secret(why) | Self::Waiting(why) => why,
            Self::UnsupportedImage => {
                "the image supports neither TLS between servers nor access control: use a newer one"
            }
        }
    }
}

impl SecuritySeen {
    /// Whether the cluster runs without TLS because its image has none and its manifest asks for none.
    #[must_use]
    pub fn keeps_plain_image(&self) -> bool {
        !self.requested && self.obstacle == Some(Obstacle::UnsupportedImage)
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
            _ if self.keeps_plain_image() => None,
            Some(obstacle) => Some(obstacle.message().to_owned()),
            None => self.transition(),
        }
    }
}
