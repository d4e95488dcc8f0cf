//! What a folder remembers of the archives that it has used, and what follows when its settings name another or none.
//!
//! **Invariant:** a missing or changed setting never ends the dependence on an archive. Only a finished copy or
//! `archiveGiveUp` does. No secret is remembered, only the folder that holds it.

use std::{collections::BTreeMap, path::PathBuf};

use itertools::Itertools as _;
use rmq_bucket::BucketSettings;
use rmq_protocol::retention::Retention;
use rmq_types::system::is_system_topic;
use serde::{Deserialize, Serialize};

use super::{left::LeftGroup, table::Progress};
use crate::{
    config::Settings,
    shared::{Shared, Tables, elsewhere::volume_reaches_back_to, retention},
};

/// Topics that an error names.
const NAMED_MAX: usize = 5;

/// How a store was reached.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Address {
    pub(super) url: String,
    endpoint: String,
    region: String,
    is_virtual_hosted: bool,
    ca_file: Option<PathBuf>,
    credentials_folder: Option<PathBuf>,
}

/// A part of the archive's replicated table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Memory {
    /// The archive of the last start that had one.
    store: Option<Address>,
    /// Its `archiveRetentionMillis`.
    pub(super) default_millis: i64,
    /// A person has confirmed that this folder goes on without it.
    pub(super) is_given_up: bool,
    /// A start without it found that no topic needs it. What leaves the volume after that was never in it.
    is_unneeded: bool,
    /// Earlier archives whose history may not have been copied yet, newest first.
    pub(super) former: Vec<Address>,
    /// The incarnation under which the log was archived, from a change of the URL or the incarnation until the
    /// next head.
    pub(super) moved_from: Option<String>,
    /// When a master last published history that it had found.
    pub(super) found_at: i64,
    /// The other groups that still need an earlier archive.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) left: BTreeMap<String, LeftGroup>,
}

impl Address {
    fn of(settings: &Settings) -> Self {
        Self {
            url: settings.archive_url.trim().trim_end_matches('/').to_owned(),
            endpoint: settings.archive_endpoint.clone(),
            region: settings.archive_region.clone(),
            is_virtual_hosted: settings.archive_virtual_hosted,
            ca_file: settings.archive_ca_file.clone(),
            credentials_folder: settings.archive_credentials_dir.clone(),
        }
    }

    fn is(&self, url: &str, endpoint: &str) -> bool {
        self.url == url.trim().trim_end_matches('/') && self.endpoint == endpoint
    }

    pub(super) fn bucket(&self) -> BucketSettings {
        BucketSettings {
            url: self.url.clone(),
            endpoint: self.endpoint.clone(),
            region: self.region.clone(),
            is_virtual_hosted: self.is_virtual_hosted,
            ca_file: self.ca_file.clone(),
            credentials_folder: self.credentials_folder.clone(),
            ..BucketSettings::default()
        }
    }
}

impl Memory {
    /// At a sealed start with an archive. The seal could not be lifted in a store that the broker has left, so a
    /// standby of that store would be promoted without the later messages.
    pub(super) fn check_stays(&self, settings: &Settings) -> Result<(), String> {
        let left = self.store.as_ref().filter(|it| {
            !it.is(&settings.archive_url, &settings.archive_endpoint) && !settings.gives_up(&it.url)
        });
        left.map_or(Ok(()), |Address { url, .. }| {
            Err(format!(
                "this broker is sealed, and a standby may rely on that seal; start it with archiveUrl={url} and \
                 its earlier endpoint, and run `rocketmq admin archive unseal` before you move the archive. If \
                 that store is gone, set archiveGiveUp={url}"
            ))
        })
    }

    /// At a start with an archive. Returns whether it is another than the last, which had `incarnation`.
    pub(super) fn arrive(
        &mut self,
        settings: &Settings,
        incarnation: &str,
        has_archived: bool,
    ) -> bool {
        let own = Address::of(settings);
        let is_other = |it: &Address| !it.is(&own.url, &own.endpoint);
        let left = self.store.take().filter(is_other);
        let has_moved = left.is_some() || incarnation != settings.archive_incarnation;
        if std::mem::take(&mut self.is_given_up) {
            (self.former, self.moved_from) = (Vec::new(), None);
        } else if has_moved && has_archived {
            self.former.splice(..0, left);
            self.moved_from = Some(incarnation.to_owned());
        }
        self.former.retain(is_other);
        (self.store, self.is_unneeded) = (Some(own), false);
        self.follow(settings);
        has_moved
    }

