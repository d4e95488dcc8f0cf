//! Why a request is denied.
//!
//! **Invariant:** an unknown user and a wrong password look the same.

use crate::Actions;

/// Its text is the remark of the response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denial {
    #[error(
        "authentication failed: the request is not signed; configure an access key and a secret key"
    )]
    Unsigned,
    #[error("authentication failed: the signed headers are malformed")]
    Malformed,
    #[error("authentication failed: check the access key and the secret key")]
    BadCredentials,
    #[error("authentication failed: the user is disabled")]
    Disabled,
    #[error("no permission: only the cluster's servers may send this request")]
    ServersOnly,
    #[error("no permission: only a Super user may send this request")]
    SuperOnly,
    #[error("no permission: the user needs {actions} on {resource}")]
    Forbidden { resource: String, actions: Actions },
    #[error(
        "no permission: another user holds this client id; give each client its own instance name"
    )]
    ForeignClientId,
}

impl Denial {
    pub(crate) const REASONS: [&str; 7] = [
        "unsigned",
        "malformed",
        "bad_credentials",
        "disabled",
        "servers_only",
        "super_only",
        "forbidden",
    ];

    pub(crate) const fn index(&self) -> usize {
        match self {
            Self::Unsigned => 0,
            Self::Malformed => 1,
            Self::BadCredentials => 2,
            Self::Disabled => 3,
            Self::ServersOnly => 4,
            Self::SuperOnly => 5,
            Self::Forbidden { .. } | Self::ForeignClientId => 6,
        }
    }

    /// The label in metrics and in the audit log.
    pub const fn reason(&self) -> &'static str {
        Self::REASONS[self.index()]
    }
}
