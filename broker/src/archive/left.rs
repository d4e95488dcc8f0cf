//! The other groups whose retained messages have stayed in a store that this group has left. A group that was
//! removed before the move cannot report that itself.
//!
//! **Invariant:** a group is named until the new store has its catalogue, or its messages expire or are given up.

use std::collections::BTreeMap;

use rmq_archive::{ArchiveError, format_time, survey};
use rmq_bucket::Bucket;
use serde::{Deserialize, Serialize};

use super::{Archive, watched::Watched};

/// A group's last catalogue in a former store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LeftGroup {
    url: String,
    written_at: i64,
    retains_until: i64,
}

impl Archive {
    fn left_groups(&self) -> BTreeMap<String, LeftGroup> {
        let settings = self.shared.settings.get();
        let now = self.shared.agreed().cutoff(0);
        let mut left = self.table.memory().left;
        left.retain(|_, it| it.retains_until > now && !settings.gives_up(&it.url));
        left
    }

    pub(super) fn notes(&self) -> Vec<String> {
        let note = |(group, it): (String, LeftGroup)| {
            let (url, until) = (it.url, format_time(it.retains_until));
            format!("{group} needs the former archive {url} for what it retains until {until}")
        };
        self.left_groups().into_iter().map(note).collect()
    }

    /// On a master. Makes no request unless the archive is moving or a group is named.
    pub(super) async fn track_left(&self, own: &Watched<'_>) -> Result<(), ArchiveError> {
        let (settings, mut left) = (self.shared.settings.get(), self.left_groups());
        let (place, former) = (settings.archive_place(), self.table.memory().former);
        for store in former.iter().rev().filter(|it| !settings.gives_up(&it.url)) {
            let found = survey(&Bucket::open(&store.bucket())?, &place.cluster).await?;
            let groups = found.into_iter().flat_map(|it| it.groups);
            left.extend(groups.filter_map(|it| {
                let group = LeftGroup {
                    url: store.url.clone(),
                    written_at: it.head.written_at,
                    retains_until: it.head.line.retains_until()?,
                };
                (it.place.group != place.group).then_some((it.place.group, group))
            }));
        }
        if !left.is_empty() {
            let found = survey(own, &place.cluster).await?;
            for new in found.iter().flat_map(|it| &it.groups) {
                let (group, written_at) = (&new.place.group, new.head.written_at);
                left.retain(|name, old| name != group || written_at < old.written_at);
            }
        }
        self.table.remember(|memory| memory.left = left);
        Ok(())
    }
}
