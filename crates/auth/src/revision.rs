//! When each part of a user was last changed, so that broker groups can agree on the newest version.
//!
//! **Invariant:** groups that have merged each other's revisions have equal ones. Only a later creation undoes a deletion, and a change
//! of one part never brings back an old version of another.

use rmq_types::Timestamp;
use serde::{Deserialize, Serialize};

/// The field of a response to a proxy that holds [`Revision::of_login`].
pub const LOGIN_REVISION: &str = "loginRevision";
/// The same for [`Revision::latest`].
pub const USER_REVISION: &str = "userRevision";
/// The key of a master's runtime table that lists the groups known to have all its changes, separated by commas.
pub const USERS_COPIED_TO: &str = "usersCopiedTo";
/// The key whose value is a JSON object of the groups whose users it cannot read, with the causes.
pub const USERS_COPY_PROBLEM: &str = "usersCopyProblem";

/// How long a deletion is remembered for a group that is away.
const DELETION_KEPT_MILLIS: i64 = 365 * 24 * 3_600_000;
/// The policies of a new user, which yield even to policies of unknown age.
pub(crate) const NEVER_SET: i64 = -1;

/// Times in milliseconds. They are 0 for what an earlier release has stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Revision {
    pub(crate) created: i64,
    /// Of this user, or of an earlier one with its name.
    pub(crate) deleted: i64,
    pub(crate) password: i64,
    pub(crate) status: i64,
    pub(crate) kind: i64,
    pub(crate) policies: i64,
}

impl Revision {
    pub(crate) fn deletion(deleted: i64) -> Self {
        Self {
            deleted,
            ..Self::default()
        }
    }

    pub(crate) fn survives(self, deleted: i64) -> bool {
        deleted == 0 || self.created > deleted
    }

    pub fn is_deleted(self) -> bool {
        !self.survives(self.deleted)
    }

    /// Whether this is a deletion that need not be remembered any more.
    pub fn is_expired(self, now: Timestamp) -> bool {
        self.is_deleted() && now.millis().saturating_sub(self.deleted) > DELETION_KEPT_MILLIS
    }

    /// Whether a group without a record of this user should get one. A user of unknown age may have been deleted
    /// there without a record.
    pub fn spreads(self, now: Timestamp) -> bool {
        self.created.max(self.deleted) > 0 && !self.is_expired(now)
    }

    /// The last change that decides whether a signature is accepted.
    pub fn of_login(self) -> i64 {
        self.created
            .max(self.deleted)
            .max(self.password)
            .max(self.status)
    }

    /// The last change of any part.
    pub fn latest(self) -> i64 {
        self.of_login().max(self.kind).max(self.policies)
    }

    /// The time of a change that follows this revision, even if another host's clock is ahead.
    pub(crate) fn next(self, now: Timestamp) -> i64 {
        now.millis().max(self.latest().saturating_add(1))
    }

    /// Whether every change of `other` is in this revision, or outdated by it.
    pub fn covers(self, other: Self) -> bool {
        self.merged(other) == self
    }

    pub(crate) fn merged(self, other: Self) -> Self {
        let deleted = self.deleted.max(other.deleted);
        match (self.survives(deleted), other.survives(deleted)) {
            (false, false) => Self::deletion(deleted),
            (true, false) => Self { deleted, ..self },
            (false, true) => Self { deleted, ..other },
            (true, true) => Self {
                created: self.created.max(other.created),
                deleted,
                password: self.password.max(other.password),
                status: self.status.max(other.status),
                kind: self.kind.max(other.kind),
                policies: self.policies.max(other.policies),
            },
        }
    }
}
