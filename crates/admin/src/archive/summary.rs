//! The JSON of a cluster's archive, which is the same in the CLI and the console.
//!
//! **Invariant:** its names are a promise to users' scripts. Totals cover the groups that respond.

use rmq_protocol::body::{ArchiveStatus, ArchiveWindow, SealState};
use serde::{Serialize, Serializer};

use super::{ArchiveView, GroupArchive};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary<'a> {
    enabled: bool,
    window: Option<ArchiveWindow>,
    checked_at: Option<i64>,
    seal: SealState,
    behind_millis: u64,
    behind_bytes: u64,
    stored_bytes: u64,
    groups: Vec<GroupSummary<'a>>,
}

#[derive(Serialize)]
struct GroupSummary<'a> {
    broker: &'a str,
    troubles: Vec<String>,
    #[serde(flatten)]
    status: Option<&'a ArchiveStatus>,
}

impl<'a> GroupSummary<'a> {
    fn of(group: &'a GroupArchive) -> Self {
        let troubles = group.troubles();
        Self {
            broker: &group.name,
            troubles: troubles.iter().map(|it| it.reason().to_owned()).collect(),
            status: group.status(),
        }
    }
}

impl Serialize for ArchiveView {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let summary = Summary {
            enabled: self.is_on(),
            window: self.window(),
            checked_at: self.checked_at(),
            seal: self.seal(),
            behind_millis: self.behind_millis(),
            behind_bytes: self.behind_bytes(),
            stored_bytes: self.stored_bytes(),
            groups: self.groups.iter().map(GroupSummary::of).collect(),
        };
        summary.serialize(serializer)
    }
}
