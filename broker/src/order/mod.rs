//! Fixes and changes the list of queues of the topics that keep their order.
//!
//! The state is part of a topic's settings, so it is replicated, archived, registered and deleted with them. Masters
//! offer each other their plan and keep the later one. From their reports the leader derives the next plan
//! (`barrier.rs`): it closes the list, opens the wanted one, and clears each consumer group that has finished the old
//! part. Sends and reads only look at the stored plan (`shared/order.rs`).
//!
//! After a change the masters rest until a read meets the barrier. While one of them is silent, the leader clears nobody,
//! and may itself be the silent one. So each master lets those groups pass that will get no old message from it.
//!
//! **Invariant:** a master shows another only a plan, and progress, that would survive its own crash or failover.

mod barrier;
mod durable;
mod member;
pub(crate) mod requests;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, HashMap},
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::join_all;
use rmq_locks::{Mutex, rank};
use rmq_protocol::{
    order::{KeptOrder, OrderPlan, OrderReport, QueueCounts, SYNC_ORDER, is_kept},
    remoting::{Command, response_code},
};
use rmq_types::Timestamp;

use crate::{
    files::{LoadError, PersistError},
    lite::Lite,
    metrics::{Merge, Page, gauge},
    new_queues::{Masters, NewQueues},
    pop::Pops,
    shared::{Failure, Promotion, Scheduler, Shared, Subsystem},
    transaction::Transactions,
};
use barrier::{Pace, Survey};

const ROUND: Duration = Duration::from_secs(1);
/// The time between rounds while producers or consumers wait for the next plan.
const QUICK_ROUND: Duration = Duration::from_millis(200);
/// The time between rounds for the topics whose change is finished, and whose barrier holds nobody back.
const RARE_ROUND: Duration = Duration::from_mins(5);
/// Tools create a topic on one group after another, so the first list waits until the queues have stayed the same.
const SETTLE: Duration = Duration::from_secs(2);
/// Enough to close, open and announce a list without a break.
const STEPS_MAX: usize = 5;

type Reader = (String, String, u32);

pub(crate) struct Orders {
    shared: Arc<Shared>,
    pops: Arc<Pops>,
    lite: Arc<Lite>,
    transactions: Arc<Transactions>,
    pub(crate) groups: Arc<NewQueues>,
    scheduler: Scheduler,
    /// Held while a plan is taken over.
    adopting: Mutex<(), rank::Operation>,
    /// By topic, consumer group and queue, the offsets after the committed one that the group's filter rejects.
    rejected: Mutex<HashMap<Reader, Range<i64>>>,
    promoted_at: Mutex<Timestamp>,
}

/// What the thread remembers of a topic.
#[derive(Default)]
struct Memory {
    /// The plan that all groups are known to have.
    confirmed: Option<OrderPlan>,
    first_list: Option<(QueueCounts, Instant)>,
    closed_at: Option<Timestamp>,
    /// Until when a consumer group may be waiting for the next plan.
    awaited_until: Option<Instant>,
    /// The latest report of each broker group.
    reports: BTreeMap<String, OrderReport>,
}

impl Memory {
    fn is_awaited(&self) -> bool {
        self.awaited_until > Some(Instant::now())
    }

    fn note(&mut self, survey: &Survey) {
        if survey.silent.is_empty() {
            self.confirmed = Some(survey.plan.clone());
            self.reports.clear();
        }
        self.reports.extend(survey.reports.clone());
        self.awaited_until.take_if(|_| survey.is_at_rest());
    }
}

impl Orders {
    pub(crate) fn new(
        shared: &Arc<Shared>,
        pops: &Arc<Pops>,
        lite: &Arc<Lite>,
        transactions: &Arc<Transactions>,
    ) -> Arc<Self> {
        Arc::new(Self {
            shared: shared.clone(),
            pops: pops.clone(),
            lite: lite.clone(),
            transactions: transactions.clone(),
            groups: Arc::new(NewQueues::new(shared.clone())),
            scheduler: Scheduler::default(),
            adopting: Mutex::default(),
            rejected: Mutex::default(),
            promoted_at: Mutex::new(shared.now()),
        })
    }

    fn all(&self) -> HashMap<String, KeptOrder> {
        let (_, topics) = self.shared.tables.topics().snapshot();
        let kept = topics.iter().filter(|it| is_kept(&it.attributes));
        kept.map(|it| (it.topic_name.clone(), self.stored(&it.topic_name)))
            .collect()
    }

    fn stored(&self, topic: &str) -> KeptOrder {
        let config = self.shared.tables.topics().get(topic);
        *(config.and_then(|it| it.kept_order.clone())).unwrap_or_default()
    }

