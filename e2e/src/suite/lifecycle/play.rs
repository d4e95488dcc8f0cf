//! Plays a life on a cluster, whoever runs it, and checks the cluster after each step.
//!
//! **Invariant:** a change is first tried without a confirmation. A request that fails is repeated, as clients repeat
//! it; a wrong response ends the life at once, because a consumer would have acted on it.

use super::clients::{Clients, Routes, queues_of};
use super::ending;
use super::judge::{Breach, judge, judge_lags};
use super::model::{Message, Model, Progress, Source, Stage};
use super::shape::{Course, Shape};
use super::step::{Change, Consumer, Event, Kind, Life, Step, Topic};
use crate::poll::{until_done, until_every};
use crate::suite::fixtures::delivery::{self, Habit, Loss, Member, Tally, Workers};
use anyhow::Context as _;
use rmq_protocol::order::OrderPhase;
use std::ops::RangeFrom;
use std::time::Duration;

/// The longest wait for something that must happen.
pub(super) const LIMIT: Duration = Duration::from_secs(40);
const PAUSE: Duration = Duration::from_millis(300);
/// The jobs of a step that the workers meet at once. Half as many follow, which stay unread.
const JOBS: usize = 10;

/// The attempts at a change, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    First,
    /// After the consumers have caught up, for a change that takes queues away.
    Drained,
    /// With the administrator's confirmation.
    Confirmed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Applied,
    /// Applied by `up`, which has named the data that it leaves unserved.
    Unserved,
    /// Refused, or waiting, for this reason.
    Held(String),
}

/// A moment that the archive's status calls recoverable.
#[derive(Clone, Debug)]
pub(crate) struct Moment {
    pub(super) millis: i64,
    pub(super) incarnation: String,
}

/// What runs the cluster.
pub(crate) trait Driver {
    fn clients(&self) -> &Clients;

    /// Any change but a restore. Returns once it is complete or held.
    fn change(&mut self, change: Change, to: &Shape, attempt: Attempt) -> anyhow::Result<Outcome>;

    /// Returns once the cluster serves again.
    fn undergo(&mut self, event: Event) -> anyhow::Result<()>;

    /// Moves every log on to a new file, so that the next [`Event::Expire`] or [`Event::Fill`] deletes what the logs hold now.
    fn close_files(&mut self) -> anyhow::Result<()> {
        anyhow::bail!("this driver deletes no log file")
    }

    /// Whether a log has also lost the file to which [`Driver::close_files`] moved it. A volume that is full deletes
    /// every closed file, and what the brokers write meanwhile can close that one.
    fn has_deleted_open_file(&self) -> anyhow::Result<bool> {
        Ok(false)
    }

    /// Runs `rocketmq admin -o json` with the words of a line, and returns its output.
    fn admin(&self, _: &str) -> anyhow::Result<String> {
        anyhow::bail!("this driver has no rocketmq admin")
    }

    /// The losses that the brokers report for a group. Under a driver that cannot ask, nothing may be lost.
    fn losses(&self, _: Consumer) -> anyhow::Result<Vec<Loss>> {
        Ok(Vec::new())
    }

    /// The present, if there is an archive and this driver restores.
    fn mark(&mut self) -> anyhow::Result<Option<Moment>> {
        Ok(None)
    }

    /// Replaces the cluster with one that is restored.
    fn restore(&mut self, _: &Moment, _: &Shape) -> anyhow::Result<()> {
        anyhow::bail!("this driver does not restore")
    }

    /// Restores a copy beside the cluster, if there is an archive, and has it checked.
    fn drill(&mut self, _: &dyn Fn(&Clients) -> anyhow::Result<()>) -> anyhow::Result<()> {
        Ok(())
    }
}

/// The context of a failure.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("step {index}, {step}")]
pub(super) struct At {
    pub(super) index: usize,
    step: Step,
}

