//! Which groups a cluster had at a moment.
//!
//! The operator and `up` name the running groups in the last line of the manifest, and each head remembers when that
//! line changed. The manifest's own count would leave out a group that is still being drained.
//!
//! **Invariant:** a group is left out only on evidence that it had been removed, or had stored nothing yet.

use std::collections::BTreeSet;

use rmq_protocol::header::MANIFEST_GROUPS_PREFIX;
use serde::{Deserialize, Serialize};

use crate::{Head, Incarnation};

/// Changes that a head remembers.
const ROSTERS_MAX: usize = 64;

/// The groups from one time on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Roster {
    since: i64,
    groups: BTreeSet<String>,
}

impl Head {
    /// Remembers the groups that the manifest names, if they have changed.
    pub(crate) fn note_roster(&mut self, now: i64) {
        let last = self
            .manifest
            .as_deref()
            .and_then(|it| it.lines().next_back());
        let Some(names) = last.and_then(|it| it.strip_prefix(MANIFEST_GROUPS_PREFIX)) else {
            return;
        };
        let groups: BTreeSet<_> = names.split_whitespace().map(str::to_owned).collect();
        if self.rosters.last().is_none_or(|it| it.groups != groups) {
            self.rosters.push(Roster { since: now, groups });
            self.rosters
                .drain(..self.rosters.len().saturating_sub(ROSTERS_MAX));
        }
    }

    /// Whether the group's very first record was stored after `time`.
    fn was_empty_at(&self, time: i64) -> bool {
        let line = self.earlier.first().unwrap_or(&self.line);
        let first = line
            .pages
            .first()
            .map(|it| &it.summary)
            .or(line.entries.first());
        self.began_at > time && first.is_some_and(|it| it.from == 0 && it.stored.from > time)
    }
}

impl Incarnation {
    fn roster_at(&self, time: Option<i64>) -> Option<&Roster> {
        let all = self.heads().flat_map(|head| &head.rosters);
        all.filter(|it| time.is_none_or(|time| it.since <= time))
            .max_by_key(|it| it.since)
    }

    /// Whether the archive records which groups had been removed by `time`. That of plain brokers does not.
    pub fn records_groups(&self, time: Option<i64>) -> bool {
        self.roster_at(time).is_some()
    }

    /// Whether the cluster ran at `time`, and this group of it began only later.
    pub fn gained_later(&self, group: &Head, time: Option<i64>) -> bool {
        time.is_some_and(|time| self.lifetime().from <= time && group.was_empty_at(time))
    }

    /// The names of its groups at `time`, or at the latest moment, with or without an archive.
    pub fn groups_at(&self, time: Option<i64>) -> BTreeSet<String> {
        let roster = self.roster_at(time);
        // A roster says nothing about a group that began after it.
        let unlisted = self.groups.iter().filter(|it| {
            let began = it.head.began_at;
            match roster {
                Some(roster) => roster.since < began && time.is_none_or(|time| began <= time),
                None => !self.gained_later(&it.head, time),
            }
        });
        let mut names: BTreeSet<_> = unlisted.map(|it| it.place.group.clone()).collect();
        match roster {
            Some(roster) => names.extend(roster.groups.iter().cloned()),
            None => names.extend(self.unreadable.iter().map(|it| it.0.clone())),
        }
        names
    }
}
