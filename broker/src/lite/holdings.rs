//! The unread messages of all light queues, with or without a parent and a subscriber.
//!
//! **Invariant:** they count under their parent, or together under `%LMQ%`, so the list does not grow with their number.

use std::{
    collections::{HashMap, HashSet},
    hash::{BuildHasher as _, RandomState},
};

use rmq_protocol::{body::HoldingKind, lite::Binding};
use rmq_store::LightQueue;
use rmq_types::{light, system};

use super::Lite;
use crate::shared::{Tally, copy::is_for_deleted_topic, light::is_light_group};

impl Lite {
    /// Scans all light queues and their offsets, so not on an I/O thread.
    pub(crate) fn add_holdings(&self, tally: &mut Tally<'_>) {
        let (store, tables) = (&self.shared.store, &self.shared.tables);
        if store.light_queue_count() == 0 {
            return;
        }
        let (offsets, (_, groups)) = (tables.offsets().light(), tables.groups().snapshot());
        let mut wildcards = HashMap::<&str, Vec<&str>>::new();
        for group in &groups {
            if let Some(binding) = Binding::of(&group.attributes).filter(|it| it.wildcard) {
                wildcards
                    .entry(binding.parent)
                    .or_default()
                    .push(&group.group_name);
            }
        }
        // Hashes, because there may be millions of names.
        let (hasher, mut subscribed) = (RandomState::new(), HashSet::new());
        offsets.each_offset(|name, group, offset| {
            let is_named = tables.groups().contains(group) && !system::is_system_group(group);
            if let Some(queue) = store
                .light_queue(name)
                .filter(|_| is_named || is_light_group(group))
            {
                subscribed.insert(hasher.hash_one(name));
                let reason = (HoldingKind::Light, is_named.then_some(group));
                self.add_unread(tally, reason, (name, &queue), offset);
            }
        });
        let mut cursor = Some(0);
        while let Some(at) = cursor {
            cursor = store.light_queues(system::LMQ_PREFIX, at, |name, queue| {
                if let Some(groups) = light::split(name).and_then(|it| wildcards.get(it.0)) {
                    for group in groups.iter().filter(|it| !offsets.contains(name, it)) {
                        self.add_unread(
                            tally,
                            (HoldingKind::Light, Some(group)),
                            (name, &queue),
                            0,
                        );
                    }
                } else if !subscribed.contains(&hasher.hash_one(name)) {
                    self.add_unread(tally, (HoldingKind::LightNoReader, None), (name, &queue), 0);
                }
            });
        }
    }

    fn add_unread(
        &self,
        tally: &mut Tally<'_>,
        (kind, group): (HoldingKind, Option<&str>),
        (name, queue): (&str, &LightQueue),
        offset: i64,
    ) {
        let (shared, from) = (&*self.shared, offset.max(queue.bounds.min));
        if queue.log_end <= shared.store.min_offset() {
            return;
        }
        let listed = tally.listed_as(name);
        match (light::split(name), tally.topic) {
            (Some(_), _) if tally.covers(listed) => {
                let from = shared.shown_from(name, from);
                tally.add(kind, listed, group, queue.bounds.next - from);
            }
            _ if tally.covers(listed) => tally.add(kind, listed, group, queue.bounds.next - from),
            // Each message goes with the topic to which it was sent, and only its record names that.
            (None, Some(topic)) if !shared.store.queues(topic).is_empty() => {
                tally.read(
                    shared,
                    kind,
                    (name, 0, from..queue.bounds.max),
                    |tally, record| {
                        let start = shared
                            .reads
                            .starts
                            .retained_start(record.topic, record.queue_id as u32);
                        if record.queue_offset >= start
                            && !is_for_deleted_topic(&shared.store, record, record.topic)
                        {
                            tally.add(kind, record.topic, group, 1);
                        }
                    },
                );
            }
            _ => {}
        }
    }
}
