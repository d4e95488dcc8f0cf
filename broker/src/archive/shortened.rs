//! The retentions that were shortened or removed within the recovery window. A head knows only those that were in
//! force when one was written, and none is written while the bucket is away.
//!
//! **Invariant:** a topic's earlier retention is saved and logged before the change that ends it.

use rmq_archive::EndedRetentions;
use rmq_protocol::{body::TopicConfig, retention::Retention};
use rmq_types::system::is_system_topic;

use super::Archive;
use crate::{
    files::PersistError,
    shared::{Shared, change_log, retention},
};

impl Archive {
    /// On a master, before it stores these topics.
    pub(crate) fn note_shortened(&self, topics: &[TopicConfig]) -> Result<(), PersistError> {
        let shared = &self.shared;
        let settings = shared.settings.get();
        let mut ended = EndedRetentions::default();
        for topic in topics {
            let name = &topic.topic_name;
            let before = shared.retention(name).map_or(0, Retention::millis);
            let after = retention::in_force(name, &topic.attributes, &settings);
            if after.map_or(0, Retention::millis) < before {
                ended.add(name, before, shared.now().millis());
            }
        }
        if self.table.note_ended(&ended) {
            self.table.save()?;
            change_log::replicate_progress(shared);
        }
        Ok(())
    }
}

/// What has ended if the default retention was `before` until now.
pub(super) fn by_default(shared: &Shared, before: i64) -> EndedRetentions {
    let settings = shared.settings.get();
    let mut ended = EndedRetentions::default();
    if settings.has_archive() && settings.archive_retention_millis.get() < before {
        for topic in shared.tables.topics().snapshot().1 {
            let name = &topic.topic_name;
            if !is_system_topic(name) && retention::stated(&topic.attributes, &settings).is_none() {
                ended.add(name, before, shared.now().millis());
            }
        }
    }
    ended
}

/// Those of `all` that still count.
pub(super) fn within_window(shared: &Shared, all: &EndedRetentions) -> EndedRetentions {
    let policy = shared.settings.get().archive_policy();
    let mut ended = all.clone();
    ended.expire(
        shared
            .agreed()
            .cutoff(policy.window_millis + policy.grace_millis),
    );
    ended
}
