//! The decisions of the barrier, without IO or a clock.
//!
//! **Invariant:** a list opens only when every broker group of it and of the one before has reported the closed plan.
//! A consumer group is cleared for a part only when all have reported that it has finished the earlier ones.

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::order::{
    ATTRIBUTE, KeptOrder, OrderBlocker, OrderChange, OrderPhase, OrderPlan, OrderReport,
    OrderStatus, PAUSE_MILLIS, PartProgress, QueueCounts,
};

/// How long a closed list waits for lite consumers and transactions before it opens again.
pub(super) const CLOSED_WAIT_MILLIS: i64 = 300;
/// The blocker that stands for open transactions. It is reported with the lite topics.
pub(super) const TRANSACTIONS: &str = "%TRANSACTIONS%";

pub(super) fn leader(plan: &OrderPlan) -> Option<&str> {
    plan.list.queues.keys().next().map(String::as_str)
}

/// The broker groups that a plan concerns.
pub(super) fn members(plan: &OrderPlan) -> BTreeSet<String> {
    let lists = plan.wanted.iter().chain([&plan.list.queues]);
    let listed = lists.flat_map(BTreeMap::keys);
    listed.chain(&plan.former).cloned().collect()
}

/// Whether a barrier lies between two plans. The first list has none.
pub(super) fn crosses(own: &OrderPlan, plan: &OrderPlan) -> bool {
    plan.list.version > 1 && plan.list > own.list
}

/// Takes a plan over unless it is outdated. `ends` are those of the queues, which no send can move now.
pub(super) fn adopt(order: &mut KeptOrder, plan: &OrderPlan, ends: &[i64], now: i64) {
    if *plan < order.plan {
        return;
    }
    if order.plan.list.fixed_at != plan.list.fixed_at {
        (order.plan, order.ends) = Default::default();
    }
    if crosses(&order.plan, plan) {
        // A group that has missed versions has no messages in their parts.
        let parts = BTreeSet::from([order.plan.list.version.max(1), plan.list.version - 1]);
        (order.ends).extend(parts.into_iter().map(|part| (part, ends.to_vec())));
        order.paused_until = now + PAUSE_MILLIS;
    }
    order.plan = plan.clone();
    order.ends.retain(|(part, _)| *part >= plan.floor);
    order.reset.retain(|it| plan.cleared.contains_key(it));
}

/// How often a master compares a plan that all are known to have with the other broker groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    Never,
    /// Only to notice that the old part has aged or expired.
    Rarely,
    EachRound,
}

/// The pace of the broker group `name`. `is_awaited`: a consumer group may be waiting for the next plan.
pub(super) fn pace(order: &KeptOrder, name: &str, is_awaited: bool) -> Pace {
    let plan = &order.plan;
    let is_changing = plan.wanted.is_some() || plan.is_draining;
    let has_old_part = plan.floor < plan.list.version;
    let leads = leader(plan) == Some(name);
    let is_listed = plan.list.queues.contains_key(name);
    // Nobody tells a group outside the list when it is no longer needed.
    let must_ask = leads || !is_listed;
    let is_urgent = (is_changing && must_ask) || (has_old_part && is_awaited && !plan.is_draining);
    if order.is_held || is_urgent {
        Pace::EachRound
    } else if (is_listed && has_old_part) || plan.former.contains(name) {
        Pace::Rarely
    } else {
        Pace::Never
    }
}

/// The progress of a consumer group that has `left(queue, end)` messages before an offset.
pub(super) fn progress(order: &KeptOrder, left: impl Fn(u32, i64) -> i64) -> PartProgress {
    let (mut part, mut messages) = (order.plan.list.version, 0);
    for (earlier, ends) in &order.ends {
        let each = (0..).zip(ends).map(|(id, end)| left(id, *end).max(0));
        messages = each.sum::<i64>().unsigned_abs();
        if messages > 0 {
            part = part.min(*earlier);
        }
    }
    PartProgress { part, messages }
}

/// The leader's plan after an administrator's request.
pub(super) fn wish(plan: &OrderPlan, change: OrderChange, is_lite: bool) -> OrderPlan {
    let mut next = plan.clone();
    next.step = plan.step.saturating_add(1);
    if let Some(wanted) = change.wanted {
        next.wanted = Some(wanted).filter(|it| *it != plan.list.queues);
    }
    if let Some(name) = change.give_up.filter(|it| !next.former.remove(it)) {
        // Lite topics and transactions block a change before it begins.
        let ahead = u64::from((is_lite || name == TRANSACTIONS) && next.wanted.is_some());
        (next.given_up).insert(name, plan.list.version.saturating_add(ahead));
    }
    next
}

