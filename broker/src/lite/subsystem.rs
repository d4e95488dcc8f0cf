//! How lite topics follow the life and the role of the broker.

use std::sync::atomic::Ordering;

use rmq_types::light;

use super::{Lite, parent_of};
use crate::{
    files::LoadError,
    metrics::Page,
    shared::{Promotion, Subsystem},
};

impl Subsystem for Lite {
    fn thread_name(&self) -> Option<&'static str> {
        Some("lite")
    }

    fn run(&self) {
        super::upkeep::run(self);
    }

    fn promote(&self, _promotion: &Promotion) -> Result<(), LoadError> {
        self.retire(|_| true);
        self.take_over();
        let now = self.shared.steady().millis();
        self.expiry.leads_since.store(now, Ordering::Relaxed);
        self.scheduler.wake();
        Ok(())
    }

    fn fence(&self) {
        self.hand_over();
    }

    fn demote(&self) {
        self.retire(|_| true);
    }

    fn wake(&self) {
        self.wakes.fetch_add(1, Ordering::AcqRel);
        for cell in self.all_cells() {
            cell.view(super::cell::Group::wake_all);
        }
    }

    fn close(&self) {
        self.hand_over();
    }

    fn topic_deleted(&self, topic: &str) {
        if let Some((parent, _)) = light::split(topic) {
            for cell in self.cells_of(parent).unwrap_or_default().iter() {
                self.with(cell, |group, offsets| group.reset(topic, offsets));
            }
            return;
        }
        self.retire(|cell| *cell.parent == *topic);
        self.expiry.counts.lock().remove(topic);
        self.lags.clear();
    }

    fn group_deleted(&self, group: &str) {
        self.retire(|cell| *cell.group == *group);
        self.lags.clear();
    }

    fn offset_reset(&self, queue: &str, group: &str) {
        let parent = light::split(queue).map(|(parent, _)| parent);
        if parent.is_none() || parent != parent_of(&self.shared.tables, group).as_deref() {
            return;
        }
        // A lite group makes no pull that would take the pending reset.
        let take = || self.shared.tables.offsets().take_reset(queue, group, 0);
        match self.cell(group) {
            Some(cell) => self.with(&cell, |machine, offsets| {
                let _ = take();
                machine.reset(queue, offsets);
            }),
            None => drop(take()),
        }
    }

    fn settings_changed(&self) {
        self.scheduler.wake();
    }

    fn metrics(&self, page: &mut Page) {
        super::metrics::render(page, self);
    }

    fn stop(&self) {
        self.scheduler.stop();
    }
}
