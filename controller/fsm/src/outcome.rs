//! What a command did, in the terms of the Java controller's answers.
//!
//! **Invariant:** a command that is refused changed nothing.

use rmq_types::{BrokerId, MasterEpoch, SyncStateSetEpoch};
use serde::{Deserialize, Serialize};

use crate::state::GroupView;

/// The result of [`crate::apply`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The broker has the id.
    IdApplied {
        /// The id.
        broker: BrokerId,
    },
    /// The broker is registered. The view names a master only if it is alive.
    Registered(GroupView),
    /// The set was replaced.
    SetAltered {
        /// The set's new epoch.
        set_epoch: SyncStateSetEpoch,
        /// The group after it.
        view: GroupView,
    },
    /// A new epoch began, with a master.
    Elected {
        /// The group after it.
        view: GroupView,
        /// Acknowledged messages may be lost.
        unclean: bool,
    },
    /// The present master stays (code 2011, with the full header).
    MasterStays(GroupView),
    /// Nobody could be elected; the group has no master now (code 2004).
    MasterCleared(GroupView),
    /// The present set holds everything; elections look at it alone from here on.
    Settled,
    /// The ids or the group are forgotten.
    Cleaned,
    /// The configuration was changed.
    ConfigSet,
    /// The format, or the progress of masters, was noted.
    Recorded,
    /// Nothing was changed.
    Refused(Refusal),
}

impl Outcome {
    /// The response code of the Java protocol.
    #[must_use]
    pub fn code(&self) -> i32 {
        match self {
            Self::IdApplied { .. }
            | Self::Registered(_)
            | Self::SetAltered { .. }
            | Self::Elected { .. }
            | Self::Settled
            | Self::Cleaned
            | Self::Recorded
            | Self::ConfigSet => 0,
            Self::MasterStays(_) => 2011,
            Self::MasterCleared(_) => 2004,
            Self::Refused(refusal) => refusal.code(),
        }
    }

    /// Why nothing was changed.
    #[must_use]
    pub fn refusal(&self) -> Option<&Refusal> {
        match self {
            Self::Refused(refusal) => Some(refusal),
            _ => None,
        }
    }
}

/// Why a command changed nothing. All of them are the caller's to mend, or to wait for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The group or the broker id is not known: register first.
    #[error("the broker is not registered with the controllers")]
    NotRegistered,
    /// The id is taken, was another broker's, or is not the first one of a new group.
    #[error("the broker id is not available; apply for id {next}")]
    BrokerIdInvalid {
        /// The id to apply for instead.
        next: BrokerId,
    },
    /// A bound of the state is reached.
    #[error("too many {0}")]
    TooMany(&'static str),
    /// The request's epoch is not the master's.
    #[error("the current master epoch is {current}")]
    FencedMasterEpoch {
        /// The epoch in force.
        current: MasterEpoch,
    },
    /// The request's epoch is not the set's.
    #[error("the current SyncStateSet epoch is {current}")]
    FencedSetEpoch {
        /// The epoch in force.
        current: SyncStateSetEpoch,
    },
    /// The sender is not the master.
    #[error("the sender is not the master")]
    InvalidMaster,
    /// The set holds a broker that is not registered.
    #[error("broker {0} is not registered")]
    InvalidReplica(BrokerId),
    /// The set holds a broker that is not alive.
    #[error("broker {0} is not alive")]
    NotAlive(BrokerId),
    /// The set cannot be altered so.
    #[error("{0}")]
    SetUnalterable(&'static str),
    /// Nobody, or not the one who asked, can be elected.
    #[error("{0}")]
    ElectionFailed(&'static str),
    /// The ids cannot be forgotten.
    #[error("{0}")]
    CleanInvalid(&'static str),
    /// A configuration key that nobody may set over the network.
    #[error("{0} cannot be set over the network")]
    KeyForbidden(String),
    /// A configuration key or value that is not known.
    #[error("{0}")]
    ConfigInvalid(String),
}

impl Refusal {
    /// The response code of the Java protocol.
    #[must_use]
    pub fn code(&self) -> i32 {
        match self {
            Self::NotRegistered => 2010,
            Self::BrokerIdInvalid { .. } => 2014,
            Self::TooMany(_) | Self::ConfigInvalid(_) => 29,
            Self::FencedMasterEpoch { .. } => 2000,
            Self::FencedSetEpoch { .. } => 2001,
            Self::InvalidMaster => 2002,
            Self::InvalidReplica(_) => 2003,
            Self::NotAlive(_) => 2006,
            Self::SetUnalterable(_) => 2013,
            Self::ElectionFailed(_) => 2012,
            Self::CleanInvalid(_) => 2009,
            Self::KeyForbidden(_) => 16,
        }
    }
}