/// What the broker groups have responded to a plan.
pub(super) struct Survey {
    pub(super) plan: OrderPlan,
    pub(super) reports: BTreeMap<String, OrderReport>,
    /// A sentence for each group that has not responded.
    pub(super) silent: Vec<String>,
}

impl Survey {
    fn kept(&self) -> impl Iterator<Item = (&OrderReport, &KeptOrder)> {
        (self.reports.values()).filter_map(|it| Some((it, it.order.as_ref()?)))
    }

    pub(super) fn latest(&self) -> &OrderPlan {
        let plans = self.kept().map(|(_, it)| &it.plan);
        plans.fold(&self.plan, Ord::max)
    }

    /// The queues that producers see without a list.
    pub(super) fn writable(&self) -> QueueCounts {
        let open = self.reports.iter().filter(|(_, it)| it.writable > 0);
        open.map(|(name, it)| (name.clone(), it.writable)).collect()
    }

    /// Why the first or the next list cannot be served.
    pub(super) fn obstacles(&self) -> Vec<String> {
        let target = match &self.plan.wanted {
            _ if self.plan.list.version == 0 => &self.writable(),
            Some(wanted) => wanted,
            None => &self.plan.list.queues,
        };
        let unready = target.iter().filter_map(|(name, count)| {
            let report = self.reports.get(name)?;
            (report.order.is_none() || report.readable < *count).then(|| {
                format!("broker group {name} needs the topic with {ATTRIBUTE}=true and {count} readable queues")
            })
        });
        let none = (target.is_empty()).then(|| "the topic has no writable queue".to_owned());
        (self.silent.iter().cloned().chain(unready).chain(none)).collect()
    }

    /// Each consumer group's progress over all broker groups that have responded.
    fn readers(&self) -> BTreeMap<&String, PartProgress> {
        let plan = &self.plan;
        let known = plan.cleared.keys().filter(|_| !self.silent.is_empty());
        let names = self.kept().flat_map(|(it, _)| it.readers.keys());
        let mut readers = BTreeMap::new();
        let given_up = plan.given_up.keys().filter(|it| *it != TRANSACTIONS);
        for group in names.chain(known).chain(given_up) {
            let (mut part, mut messages) = (plan.list.version, 0_u64);
            for (report, _) in self.kept() {
                let own = report.readers.get(group).unwrap_or(&report.stranger);
                (part, messages) = (part.min(own.part), messages.saturating_add(own.messages));
            }
            if !self.silent.is_empty() {
                part = part.min(*plan.cleared.get(group).unwrap_or(&plan.floor));
            }
            part = part.max(*plan.given_up.get(group).unwrap_or(&0));
            readers.insert(group, PartProgress { part, messages });
        }
        readers
    }

    /// Whether every consumer group is known to be cleared for the newest part.
    pub(super) fn is_at_rest(&self) -> bool {
        let is_cleared =
            |group: &String| self.plan.cleared.get(group) == Some(&self.plan.list.version);
        self.silent.is_empty()
            && self.kept().all(|(report, order)| {
                order.reset.is_empty() && report.readers.keys().all(is_cleared)
            })
    }

    /// After a finished change, the consumer groups that need not wait for the silent broker groups, because those will
    /// give them nothing of the old part. `last` has the latest report of each broker group.
    ///
    /// A report that a group had finished does not count, for its offsets may have been reset since.
    pub(super) fn passing(&self, last: &BTreeMap<String, OrderReport>) -> BTreeSet<String> {
        let plan = &self.plan;
        if self.silent.is_empty() || plan.is_draining {
            return BTreeSet::new();
        }
        let is_done = |it: &PartProgress| it.part == plan.list.version;
        let is_current = |it: &&OrderReport| {
            it.order
                .as_ref()
                .is_some_and(|it| it.plan.list == plan.list)
        };
        let passes = |group: &&String| {
            let mut newcomers = self.reports.values().filter_map(|it| it.newcomers.as_ref());
            let began_later = newcomers.any(|it| it.beyond_barrier.contains(*group));
            let skips = |report: &OrderReport| {
                began_later
                    && report.newcomers.as_ref().is_some_and(|it| it.skip_old_part)
                    && report.readers.get(*group).is_none_or(is_done)
            };
            let mut holders = plan.list.queues.keys().chain(&plan.former);
            holders.all(|name| match self.reports.get(name) {
                Some(report) => is_done(report.readers.get(*group).unwrap_or(&report.stranger)),
                None => last
                    .get(name)
                    .filter(is_current)
                    .is_some_and(|it| is_done(&it.stranger) || skips(it)),
            })
        };
        let groups = self.reports.values().flat_map(|it| it.readers.keys());
        groups.filter(passes).cloned().collect()
    }