    /// Another group may have been restored to a later plan.
    pub(crate) fn mark_restored(&self) -> Result<(), PersistError> {
        for topic in self.all().keys() {
            self.shared.edit_order(topic, |it| it.is_held = true)?;
        }
        Ok(())
    }

    fn leads(&self, plan: &OrderPlan) -> bool {
        barrier::leader(plan) == Some(self.shared.identity.name.as_str())
    }

    fn masters(&self) -> Result<Masters, Failure> {
        let masters = self.shared.process.block_on(self.groups.masters());
        masters.ok_or_else(|| Failure::system("no NameServer responds to this broker"))
    }

    /// Offers this group's plan to the others. A master that is silent leaves `masters`, to spare the next topic the wait.
    fn survey(&self, topic: &str, masters: &mut Masters) -> Result<Survey, Failure> {
        let own = self.report(topic)?;
        let KeptOrder { plan, is_held, .. } = own.order.clone().unwrap_or_default();
        let mut names = barrier::members(&plan);
        // A later list may consist of other groups.
        if plan.list.version == 0 || is_held {
            names.extend(masters.keys().cloned());
        }
        names.remove(self.shared.identity.name.as_str());
        // A group that was drained and then removed from the cluster will never respond.
        let is_wanted = |name: &String| plan.wanted.iter().any(|it| it.contains_key(name));
        names.retain(|it| {
            masters.contains_key(it)
                || plan.is_draining
                || !plan.former.contains(it)
                || is_wanted(it)
        });
        let request = Command::request(SYNC_ORDER).with_ext("topic", topic.to_owned());
        let request = request.with_body(plan.to_json());
        let calls = names.iter().map(|name| {
            let (master, request) = (masters.get(name).cloned().flatten(), request.clone());
            async move { self.groups.call(&master?, request).await }
        });
        let responses = self.shared.process.block_on(join_all(calls));
        let mut survey = Survey {
            plan,
            reports: [(self.shared.identity.name.to_string(), own)].into(),
            silent: Vec::new(),
        };
        for (name, response) in names.into_iter().zip(responses) {
            if let (None, Some(master)) = (&response, masters.get_mut(&name)) {
                *master = None;
            }
            match read_report(response) {
                Ok(report) => drop(survey.reports.insert(name, report)),
                Err(why) => survey.silent.push(format!("broker group {name} {why}")),
            }
        }
        Ok(survey)
    }

    /// Returns whether there is a new plan, which the others must hear of at once.
    fn step(
        &self,
        topic: &str,
        masters: &mut Masters,
        memory: &mut Memory,
    ) -> Result<bool, Failure> {
        let resets = self.count_resets(topic);
        let survey = self.survey(topic, masters)?;
        let plan = &survey.plan;
        if survey.latest() != plan {
            return self.adopt(topic, |_| Ok(survey.latest().clone()));
        }
        memory.note(&survey);
        self.grant_passes(topic, plan, survey.passing(&memory.reports), resets);
        if survey.silent.is_empty() {
            self.release(topic)?;
        }
        let now = self.shared.now();
        memory.closed_at = (plan.is_closed).then(|| memory.closed_at.unwrap_or(now));
        let next = if plan.list.version == 0 {
            first_plan(&survey, memory, now).filter(|it| self.leads(it))
        } else {
            let closed_for = memory
                .closed_at
                .map_or(0, |it| now.since(it.max(*self.promoted_at.lock())));
            survey.next(closed_for).filter(|_| self.leads(plan))
        };
        self.adopt(topic, |own| {
            let next = next.filter(|_| own.plan == *plan && !own.is_held);
            Ok(next.unwrap_or_else(|| own.plan.clone()))
        })
    }

    /// The round for the topics that are compared rarely is due after `rare_in`.
    fn round(&self, memories: &mut HashMap<String, Memory>, rare_in: Duration) {
        let all = self.all();
        let name = self.shared.identity.name.as_str();
        let mut masters = None;
        let reads = &self.shared.reads.ordered;
        for (topic, time) in reads.awaited.lock().drain() {
            let memory = memories.entry(topic).or_default();
            memory.awaited_until = memory.awaited_until.max(Some(Instant::now() + time));
            memory.confirmed = None;
        }
        memories.retain(|topic, _| all.contains_key(topic));
        reads
            .passes
            .lock()
            .retain(|topic, _| all.contains_key(topic));
        for (topic, order) in all {
            let memory = memories.entry(topic.clone()).or_default();
            let pace = barrier::pace(&order, name, memory.is_awaited());
            let KeptOrder { plan, is_held, .. } = order;
            let is_known = plan.list.version > 0 && memory.confirmed.as_ref() == Some(&plan);
            match pace {
                Pace::Never if is_known => continue,
                Pace::Rarely if is_known && !rare_in.is_zero() => {
                    self.scheduler.wake_in(rare_in);
                    continue;
                }
                _ => {}
            }
            self.scheduler.wake_in(ROUND);
            if !self.shared.role.is_in_office() {
                return;
            }
            let Ok(masters) = masters.get_or_insert_with(|| self.masters()) else {
                return;
            };
            for _ in 0..STEPS_MAX {
                let stepped = self.step(&topic, masters, memory).inspect_err(|it| {
                    tracing::debug!(
                        topic,
                        cause = it.remark,
                        "cannot advance the list of queues"
                    );
                });
                if !stepped.unwrap_or(false) {
                    break;
                }
            }
            let after = self.stored(&topic);
            let is_recent = self.shared.now().millis() < after.paused_until;
            if after.plan.is_closed || (after.plan.is_draining && is_recent) || is_held {
                self.scheduler.wake_in(QUICK_ROUND);
            }
        }
    }
}

