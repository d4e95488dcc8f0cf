//! What every master of such a topic does: it takes plans over and reports on its own queues.
//!
//! **Invariant:** the ends of a part are noted while no send is between its check and its append, and are in the log
//! before any message of the next part.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use rmq_protocol::{
    body::{PERM_WRITE, TopicConfig},
    lite::is_parent,
    order::{KeptOrder, Newcomers, OrderPlan, OrderReport, PAUSE_MILLIS},
};
use rmq_store::{Patience, ReadRequest};
use rmq_types::system;

use super::{Orders, barrier};
use crate::{
    pop,
    shared::{
        Capability, Failure, Filter, Tally, change_log, order::old_end, readers::readable_queues,
        session::Found,
    },
};

/// How long a remoting producer counts after its last send.
const REMOTING_MILLIS: i64 = 600_000;
/// Until a master has watched the sends for so long, every connected remoting producer counts.
const WATCH_MILLIS: i64 = 60_000;
/// Reads of one queue for one report. The next report goes on from there.
const SCANS_MAX: usize = 64;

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
        shared.role.require(Capability::Native, "keepOrder")?;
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
        if plan.list != own.plan.list {
            tracing::info!(topic, list = ?plan.list, "a new list of queues is in force");
        }
        pop::complete_long_polls(&self.pops, topic);
        self.scheduler.wake();
        Ok(true)
    }

    /// No other group has a later plan.
    pub(super) fn release(&self, topic: &str) -> Result<(), Failure> {
        let _not_while_ends_are_noted = self.adopting.lock();
        if self.shared.edit_order(topic, |it| it.is_held = false)? {
            pop::complete_long_polls(&self.pops, topic);
        }
        Ok(())
    }

    /// Whether a reset to these offsets, which are those of `time` if it has one, may lead into an earlier part here or
    /// on another broker group. A negative time is the end of the queues.
    pub(crate) fn reaches_old_part(
        &self,
        topic: &str,
        targets: &BTreeMap<i32, i64>,
        time: Option<i64>,
    ) -> bool {
        let order = self.stored(topic);
        let changed_at = order.paused_until - PAUSE_MILLIS;
        let is_later = time.is_some_and(|it| it < 0 || it > changed_at);
        targets.iter().any(|(queue, target)| {
            let end = old_end(&order, *queue);
            *target < end || (*target == end && !is_later)
        })
    }

    /// Gates a consumer group again before its offsets are reset, until the leader has seen the new ones.
    pub(crate) fn before_reset(&self, topic: &str, group: &str) -> Result<(), Failure> {
        self.withdraw_pass(topic, group);
        if self.stored(topic).plan.cleared.contains_key(group) {
            self.shared.edit_order(topic, |it| {
                if it.plan.cleared.contains_key(group) {
                    it.reset.insert(group.to_owned());
                }
            })?;
            self.shared.note_held_back(topic);
        }
        Ok(())
    }

    pub(super) fn withdraw_pass(&self, topic: &str, group: &str) {
        if let Some(pass) = self.shared.reads.ordered.passes.lock().get_mut(topic) {
            pass.groups.remove(group);
            pass.resets += 1;
        }
    }

    /// To be read before the survey that [`Self::grant_passes`] relies on.
    pub(super) fn count_resets(&self, topic: &str) -> u64 {
        let mut passes = self.shared.reads.ordered.passes.lock();
        passes.entry(topic.to_owned()).or_default().resets
    }

    /// Lets exactly these groups through the barrier of a plan, unless there has been another reset.
    pub(super) fn grant_passes(
        &self,
        topic: &str,
        plan: &OrderPlan,
        groups: BTreeSet<String>,
        resets: u64,
    ) {
        let mut passes = self.shared.reads.ordered.passes.lock();
        let Some(pass) = passes.get_mut(topic).filter(|it| it.resets == resets) else {
            return;
        };
        let has_new = groups
            .difference(&pass.groups)
            .any(|it| !plan.cleared.contains_key(it));
        pass.list.clone_from(&plan.list);
        pass.groups = groups;
        drop(passes);
        if has_new {
            pop::complete_long_polls(&self.pops, topic);
        }
    }

    pub(super) fn report(&self, topic: &str) -> Result<OrderReport, Failure> {
        let (shared, term) = (&self.shared, self.shared.role.term());
        shared.role.check_leads()?;
        shared.role.check_tables_complete()?;
        shared.role.require(Capability::Native, "keepOrder")?;
        let Some(config) = shared.tables.topics().get(topic) else {
            return Ok(OrderReport::default());
        };
        let perm = config.perm & shared.settings.get().broker_permission.get() as i32;
        let mut report = OrderReport {
            order: config.kept_order.as_deref().cloned(),
            readable: readable_queues(&config).unsigned_abs(),
            writable: config.write_queue_nums.unsigned_abs() * u32::from(perm & PERM_WRITE != 0),
            ..OrderReport::default()
        };
        if let Some(order) = &config.kept_order {
            if order.plan.is_closed {
                drop(shared.writes.ordered.in_progress.write());
            }
            report.has_remoting_producers = config.write_queue_nums > 0
                && self.has_remoting_producers(topic, order.plan.list.fixed_at);
            self.add_progress(&config, order, &mut report)?;
            self.save_starts(&config, order, &report);
            self.save_progress(&config, order, &report)?;
            if order.plan.wanted.is_some() {
                self.add_transactions(topic, &order.plan, &mut report)?;
            }
        }
        shared.wait_until_kept(term)?;
        Ok(report)
    }

    /// Stores the position of each group that began after the old part of a queue. It may never commit there, and
    /// would seem to have all of that part left after a restart or a failover.
    fn save_starts(&self, config: &TopicConfig, order: &KeptOrder, report: &OrderReport) {
        let topic = config.topic_name.as_str();
        let offsets = self.shared.tables.offsets();
        let mut has_changed = false;
        for group in report.readers.keys().filter(|_| !order.ends.is_empty()) {
            let start = |queue: i32| {
                let end = Some(old_end(order, queue)).filter(|it| *it > 0)?;
                let from = offsets.offset_or_start(topic, group, queue)?;
                let next = self.shared.volume_bounds(topic, queue.unsigned_abs()).next;
                (from >= end).then_some((queue, from.min(next)))
            };
            let starts: Vec<_> = (0..config.read_queue_nums).filter_map(start).collect();
            has_changed |= offsets.start_at(topic, group, starts);
        }
        if has_changed {
            change_log::replicate_progress(&self.shared);
            if let Err(error) = offsets.flush(self.shared.now()) {
                tracing::warn!(%error, "cannot save where a consumer group begins; will retry");
            }
        }
    }

    /// A transaction commits to a queue of the list under which it began, so it must end before the next list opens.
    fn add_transactions(
        &self,
        topic: &str,
        plan: &OrderPlan,
        report: &mut OrderReport,
    ) -> Result<(), Failure> {
        // A busy topic always has young ones. They can end while the list is closed.
        let age_min = (!plan.is_closed).then_some(barrier::CLOSED_WAIT_MILLIS);
        let open = self.transactions.count_open(topic, age_min)?;
        if open > 0 {
            report.lite.insert(barrier::TRANSACTIONS.to_owned(), open);
        }
        Ok(())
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
        // Nobody can finish a queue that was drained and closed, but a pause of reads must not lift the barrier.
        let is_needed =
            order.plan.is_draining || config.write_queue_nums > 0 || report.readable > 0;
        let count = config.read_queue_nums.unsigned_abs() * u32::from(is_needed);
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
                let offset = (shared.tables.offsets()).offset_or_start(topic, &group, id as i32);
                let from = offset.unwrap_or(0);
                match left(id, from, end) {
                    ..=0 => 0,
                    _ => left(id, self.first_wanted((topic, &group, id), from..end), end),
                }
            });
            report.readers.insert(group, progress);
        }
        let is_beyond = |group: &&String| {
            let mut listed = (0..config.write_queue_nums).zip(&bounds);
            listed.any(|(id, (min, next))| {
                let offset = shared.tables.offsets().offset_or_start(topic, group, id);
                // Expiry moves a group too, but only to the first retained message.
                offset.is_some_and(|it| it.min(*next) > old_end(order, id).max(*min))
            })
        };
        report.newcomers = Some(Newcomers {
            skip_old_part: shared.newcomers_skip_old_part(config, order),
            beyond_barrier: report.readers.keys().filter(is_beyond).cloned().collect(),
        });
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

    /// Skips what the group's filter rejects, which Java's lite pull consumer never commits.
    fn first_wanted(&self, (topic, group, id): (&str, &str, u32), unread: Range<i64>) -> i64 {
        let (shared, key) = (&self.shared, (topic.to_owned(), group.to_owned(), id));
        let known = self.rejected.lock().get(&key).cloned();
        let mut offset = known
            .filter(|it| it.contains(&unread.start))
            .map_or(unread.start, |it| it.end);
        let Found::Yes(asked) = shared.sessions.consumers().subscription(group, topic) else {
            return offset;
        };
        let filter = match shared.filter(&asked.expression_type, &asked.sub_string) {
            Ok(Filter::All) | Err(_) => return unread.start,
            Ok(filter) => filter,
        };
        for _ in 0..SCANS_MAX {
            let request = ReadRequest {
                topic,
                queue_id: id,
                offset,
                max_messages: 1,
                max_bytes: usize::MAX,
                filter: &|code| filter.may_match(code),
            };
            let outcome = shared.read_filtered(&request, &filter, Patience::Waits);
            let next = *outcome.queue_offsets.first().unwrap_or(&outcome.next);
            if next <= offset || offset >= unread.end {
                break;
            }
            offset = next;
        }
        self.rejected.lock().insert(key, unread.start..offset);
        offset
    }

    fn has_remoting_producers(&self, topic: &str, fixed_at: i64) -> bool {
        let (shared, now) = (&self.shared, self.shared.now());
        let last = shared.writes.ordered.remoting.lock().get(topic).copied();
        let promoted_at = self.promoted_at.lock().millis();
        let watched = now.millis() - promoted_at.max(fixed_at);
        // Producers make themselves known to a new master within one heartbeat.
        if promoted_at > fixed_at && watched < PAUSE_MILLIS {
            return true;
        }
        let is_early = watched < WATCH_MILLIS;
        let producers = shared.sessions.producers();
        last.is_some_and(|it| now.since(it) < REMOTING_MILLIS)
            || (is_early && (producers.iter()).any(|it| it.0 != system::INNER_PRODUCER_GROUP))
    }
}