/// The driver must run a cluster of the life's first shape. At the end, every consumer catches up, and each
/// message is accounted for.
pub(crate) fn play(life: &Life, driver: &mut impl Driver) -> anyhow::Result<Tally> {
    let mut player = Player {
        driver,
        course: Course::before(life.first_shape()),
        model: Model::new(life.first_shape()),
        undo: None,
        numbers: 0..,
    };
    for (index, step) in life.played().chain([(life.steps().len(), Step::Read)]) {
        player.take(step).context(At { index, step })?;
    }
    player.account().context(At {
        index: life.steps().len(),
        step: Step::Read,
    })
}

struct Player<'a, D> {
    driver: &'a mut D,
    course: Course,
    model: Model,
    /// The moment before the last change.
    undo: Option<(Moment, Model)>,
    numbers: RangeFrom<u64>,
}

impl<D: Driver> Player<'_, D> {
    fn take(&mut self, step: Step) -> anyhow::Result<()> {
        self.course = self
            .course
            .after(step)
            .context("the step is not possible")?;
        match step {
            Step::Start => self.join(|_, _| true)?,
            Step::Send(kind, topic) => self.send(kind, topic)?,
            Step::Read => self.catch_up()?,
            Step::Jobs => self.run_jobs()?,
            Step::Workers(habit) => self.change_workers(habit)?,
            Step::Change(change) => self.change(change)?,
            Step::Event(event) => {
                self.prepare_for(event)?;
                self.driver.undergo(event)?;
                self.model.undergo(event);
                if event == Event::Fill && self.driver.has_deleted_open_file()? {
                    self.model.delete_open_file();
                }
            }
        }
        if self.course.undo.is_none() {
            self.undo = None;
        }
        check(self.driver.clients(), &mut self.model)?;
        if matches!(step, Step::Change(_) | Step::Event(_)) {
            let mut restored = self.model.clone();
            restored.change(Change::Restore, restored.shape, false);
            let drilled = self
                .driver
                .drill(&|copy| check(copy, &mut restored.clone()));
            drilled.context("in a restore of what the status calls recoverable")?;
        }
        Ok(())
    }

    /// Learns what the files hold that an event deletes, and reads the retries that would hold them for two minutes.
    fn prepare_for(&mut self, event: Event) -> anyhow::Result<()> {
        match event {
            // Otherwise nobody knows whether they arrived in a file that expired.
            Event::Expire => self.await_due()?,
            Event::Fill => {}
            _ => return Ok(()),
        }
        self.driver.close_files()?;
        let clients = self.driver.clients();
        // A message that is still due after this check arrives in the open file, or in a later one.
        check(clients, &mut self.model)?;
        eventually(|| {
            clients.consume_retries(&clients.routes(&self.model.shape)?, &mut self.model)?;
            Ok(None)
        })?;
        let Some(workers) = &mut self.model.workers else {
            return Ok(());
        };
        let member = start_member(self.driver.clients(), workers)?;
        until_done(LIMIT, "the retries and dead letters", || {
            member.prepare_for_deletion(workers)
        })
    }

    fn take_workers(&mut self) -> anyhow::Result<Workers> {
        let create = || Workers::create(&|line| self.driver.admin(line));
        self.model.workers.take().map_or_else(create, Ok)
    }

    fn change_workers(&mut self, habit: Habit) -> anyhow::Result<()> {
        let mut workers = self.take_workers()?;
        workers.adopt(habit, &|line| self.driver.admin(line))?;
        self.model.workers = Some(workers);
        Ok(())
    }

    /// The member stops at the end of the step, because a broker that stops waits for its clients.
    fn run_jobs(&mut self) -> anyhow::Result<()> {
        let workers = self.take_workers()?;
        let workers = self.model.workers.insert(workers);
        let member = start_member(self.driver.clients(), workers)?;
        let send = |count, workers: &mut Workers| {
            (0..count).try_for_each(|_| until_done(LIMIT, "a job", || member.send(workers)))
        };
        send(JOBS, workers)?;
        until_done(LIMIT, "a round of work", || member.work(workers))?;
        send(JOBS / 2, workers)
    }

    /// Goes on until every message of every group is finished, a dead letter, or reported as lost.
    fn account(&mut self) -> anyhow::Result<Tally> {
        let driver = &*self.driver;
        let clients = driver.clients();
        let model = &mut self.model;
        let mut tally = Tally::default();
        if let Some(workers) = &mut model.workers {
            tally = delivery::finish(
                workers,
                &clients.name_server,
                clients.security(),
                &|line| driver.admin(line),
                &model.causes,
            )
            .context("the workers")?;
        }
        for consumer in model.shape.consumers() {
            eventually(|| {
                let entries = ending::entries(model, consumer);
                match delivery::judge(&entries, &model.causes, &driver.losses(consumer)?) {
                    Ok(own) => {
                        tally += own;
                        Ok(None)
                    }
                    Err(broken) => {
                        clients.consume(&clients.routes(&model.shape)?, model)?;
                        Ok(Some(Breach::Undelivered(consumer, broken)))
                    }
                }
            })?;
        }
        Ok(tally)
    }

    fn routes(&self) -> anyhow::Result<Routes> {
        until_done(LIMIT, "complete routes", || {
            self.driver.clients().routes(&self.model.shape)
        })
    }

    fn join(&self, is_new: impl Fn(Consumer, Topic) -> bool) -> anyhow::Result<()> {
        for (queue, master) in self.routes()? {
            let Source::Topic(topic) = queue.source else {
                continue;
            };
            let joins = |it: &Consumer| queue.source.is_read_by(*it) && is_new(*it, topic);
            for consumer in self.model.shape.consumers().filter(joins) {
                until_done(LIMIT, "a first offset", || {
                    self.driver.clients().join(&master, consumer, queue)
                })?;
            }
        }
        Ok(())
    }

    fn send(&mut self, kind: Kind, topic: Topic) -> anyhow::Result<()> {
        let (routes, clients) = (self.routes()?, self.driver.clients());
        for queue in queues_of(&self.model.shape, topic) {
            let master = routes[&queue].as_str();
            clients.send((queue, master), kind, &mut self.numbers, &mut self.model)?;
            if kind == Kind::InFlight {
                clients.pop(master, queue, Progress::InFlight, &mut self.model)?;
            }
        }
        Ok(())
    }

    fn change(&mut self, change: Change) -> anyhow::Result<()> {
        let from = self.model.shape;
        let to = self.course.shape;
        if change != Change::Restore {
            self.settle_lists(to)?;
        }
        let present = self
            .driver
            .mark()?
            .map(|moment| (moment, self.model.clone()));
        let undo = std::mem::replace(&mut self.undo, present);
        let is_confirmed = if change == Change::Restore {
            let (moment, model) = undo
                .or_else(|| self.undo.clone())
                .context("no moment to restore")?;
            self.driver.restore(&moment, &to)?;
            self.model = model;
            false
        } else {
            self.insist(change, to)?
        };
        self.model.change(change, to, is_confirmed);
        let waits_for_transactions =
            |topic| from.changes_list(to, topic) && self.model.has_open_transactions(topic);
        match change {
            Change::CreateTopic(new) => self.join(|_, topic| topic == new),
            Change::CreateConsumer(new) => self.join(|consumer, _| consumer == new),
            // A group that returns brings back its open transactions, and the lists that it enters wait for them.
            Change::AddGroup if Topic::ALL.into_iter().any(waits_for_transactions) => {
                self.commit_transactions()
            }
            _ => Ok(()),
        }
    }

    /// Lets the last change of a fixed list end before the list changes again, or a group that has left it stops.
    fn settle_lists(&mut self, to: Shape) -> anyhow::Result<()> {
        let from = self.model.shape;
        let removes_group = from.keeps_order && to.groups < from.groups;
        for topic in Topic::ALL {
            if !removes_group && !from.changes_list(to, topic) {
                continue;
            }
            // A list does not change while its topic has open transactions.
            if from.changes_list(to, topic) && self.model.has_open_transactions(topic) {
                self.commit_transactions()?;
            }
            if self.model.holds_list(topic) {
                self.catch_up()?;
            }
            let clients = self.driver.clients();
            until_done(LIMIT, "a stable list", || {
                let routes = clients.routes(&from)?;
                for queue in queues_of(&from, topic) {
                    let order = clients.order(&routes[&queue], topic.name())?;
                    anyhow::ensure!(order.phase == OrderPhase::Stable, "{topic:?} has {order:?}");
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Has a change applied, and returns whether the administrator had to accept a loss.
    fn insist(&mut self, change: Change, to: Shape) -> anyhow::Result<bool> {
        // Behind a barrier, fewer queues take nothing away: only the pause of producers is confirmed.
        let only_pauses = to.keeps_order && matches!(change, Change::RemoveQueues(_));
        let drains = change.drains() && !only_pauses;
        let mut attempt = Attempt::First;
        loop {
            let reason = match self.driver.change(change, &to, attempt)? {
                Outcome::Applied => return Ok(attempt == Attempt::Confirmed && !only_pauses),
                Outcome::Unserved => return Ok(true),
                Outcome::Held(reason) => reason,
            };
            anyhow::ensure!(
                !reason.trim().is_empty(),
                "the change is held without a reason"
            );
            anyhow::ensure!(
                attempt != Attempt::Confirmed,
                "the confirmed change is held: {reason}"
            );
            // A drain may end at any time, and on one broker group before the others.
            if drains {
                self.model.change(change, to, false);
            }
            check(self.driver.clients(), &mut self.model)
                .with_context(|| format!("while the change is held ({reason})"))?;
            attempt = if attempt == Attempt::First && drains {
                self.catch_up()?;
                Attempt::Drained
            } else {
                Attempt::Confirmed
            };
        }
    }

    fn await_due(&mut self) -> anyhow::Result<()> {
        let (clients, model) = (self.driver.clients(), &mut self.model);
        let due = |model: &Model| model.promised().find(|it| it.stage == Stage::Due).cloned();
        eventually(|| {
            if due(model).is_some() {
                let sight = clients.sight(&model.shape)?;
                judge(model, &sight)?;
            }
            Ok(due(model).map(|it| Breach::Lost(format!("{it:?} does not arrive"))))
        })
    }

    fn commit_transactions(&mut self) -> anyhow::Result<()> {
        until_done(LIMIT, "the commit of open transactions", || {
            let clients = self.driver.clients();
            clients.commit_transactions(&clients.published_routes()?, &mut self.model)
        })?;
        self.await_due()
    }

    fn catch_up(&mut self) -> anyhow::Result<()> {
        self.commit_transactions()?;
        let (clients, model) = (self.driver.clients(), &mut self.model);
        eventually(|| {
            clients.consume(&clients.routes(&model.shape)?, model)?;
            let is_owed =
                |message: &&Message| Consumer::ALL.iter().any(|it| message.is_owed_to(*it));
            let owed = model.promised().find(is_owed);
            Ok(owed.map(|it| Breach::Skipped(format!("{it:?} is not delivered"))))
        })?;
        model.catch_up();
        Ok(())
    }
}

fn start_member(clients: &Clients, workers: &Workers) -> anyhow::Result<Member> {
    Member::start(workers, &clients.name_server, clients.security())
}

fn check(clients: &Clients, model: &mut Model) -> anyhow::Result<()> {
    eventually(|| {
        let sight = clients.sight(&model.shape)?;
        judge(model, &sight)?;
        Ok(judge_lags(model, &sight).err())
    })
}

/// Repeats `attempt` while a request fails, or while it returns what becomes a breach only if it lasts.
fn eventually(mut attempt: impl FnMut() -> anyhow::Result<Option<Breach>>) -> anyhow::Result<()> {
    let mut last = Ok(());
    let waited = until_every(PAUSE, LIMIT, "agreement with the model", || {
        let tried = attempt();
        let is_final = tried
            .as_ref()
            .map_or_else(anyhow::Error::is::<Breach>, Option::is_none);
        last = tried.and_then(|lasting| lasting.map_or(Ok(()), |breach| Err(breach.into())));
        Ok(is_final)
    });
    last.and(waited)
}
