//! The offsets with which groups begin new queues.

use super::OffsetTable;

/// Has an offset in each new queue until the other broker groups have named the topic's readers. As a row of the
/// offset table, that fact is stored, replicated, restored, and deleted with its topic.
pub(crate) const UNKNOWN_READERS: &str = "CID_RMQ_SYS_UNKNOWN_READERS";

impl OffsetTable {
    /// Gives a group an offset in each of these queues where it has none. Returns whether that changed anything.
    pub(crate) fn start_at(
        &self,
        topic: &str,
        group: &str,
        starts: impl IntoIterator<Item = (i32, i64)>,
    ) -> bool {
        let mut state = self.lock();
        let mut has_changed = false;
        for (queue, start) in starts {
            let progress = state.progress(topic, group, queue);
            if progress.offset().is_none() {
                progress.committed = Some(progress.pulled_from.map_or(start, |it| it.min(start)));
                has_changed = true;
            }
        }
        if has_changed {
            state.note(topic, group);
            state.step();
        }
        has_changed
    }

    /// A group's offset, or else where it began to pull: some clients commit only after their first message.
    pub(crate) fn offset_or_start(&self, topic: &str, group: &str, queue: i32) -> Option<i64> {
        let progress = self.lock().find(topic, group, queue)?;
        progress.offset().or(progress.pulled_from)
    }

    /// Whether [`Self::save_starts`] has work.
    pub(crate) fn has_new_start(&self) -> bool {
        self.lock().has_new_start
    }

    /// Removes [`UNKNOWN_READERS`] from a topic.
    pub(crate) fn note_readers_known(&self, topic: &str) {
        let mut state = self.lock();
        if let Some(groups) = state.topics.get_mut(topic)
            && groups.remove(UNKNOWN_READERS).is_some()
        {
            if groups.is_empty() {
                state.topics.remove(topic);
            }
            state.by_group.remove(topic, UNKNOWN_READERS);
            state.note(topic, UNKNOWN_READERS);
            state.step();
        }
    }
}
