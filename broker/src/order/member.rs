//! What every master of such a topic does: it takes plans over and reports on its own queues.
//!
//! **Invariant:** the ends of a part are noted while no send is between its check and its append, and are in the log
//! before any message of the next part.

use rmq_protocol::{
    body::{PERM_WRITE, TopicConfig},
    lite::is_parent,
    order::{KeptOrder, OrderPlan, OrderReport},
};
use rmq_types::system;

use super::{Orders, barrier};
use crate::{
    pop,
    shared::{Capability, Failure, Tally, readers::readable_queues},
};

/// How long a remoting producer counts after its last send.
const REMOTING_MILLIS: i64 = 600_000;
/// Until a master has watched the sends for so long, every connected remoting producer counts.
const WATCH_MILLIS: i64 = 60_000;

impl Orders {
    /// Takes over the plan that `choose` derives from the stored state. Returns whether that changed anything.
    pub(super) fn adopt(
        &self,
        topic: &str,
        choose: impl FnOnce(&KeptOrder) -> Result<OrderPlan, Failure>,
    ) -> Result<bool, Failure> {
        let (shared, _one_at_a_time) = (&self.shared, self.adopting.lock());
        let own = self.stored(topic);
        let plan = choose(&own)?;
        if plan <= own.plan {
            return Ok(false);
        }
        shared.role.check_leads()?;
        shared.role.require(Capability::KeepOrder)?;
        let mut ends = Vec::new();
        if barrier::crosses(&own.plan, &plan) && shared.tables.topics().contains(topic) {
            shared.edit_order(topic, |it| it.is_held = true)?;
            drop(shared.writes.ordered.in_progress.write());
            let count = shared.tables.topic(topic)?.read_queue_nums.unsigned_abs();
            ends.extend((0..count).map(|id| shared.volume_bounds(topic, id).next));
        }
        let now = shared.now();
        // It also finishes the work if a write fails from here on.
        self.scheduler.wake();
        if !shared.edit_order(topic, |it| barrier::adopt(it, &plan, &ends, now.millis()))? {
            return Ok(false);
        }
        shared.edit_order(topic, |it| it.is_held = own.is_held)?;
        if own.plan.list.version == 0 {
            *self.watched_since.lock() = now;
        }
        if plan.list != own.plan.list {
            tracing::info!(topic, list = ?plan.list, "a new list of queues is in force");
        }
        pop::answer_waiting(&self.pops, topic);
        self.scheduler.wake();
        Ok(true)
    }

    /// No other group has a later plan.
    pub(super) fn release(&self, topic: &str) -> Result<(), Failure> {
        let _not_while_ends_are_noted = self.adopting.lock();
        if self.shared.edit_order(topic, |it| it.is_held = false)? {
            pop::answer_waiting(&self.pops, topic);
        }
        Ok(())
    }

    /// Gates a consumer group again before its offsets are reset, until the leader has seen the new ones.
    pub(crate) fn before_reset(&self, topic: &str, group: &str) -> Result<(), Failure> {
        if self.stored(topic).plan.cleared.contains_key(group) {
            self.shared.edit_order(topic, |it| {
                if it.plan.cleared.contains_key(group) {
                    it.reset.insert(group.to_owned());
                }
            })?;
        }
        Ok(())
    }

    pub(super) fn report(&self, topic: &str) -> Result<OrderReport, Failure> {
        let (shared, term) = (&self.shared, self.shared.role.term());
        shared.role.check_leads()?;
        shared.role.check_tables_complete()?;
        shared.role.require(Capability::KeepOrder)?;
        let Some(config) = shared.tables.topics().get(topic) else {
            return Ok(OrderReport::default());
        };
        let perm = config.perm & shared.settings.get().broker_permission.get() as i32;
        let mut report = OrderReport {
            order: config.kept_order.as_deref().cloned(),
            readable: readable_queues(&config).unsigned_abs(),
            writable: config.write_queue_nums.unsigned_abs() * u32::from(perm & PERM_WRITE != 0),
            has_remoting_producers: self.has_remoting_producers(topic),
            ..OrderReport::default()
        };
        if let Some(order) = &config.kept_order {
            if order.plan.is_closed {
                drop(shared.writes.ordered.in_progress.write());
            }
            self.add_progress(&config, order, &mut report)?;
        }
        shared.wait_until_kept(term)?;
        Ok(report)
    }

    fn add_progress(
        &self,
        config: &TopicConfig,
        order: &KeptOrder,
        report: &mut OrderReport,
    ) -> Result<(), Failure> {
        let (shared, topic) = (&self.shared, config.topic_name.as_str());
        let counts_lite = order.plan.wanted.is_some() && is_parent(&config.attributes);
        if shared.reads.damage.is_short() || (counts_lite && shared.store.light_state().rebuilding)
        {
            return Err(Failure::system("its master cannot count its messages yet"));
        }
        // Nobody can finish a queue that has left the list and is closed to reads.
        let count = report.readable.max(config.write_queue_nums.unsigned_abs());
        let bounds: Vec<_> = shared.estimate(|queues| {
            let of = |id| (queues.min(topic, id), shared.volume_bounds(topic, id).next);
            (0..count)
                .filter(|_| !order.ends.is_empty())
                .map(of)
                .collect()
        });
        let left = |id: u32, from: i64, end: i64| {
            let (min, next) = bounds.get(id as usize).copied().unwrap_or_default();
            end.min(next) - from.max(min)
        };
        report.stranger = barrier::progress(order, |id, end| left(id, 0, end));
        for group in shared.readers_of(topic) {
            let progress = barrier::progress(order, |id, end| {
                let (_, offset) = (shared.tables.offsets()).reset_pending(topic, &group, id as i32);
                left(id, offset.unwrap_or(0), end)
            });
            report.readers.insert(group, progress);
        }
        if counts_lite {
            let mut tally = Tally::new(Some(topic), 0..u32::MAX);
            self.lite.add_holdings(&mut tally);
            for held in tally.finish().items {
                let group = held.group.unwrap_or_else(|| system::LMQ_PREFIX.to_owned());
                *report.lite.entry(group).or_default() += held.messages.unwrap_or(0);
            }
        }
        Ok(())
    }

    fn has_remoting_producers(&self, topic: &str) -> bool {
        let (shared, now) = (&self.shared, self.shared.now());
        let last = shared.writes.ordered.remoting.lock().get(topic).copied();
        let is_early = now.since(*self.watched_since.lock()) < WATCH_MILLIS;
        let producers = shared.sessions.producers();
        last.is_some_and(|it| now.since(it) < REMOTING_MILLIS)
            || (is_early && (producers.iter()).any(|it| it.0 != system::INNER_PRODUCER_GROUP))
    }
}
