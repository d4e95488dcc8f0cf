//! The pending timer messages of all brokers by due time, and recalling one.

use std::collections::BTreeMap;

use rmq_admin::{Gap, RecallError, TimerQuery};
use rmq_protocol::{
    body::{PendingTimer, PendingTimers, TimerBucket},
    timer::RecallHandle,
};
use rmq_types::Timestamp;
use serde::Serialize;

use super::query;
use crate::frame::{CommandLine, Context, Error, Outcome, Plan, Result, View};

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Timers {
    total: u64,
    unindexed: u64,
    buckets: Vec<TimerBucket>,
    topics: BTreeMap<String, u64>,
    timers: Vec<PendingTimer>,
    next_from: Option<i64>,
    /// More timers are due at one instant than fit on a page, and the next page skips them.
    truncated: bool,
    gaps: Vec<Gap>,
    command: Option<CommandLine>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Timer {
    topic: String,
    broker: String,
    unique_id: String,
    due_at: i64,
}

pub(super) async fn show(cx: Context) -> Result<View> {
    let limit = query::limit(&cx)?;
    let query = TimerQuery {
        topic: cx.parse("topic")?,
        due_from: cx.time("from")?,
        max: limit + 1,
    };
    let answers = cx.admin().pending_timers(&cx.scope(), &query).await?;
    if answers.successes().next().is_none() {
        Error::unless_permitted(&answers.gaps())?;
    }
    let command = query
        .topic
        .iter()
        .fold(CommandLine::new("timer list"), CommandLine::arg);
    let mut view = Timers {
        gaps: answers.gaps(),
        command: Some(command.optional("--from", query.due_from.map(Timestamp::millis))),
        ..Timers::default()
    };
    for (_, pending) in answers.successes() {
        view.add(pending);
    }
    view.end_page(limit.into());
    Ok(View::new("waiting/timers.html", &view))
}

impl Timers {
    fn add(&mut self, pending: &PendingTimers) {
        self.total += pending.total();
        self.unindexed += pending.unindexed;
        for (topic, count) in &pending.topics {
            *self.topics.entry(topic.clone()).or_default() += count;
        }
        for bucket in &pending.buckets {
            match self
                .buckets
                .iter_mut()
                .find(|sum| sum.within_seconds == bucket.within_seconds)
            {
                Some(sum) => sum.count += bucket.count,
                None => self.buckets.push(*bucket),
            }
        }
        self.timers.extend_from_slice(&pending.messages);
    }

    /// Pages are addressed by due time, so a page ends between two instants if it can.
    fn end_page(&mut self, limit: usize) {
        self.timers.sort_by_key(|timer| timer.due_at);
        let Some(next) = self.timers.get(limit).map(|timer| timer.due_at) else {
            return;
        };
        let earlier = self.timers.partition_point(|timer| timer.due_at < next);
        self.truncated = earlier == 0;
        self.timers
            .truncate(if self.truncated { limit } else { earlier });
        self.next_from = Some(next.saturating_add(self.truncated.into()));
    }
}

pub(super) async fn recall(cx: Context) -> Result<Plan> {
    let handle: String = cx.require("handle")?;
    let decoded = RecallHandle::decode(&handle).map_err(Error::invalid)?;
    let timer = Timer {
        topic: decoded.topic,
        broker: decoded.broker_name,
        unique_id: decoded.unique_key,
        due_at: decoded.slot.due(),
    };
    let plan = Plan::new("timer.recall", "waiting/recall.html", &timer)
        .subject(&timer.unique_id)
        .command(CommandLine::new("timer recall").arg(&handle));
    Ok(plan.apply(async move {
        match cx.admin().recall(&handle).await {
            Ok(_) => Ok(Outcome::new(&timer)),
            Err(RecallError::Handle(error)) => Err(Error::invalid(error)),
            Err(RecallError::Target(error)) => Err(error.into()),
            Err(RecallError::Broker(error)) => Err(super::refusal(&error)),
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_ends_between_two_instants_or_says_that_it_is_truncated() {
        for (times, shown, next_from, truncated) in [
            (&[2, 1][..], 2, None, false),
            (&[3, 1, 2], 2, Some(3), false),
            (&[2, 1, 2], 1, Some(2), false),
            (&[1, 1, 1], 2, Some(2), true),
        ] {
            let timers = times.iter().map(|&due_at| PendingTimer {
                due_at,
                ..PendingTimer::default()
            });
            let mut page = Timers {
                timers: timers.collect(),
                ..Timers::default()
            };
            page.end_page(2);
            assert_eq!(
                (page.timers.len(), page.next_from, page.truncated),
                (shown, next_from, truncated)
            );
        }
    }
}