    /// At a start without the archive: refuses it, or returns whether the volume must keep its whole log.
    pub(super) fn leave(&mut self, shared: &Shared, progress: Progress) -> Result<bool, String> {
        let mut settings = Settings::clone(&shared.settings.get());
        self.follow(&settings);
        let url = self.store.as_ref().map_or("URL", |it| &it.url);
        if progress.is_sealed {
            return Err(format!(
                "this broker is sealed, and a standby may have taken its place; start it with archiveUrl={url}, \
                 and run `rocketmq admin archive unseal` before you remove the archive"
            ));
        }
        if self.is_given_up || self.is_unneeded {
            return Ok(false);
        }
        url.clone_into(&mut settings.archive_url);
        let mut topics = retained(&shared.tables, &settings, self.default_millis);
        let outlasts_log = topics
            .values()
            .any(|it| *it > retention::log_millis(&settings));
        topics.retain(|topic, millis| has_history(shared, topic, *millis));
        let remedy = format!(
            "set archiveUrl (spec.archive, or --archive) again, or give them up with archiveGiveUp={url} (in a \
             manifest, the annotation rocketmq.rs/give-up-archive)"
        );
        if !topics.is_empty() {
            return Err(format!(
                "this broker has no archive, but retained messages of {} are only in the one that it had; {remedy}",
                named(topics.keys())
            ));
        }
        if outlasts_log {
            tracing::warn!(
                "the archive was removed, so the log is kept until the volume is full, for the messages that \
                 topics retain; {remedy}"
            );
        }
        self.is_unneeded = !outlasts_log;
        Ok(outlasts_log)
    }

    /// Takes up the keys that can change while the broker runs.
    pub(super) fn follow(&mut self, settings: &Settings) {
        if settings.has_archive() {
            self.default_millis = settings.archive_retention_millis.get();
        } else {
            self.is_given_up |= match &self.store {
                Some(store) => settings.gives_up(&store.url),
                // A folder of format 3 does not have the URL.
                None => !settings.archive_give_up.is_empty(),
            };
        }
    }

    /// On a replica. Returns false if the master uses another store, as during a rolling change.
    pub(super) fn take_over(&mut self, master: &Self) -> bool {
        let (Some(own), Some(theirs)) = (&self.store, &master.store) else {
            return true;
        };
        let is_theirs = |it: &Address| it.is(&theirs.url, &theirs.endpoint);
        // A master whose folder did not record the former archive has not heard of the move.
        if is_theirs(own) && master.found_at >= self.found_at {
            self.former.clone_from(&master.former);
            self.moved_from.clone_from(&master.moved_from);
            self.left.clone_from(&master.left);
            self.found_at = master.found_at;
        } else if !is_theirs(own) && !self.former.iter().any(is_theirs) {
            self.former.insert(0, theirs.clone());
        }
        is_theirs(own)
    }

    /// The stores beside the archive that may hold history. The restore keys can say how to reach a former one now.
    pub(super) fn other_stores(&self, settings: &Settings) -> Vec<BucketSettings> {
        let former = self.former.iter().filter(|it| {
            !settings.gives_up(&it.url) && !it.is(&settings.restore_url, &settings.restore_endpoint)
        });
        former
            .map(Address::bucket)
            .chain(settings.restore_bucket())
            .collect()
    }
}

/// The milliseconds of each topic that has a retention.
pub(super) fn retained_topics(tables: &Tables, settings: &Settings) -> BTreeMap<String, i64> {
    retained(tables, settings, 0)
}

fn retained(tables: &Tables, settings: &Settings, default_millis: i64) -> BTreeMap<String, i64> {
    let (_, all) = tables.topics().snapshot();
    let retained = all.iter().filter_map(|topic| {
        let name = &topic.topic_name;
        let default = Retention::from_millis(default_millis).filter(|_| !is_system_topic(name));
        let retention = retention::in_force(name, &topic.attributes, settings).or(default)?;
        Some((name.clone(), retention.millis()))
    });
    retained.collect()
}

/// The number of a queue's messages that have left the volume, or that a late member never had.
pub(super) fn queue_start(shared: &Shared, topic: &str, id: u32) -> u64 {
    let own = shared.store.queue_bounds(topic, id).unwrap_or_default();
    let member = shared.role.member().filter(|_| own.next == 0);
    let start = member.map_or(own.min, |it| it.change_log().old_queues.end_of(topic, id));
    start.unsigned_abs()
}

/// Whether messages that have left the volume may still be retained.
pub(super) fn has_history(shared: &Shared, topic: &str, millis: i64) -> bool {
    let count = shared
        .tables
        .topics()
        .get(topic)
        .map_or(0, |it| it.read_queue_nums);
    let mut queues = (0..count.unsigned_abs()).chain(shared.store.queues(topic));
    queues.any(|id| queue_start(shared, topic, id) > 0)
        && !volume_reaches_back_to(&shared.store, shared.agreed().cutoff(millis))
}

/// The first few topics, for an error.
pub(super) fn named<'a>(topics: impl ExactSizeIterator<Item = &'a String>) -> String {
    let more = topics.len().saturating_sub(NAMED_MAX);
    let first = topics.take(NAMED_MAX).join(", ");
    match more {
        0 => first,
        _ => format!("{first} and {more} more topics"),
    }
}
