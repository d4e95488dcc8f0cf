//! Features that may be used only when every member of the group could take them over.
//!
//! **Invariant:** a feature is refused while a member's last report lacks it. A member that has never responded
//! blocks nothing, because an outage of one member must not stop sends.

use std::sync::atomic::{AtomicU32, Ordering};

use itertools::Itertools as _;
use rmq_protocol::remoting::response_code;
use tokio::sync::Notify;

use super::Failure;
use crate::config::Settings;

/// Listed only with `archiveUrl`.
const ARCHIVE: &str = "archive";
/// What a broker lists. A member of the last release checks each name, and refuses that feature if it is absent.
const NAMES: [&str; 11] = [
    "timers",
    "transactions",
    "users",
    ARCHIVE,
    "retention",
    "quotas",
    "lightQueues",
    "safeChanges",
    "keepOrder",
    "groupModes",
    "dismissedLetters",
];

/// What another member may lack. A feature that the last release would mishandle adds a variant and a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Capability {
    /// The member is not a Java broker, so it acts on all the replicated state of the last release.
    Native,
    /// The member has an archive, without which it ignores a seal.
    Archive,
}

impl Capability {
    /// The key of the runtime table that lists a broker's capabilities, separated by commas.
    pub(crate) const KEY: &str = "capabilities";
    /// The key that names the history of a member's log.
    pub(crate) const HISTORY_KEY: &str = "replicationHistory";
    const ALL: [Self; 2] = [Self::Native, Self::Archive];

    /// The value of [`Self::KEY`] for a broker with these settings.
    pub(crate) fn list_of(settings: &Settings) -> String {
        let has = |name: &&str| *name != ARCHIVE || settings.has_archive();
        NAMES.into_iter().filter(has).join(",")
    }

    /// Those that are in the list `own` and not in `theirs`. A Java broker has no list.
    pub(crate) fn missing_in(theirs: Option<&str>, own: &str) -> Vec<Self> {
        let is_missing = |one: &Self| one.is_in(own) && !theirs.is_some_and(|it| one.is_in(it));
        Self::ALL.into_iter().filter(is_missing).collect()
    }

    fn is_in(self, list: &str) -> bool {
        match self {
            Self::Native => true,
            Self::Archive => list.split(',').any(|name| name == ARCHIVE),
        }
    }

    /// The cause and the remedy for a refusal.
    const fn obstacle(self) -> &'static str {
        match self {
            Self::Native => {
                "a member of this broker group is a Java broker; replace that member first"
            }
            Self::Archive => {
                "a member of this broker group is a Java broker or has no archiveUrl; finish the rollout first"
            }
        }
    }

    const fn bit(self) -> u32 {
        1 << self as u8
    }
}

/// What other members lack.
#[derive(Debug, Default)]
pub(crate) struct Capabilities {
    missing: AtomicU32,
    /// A replica has connected to a master. Either may have restarted as another broker or with other settings, so
    /// all members are asked again.
    pub(crate) outdated: Notify,
}

impl Capabilities {
    /// Returns whether that is news.
    pub(crate) fn set_missing(&self, missing: impl Iterator<Item = Capability>) -> bool {
        let bits = missing.fold(0, |bits, one| bits | one.bit());
        self.missing.swap(bits, Ordering::Relaxed) != bits
    }

    pub(crate) fn is_missing(&self, capability: Capability) -> bool {
        self.missing.load(Ordering::Relaxed) & capability.bit() != 0
    }

    /// Fails with a code on which producers try another broker. The remark names `feature`.
    pub(crate) fn require(&self, capability: Capability, feature: &str) -> Result<(), Failure> {
        if !self.is_missing(capability) {
            return Ok(());
        }
        let remark = format!("cannot use {feature} while {}", capability.obstacle());
        Err(Failure::new(response_code::SERVICE_NOT_AVAILABLE, remark))
    }
}

#[cfg(test)]
mod tests {
    use super::{Capability::*, *};

    /// The last release sends and expects these very names.
    const WITH_ARCHIVE: &str = "timers,transactions,users,archive,retention,quotas,lightQueues,safeChanges,\
                                keepOrder,groupModes,dismissedLetters";

    #[test]
    fn a_broker_lists_every_name_that_the_last_release_checks() {
        let mut settings = Settings::default();
        assert_eq!(
            Capability::list_of(&settings),
            WITH_ARCHIVE.replace("archive,", "")
        );
        settings.archive_url = "file:///archive".to_owned();
        assert_eq!(Capability::list_of(&settings), WITH_ARCHIVE);
    }

    #[test]
    fn a_member_without_a_list_is_javas_and_an_archive_is_missed_only_by_a_broker_that_has_one() {
        let plain = WITH_ARCHIVE.replace("archive,", "");
        let plain = plain.as_str();
        for (theirs, own, missing) in [
            (None, plain, vec![Native]),
            (None, WITH_ARCHIVE, vec![Native, Archive]),
            (Some(plain), plain, vec![]),
            (Some(plain), WITH_ARCHIVE, vec![Archive]),
            (Some(WITH_ARCHIVE), plain, vec![]),
            (Some("later,archive"), WITH_ARCHIVE, vec![]),
        ] {
            assert_eq!(Capability::missing_in(theirs, own), missing, "{theirs:?}");
        }
    }
}