    fn unread_lite(&self) -> impl Iterator<Item = (&String, &u64)> {
        let all = self.reports.values().flat_map(|it| &it.lite);
        all.filter(|(group, _)| self.plan.given_up.get(*group) <= Some(&self.plan.list.version))
    }

    /// The leader's next plan, if it differs. This master has seen the list closed for `closed_millis`.
    pub(super) fn next(&self, closed_millis: i64) -> Option<OrderPlan> {
        let (mut next, readers) = (self.plan.clone(), self.readers());
        let version = next.list.version;
        if self.silent.is_empty() {
            let oldest = self.kept().map(|(it, _)| it.stranger.part).min();
            next.floor = next.floor.max(oldest.unwrap_or(version));
            next.is_draining &= readers.values().any(|it| it.part < version);
            next.given_up.retain(|_, part| *part > next.floor);
            let serves = |it: &OrderReport| it.stranger.messages > 0;
            (next.former).retain(|name| self.reports.get(name).is_some_and(serves));
        }
        let is_reset = |group: &String| self.kept().any(|(_, it)| it.reset.contains(group));
        next.cleared = (readers.into_iter())
            .filter(|(group, it)| it.part > next.floor && !is_reset(group))
            .map(|(group, it)| (group.clone(), it.part))
            .collect();
        let is_read = self.unread_lite().next().is_none();
        if !next.is_closed {
            next.is_closed = next.wanted.is_some()
                && !next.is_draining
                && is_read
                && self.obstacles().is_empty();
        } else if !is_read {
            // A message came between the last look and the closing, and its reader may never come.
            next.is_closed = closed_millis < CLOSED_WAIT_MILLIS;
        } else if !self.silent.is_empty() {
            // By then no client has a route that a former master of this group announced and did not replicate.
            next.is_closed = closed_millis < PAUSE_MILLIS;
        } else if let Some(wanted) = next.wanted.take() {
            let before = std::mem::replace(&mut next.list.queues, wanted);
            next.former.extend(before.into_keys());
            next.former.retain(|it| !next.list.queues.contains_key(it));
            next.list.version = version.saturating_add(1);
            (next.is_closed, next.is_draining) = (false, true);
        }
        let step = next.step.saturating_add(1);
        (next != self.plan).then_some(OrderPlan { step, ..next })
    }

    pub(super) fn waits_for(&self, name: &str) -> bool {
        (self.plan.former.contains(name) && !self.reports.contains_key(name))
            || self.status(0).blockers.iter().any(|it| it.group == name)
    }

    pub(super) fn status(&self, now: i64) -> OrderStatus {
        let plan = &self.plan;
        let mut left: BTreeMap<_, _> = (self.readers().into_iter())
            .filter(|(_, it)| it.part < plan.list.version)
            .map(|(group, it)| (group.clone(), it.messages))
            .collect();
        for (group, messages) in self.unread_lite() {
            let sum = left.entry(group.clone()).or_default();
            *sum = sum.saturating_add(*messages);
        }
        let paused_until = self
            .kept()
            .filter(|(it, _)| it.writable > 0)
            .map(|(_, it)| it.paused_until)
            .fold(now, i64::max);
        let blocker = |(group, messages)| OrderBlocker { group, messages };
        OrderStatus {
            phase: match plan.wanted {
                _ if plan.list.version == 0 => OrderPhase::Fixing,
                _ if plan.is_closed || self.kept().any(|(_, it)| it.is_held) => OrderPhase::Closing,
                _ if plan.is_draining => OrderPhase::Draining,
                Some(_) => OrderPhase::Waiting,
                None => OrderPhase::Stable,
            },
            version: plan.list.version,
            queues: plan.list.queues.clone(),
            wanted: plan.wanted.clone(),
            blockers: left.into_iter().map(blocker).collect(),
            waits_for: self.obstacles(),
            has_remoting_producers: self.reports.values().any(|it| it.has_remoting_producers),
            pause_millis_left: paused_until.abs_diff(now),
        }
    }
}