fn first_plan(survey: &Survey, memory: &mut Memory, now: Timestamp) -> Option<OrderPlan> {
    let mut plan = OrderPlan::default();
    (plan.list.version, plan.floor, plan.list.queues) = (1, 1, survey.writable());
    plan.list.fixed_at = now.millis();
    memory.first_list.take_if(|it| it.0 != plan.list.queues);
    let (_, since) = (memory.first_list).get_or_insert_with(|| (survey.writable(), Instant::now()));
    let is_ready = since.elapsed() >= SETTLE && survey.obstacles().is_empty();
    memory.first_list.take_if(|_| is_ready).map(|_| plan)
}

fn read_report(response: Option<Command>) -> Result<OrderReport, String> {
    let response = response.ok_or("has no master that responds")?;
    Err(match response.code {
        response_code::SUCCESS => {
            return OrderReport::from_json(&response.body)
                .map_err(|error| format!("sent a malformed report: {error}"));
        }
        response_code::REQUEST_CODE_NOT_SUPPORTED => {
            "has a Java master, which does not support keepOrder; replace it first".into()
        }
        response_code::NO_PERMISSION => {
            "refuses other brokers; set peerTlsMode or innerClientAuthenticationCredentials".into()
        }
        _ => format!("is not ready: {}", response.remark.unwrap_or_default()),
    })
}

impl Subsystem for Orders {
    fn thread_name(&self) -> Option<&'static str> {
        Some("order")
    }

    fn run(&self) {
        let mut memories = HashMap::new();
        let mut rare_at = Instant::now();
        while self.scheduler.wait() {
            let rare_in = rare_at.saturating_duration_since(Instant::now());
            self.round(&mut memories, rare_in);
            if rare_in.is_zero() {
                rare_at = Instant::now() + RARE_ROUND;
            }
        }
    }

    fn promote(&self, _promotion: &Promotion) -> Result<(), LoadError> {
        *self.promoted_at.lock() = self.shared.now();
        self.shared.reads.ordered.passes.lock().clear();
        self.scheduler.wake();
        Ok(())
    }

    fn wake(&self) {
        self.scheduler.wake();
    }

    /// Not at once, or each read at a barrier would cause a round.
    fn order_awaited(&self) {
        self.scheduler.wake_in(ROUND);
    }

    fn topic_deleted(&self, topic: &str) {
        self.shared.writes.ordered.remoting.lock().remove(topic);
        self.rejected.lock().retain(|key, _| key.0 != topic);
    }

    fn group_deleted(&self, group: &str) {
        self.rejected.lock().retain(|key, _| key.1 != group);
        // Another group of that name must not inherit the clearance.
        for (topic, order) in self.all() {
            self.withdraw_pass(&topic, group);
            if order.plan.cleared.contains_key(group) {
                self.shared.note_held_back(&topic);
            }
        }
    }

    fn metrics(&self, page: &mut Page) {
        let all = self.all();
        let mut add = |name, help, value: fn(&KeptOrder) -> u64| {
            let series = all.iter().map(|(topic, it)| (topic.as_str(), value(it)));
            page.by(gauge(name, help).merged_by(Merge::Max), "topic", series);
        };
        add(
            "rocketmq_order_list_version",
            "Version of the list of queues of a topic that keeps its order; 0 until it is fixed.",
            |it| it.plan.list.version,
        );
        add(
            "rocketmq_order_closed",
            "1 while such a topic refuses all sends, because a master has not confirmed its list.",
            |it| u64::from(it.plan.is_closed || it.is_held),
        );
        add(
            "rocketmq_order_changing",
            "1 from the request for another list until every consumer group has finished the old part.",
            |it| u64::from(it.plan.wanted.is_some() || it.plan.is_draining),
        );
    }

    fn stop(&self) {
        self.scheduler.stop();
    }
}
