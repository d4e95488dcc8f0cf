//! What a group remembers of a cut-over, and how that is decided from a survey of the old cluster.
//!
//! **Invariant:** the record holds the original of everything that a cut-over changes on the old master.

use std::collections::BTreeMap;

use rmq_protocol::body::{CutOver, MigrationPhase, PERM_WRITE};
use serde::{Deserialize, Serialize};

use super::keys::{self, Keys};
use crate::migrate::follow::Trusted;

const REFRESH_MILLIS_DEFAULT: u64 = 30_000;
const REFRESH_MILLIS_MAX: u64 = 600_000;

/// The durable state of a cut-over.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Record {
    /// `None` before a cut-over and after an aborted one.
    pub(super) phase: MigrationPhase,
    /// The old master's address.
    pub(super) source: String,
    /// When its process had started, which shows a restart.
    pub(super) booted_at: i64,
    /// Its original settings.
    pub(super) settings: Keys,
    /// The original permissions of the topics that leave the write routes.
    pub(super) drained: BTreeMap<String, i32>,
    /// The original ids of its slaves, by address.
    pub(super) slaves: BTreeMap<String, i64>,
    pub(super) refresh_millis: u64,
    /// Saved before the fence is set.
    pub(super) mark: Option<Mark>,
    /// Where both logs ended at the promotion.
    pub(super) end: u64,
    pub(super) stray_bytes: u64,
    pub(super) stray_messages: Vec<String>,
    pub(super) notes: Vec<String>,
}

/// The old master's progress just before its fence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Mark {
    pub(super) log_end: u64,
    pub(super) trusted: Trusted,
}

/// The old master at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Sight {
    pub(super) config: Keys,
    pub(super) booted_at: i64,
    pub(super) log_end: u64,
}

/// The old group before a cut-over.
#[derive(Clone, Debug, Default)]
pub(super) struct Survey {
    pub(super) source: String,
    pub(super) sight: Sight,
    pub(super) slaves: BTreeMap<String, i64>,
    /// The users' topics.
    pub(super) topics: Vec<Topic>,
    /// Topics that were named as ordered and that the old cluster lacks.
    pub(super) unknown: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Topic {
    pub(super) name: String,
    pub(super) perm: i32,
    /// Whether the broker or the NameServers mark it as ordered.
    pub(super) is_ordered: bool,
    pub(super) has_other_writer: bool,
}

impl Record {
    /// The record with which a cut-over begins, or why it must not.
    pub(super) fn plan(survey: Survey, wanted: &CutOver) -> Result<Self, String> {
        let refresh_millis = wanted.route_refresh_millis;
        let refresh_millis = refresh_millis.unwrap_or(REFRESH_MILLIS_DEFAULT);
        if refresh_millis > REFRESH_MILLIS_MAX {
            return Err("the route refresh must be at most 10 minutes".to_owned());
        }
        if !survey.unknown.is_empty() {
            return Err(format!(
                "the old cluster has no topic {}; correct the list of ordered topics",
                survey.unknown.join(", ")
            ));
        }
        let settings = keys::originals(&survey.sight.config)
            .map_err(|why| format!("the old master {} {why}", survey.source))?;
        // Without another group to take its sends, a topic would be closed for the whole wait.
        let drained = survey.topics.into_iter().filter(|topic| {
            let is_ordered = topic.is_ordered || wanted.ordered_topics.contains(&topic.name);
            topic.perm & PERM_WRITE != 0 && topic.has_other_writer && !is_ordered
        });
        Ok(Self {
            phase: MigrationPhase::Draining,
            source: survey.source,
            booted_at: survey.sight.booted_at,
            settings,
            drained: drained.map(|topic| (topic.name, topic.perm)).collect(),
            slaves: survey.slaves,
            refresh_millis,
            ..Self::default()
        })
    }

    /// Returns whether the note is new.
    pub(super) fn note(&mut self, note: String) -> bool {
        let is_new = !self.notes.contains(&note);
        if is_new {
            self.notes.push(note);
        }
        is_new
    }

    /// What the person who migrates should know.
    pub(super) fn all_notes(&self) -> Vec<String> {
        let mut notes = self.notes.clone();
        if self.stray_bytes > 0 {
            notes.push(format!(
                "the old master stored {} bytes after the promotion, which this group lacks; read them with \
                 `rocketmq admin message --id` and send them again before you delete its store, except delayed \
                 messages from before the cut-over, which this group delivers too",
                self.stray_bytes
            ));
        }
        if self.phase == MigrationPhase::Completed {
            let old = std::iter::once(&self.source).chain(self.slaves.keys());
            let old: Vec<&str> = old.map(String::as_str).collect();
            notes.push(format!("stop the old brokers: {}", old.join(", ")));
        }
        if self.phase != MigrationPhase::None {
            let pairs = self.settings.iter();
            let pairs: Vec<_> = pairs.map(|(key, was)| format!("{key}={was}")).collect();
            notes.push(format!(
                "the old master's original settings: {}",
                pairs.join(" ")
            ));
        }
        notes
    }
}
