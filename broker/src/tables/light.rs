//! How the offsets and the ends of light queues are replicated. The table of all offsets saves and queues the changes.

use std::sync::Arc;

use rmq_protocol::remoting::response_code;
use rmq_requests::peer::LIGHT_PAGE;
use rmq_types::CommitLogOffset;

use crate::{
    metadata::{Changes, LightOffsets, TakeOverError},
    shared::{
        FileState, ReplicatedTable, Shared, Stamp, Subsystem,
        change_log::{light_ends, snapshot::snapshots_stand_alone},
    },
};

pub(crate) struct LightQueues(pub(crate) Arc<Shared>);

impl LightQueues {
    fn table(&self) -> &LightOffsets {
        self.0.tables.offsets().light()
    }
}

impl Subsystem for LightQueues {}

impl ReplicatedTable for LightQueues {
    fn name(&self) -> &'static str {
        LightOffsets::NAME
    }

    fn apply(&self, change: &[u8], _at: CommitLogOffset) -> Result<(), TakeOverError> {
        Ok(self.table().follow(change)?)
    }

    fn snapshot(&self, out: &Changes) {
        self.table().queue_whole(out);
        // A restored log begins where this one does.
        let (store, log_start) = (&self.0.store, self.0.store.min_offset());
        let mut next = snapshots_stand_alone(&self.0).then_some(0);
        while let Some(number) = next {
            let page;
            (page, next) = light_ends::page(store, log_start, number);
            if !page.is_empty() {
                out.push(self.snapshot_name(), page);
            }
        }
    }

    fn snapshot_name(&self) -> &'static str {
        "lightQueueEnds"
    }

    fn apply_snapshot(&self, ends: &[u8]) -> Result<(), TakeOverError> {
        Ok(light_ends::take_over(&self.0.store, ends)?)
    }

    fn request_code(&self) -> Option<i32> {
        Some(LIGHT_PAGE)
    }

    fn is_absent(&self, code: i32) -> bool {
        code == response_code::REQUEST_CODE_NOT_SUPPORTED
    }

    fn restore(&self, whole: &[u8]) -> Result<(), TakeOverError> {
        Ok(self.table().take_over(whole)?)
    }

    fn merge(&self, whole: &[u8], _is_complete: bool) -> Result<(), TakeOverError> {
        Ok(self.table().merge(whole)?)
    }

    fn forget(&self) {
        // No page, so nothing to fail on.
        let _ = self.table().take_over(&[]);
    }

    fn truncate(&self) {
        self.table().clip();
    }

    fn stamp(&self) -> Option<(&'static str, Stamp)> {
        Some((LightOffsets::NAME, Stamp::Number(self.table().writes())))
    }

    fn check_file(&self, _is_unstamped: bool) -> FileState {
        FileState::lost_if(self.table().had_damage())
    }
}
