//! The steps of a run: load, faults, the tasks in a random order, and restores for the oracle.

use std::{
    cell::RefCell,
    fmt::Write as _,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, Waker},
};

use rmq_archive::{Branch, Catalogue, RestorePlan, at_once};

use super::{
    Bug, RUN_HOURS, Report, Violation,
    bucket::Bucket,
    group::{CHANGE, FILE_BYTES, Moment, Tenure},
    oracle::judge,
    retention::{Audit, Topics, check_segments},
    tasks::{Common, POLICY, Restored, Uploader, download, place},
};
use rmq_testing::Chance;

pub(super) const HOUR: i64 = 3_600_000;
const BEGIN: i64 = 500_000 * HOUR;
const STEP: i64 = 20_000;
/// The last part of a run has no faults.
const CALM: i64 = HOUR;
const RETENTION: i64 = HOUR / 3;
/// A volume with more files deletes the oldest, archived or not.
const FILES_MAX: u64 = 24;

type Task<T> = Pin<Box<dyn Future<Output = T>>>;

/// A plan, with the master whose log it must give.
struct Planned {
    time: i64,
    plan: RestorePlan,
    source: usize,
}

pub(super) struct World {
    rng: Chance,
    common: Rc<Common>,
    bucket: Bucket,
    is_single: bool,
    may_damage: bool,
    /// A broker that has lost its replicas loses all its records too, before it has opened the archive.
    empties_singles: bool,
    tenures: Vec<Rc<RefCell<Tenure>>>,
    /// Each with its tenure, and the time until which its process is frozen.
    uploaders: Vec<(usize, i64, Task<()>)>,
    slow_restore: Option<(Planned, Task<Restored>)>,
    /// Moments that could be restored, which must stay so while they are in the window.
    promises: Vec<Planned>,
    /// A catalogue that a reader still uses, and when it was opened.
    stale: Option<(i64, Catalogue)>,
    away_until: i64,
    idle_until: i64,
    was_full: bool,
    was_damaged: bool,
    story: String,
}

impl World {
    pub(super) fn new(seed: u64, bug: Option<Bug>) -> Self {
        let mut rng = Chance::spread(seed);
        let mut world = Self {
            common: Rc::new(Common {
                now: BEGIN.into(),
                bug,
                ..Common::default()
            }),
            bucket: Bucket::new(rng.number()),
            is_single: rng.one_in(3),
            may_damage: rng.one_in(4),
            empties_singles: false,
            rng,
            tenures: Vec::new(),
            uploaders: Vec::new(),
            slow_restore: None,
            promises: Vec::new(),
            stale: None,
            away_until: 0,
            idle_until: 0,
            was_full: false,
            was_damaged: false,
            story: String::new(),
        };
        world.start_empty();
        world
    }

    pub(super) fn retaining(mut self) -> Self {
        let topics = Topics::new(&mut self.rng, BEGIN);
        self.common.topics.replace(Some(topics));
        self
    }

    pub(super) const fn emptying(mut self) -> Self {
        self.empties_singles = true;
        self
    }

    fn is_retaining(&self) -> bool {
        self.common.topics.borrow().is_some()
    }

    pub(super) fn run(mut self) -> Report {
        let end = BEGIN + RUN_HOURS * HOUR;
        let mut steps = (BEGIN..end).step_by(STEP as usize);
        let outcome = steps.try_for_each(|now| self.step(now, now < end - CALM));
        let outcome = outcome.and_then(|()| self.check_end());
        let violation = outcome.and_then(|()| self.wind_down(end)).err();
        let counts = *self.common.counts.borrow();
        Report {
            violation,
            counts,
            story: self.story,
        }
    }

    fn step(&mut self, now: i64, has_faults: bool) -> Result<(), Violation> {
        self.common.now.set(now);
        self.common.clock.review(now);
        if has_faults {
            self.inject(now);
        }
        self.change_topics(now, has_faults);
        let mut conditions = self.bucket.conditions();
        (conditions.is_away, conditions.is_flaky) =
            (has_faults && now < self.away_until, has_faults);
        drop(conditions);
        for index in self.uploaders.iter().map(|it| it.0).collect::<Vec<_>>() {
            self.load(index, now);
        }
        let mut context = Context::from_waker(Waker::noop());
        // Compaction takes several times the requests of the uploads.
        let pace = if self.is_retaining() { 5 } else { 1 };
        for _ in 0..pace * self.rng.between(4, 24) {
            self.uploaders.retain_mut(|(_, frozen_until, task)| {
                now < *frozen_until
                    || self.rng.one_in(4)
                    || task.as_mut().poll(&mut context).is_pending()
            });
        }
        if self.bucket.conditions().was_overwritten {
            return Err(Violation::Overwritten);
        }
        self.restore_slowly(&mut context)?;
        if self.rng.one_in(25) {
            self.restore_some()?;
            self.read_some(false)
        } else {
            Ok(())
        }
    }

    /// A deposed master takes sends too: it may not know.
    fn load(&mut self, index: usize, now: i64) {
        let mut tenure = self.tenures[index].borrow_mut();
        let earlier_end = tenure.end();
        for _ in 0..if now < self.idle_until {
            0
        } else {
            self.rng.between(0, 3)
        } {
            let topic = ["a", "b", CHANGE][self.rng.between(0, 2) as usize];
            let step_back = if self.rng.one_in(20) {
                self.rng.between(0, 50_000)
            } else {
                0
            };
            tenure.append(topic, self.rng.number(), now - step_back as i64);
        }
        let log = tenure.start..tenure.end();
        if tenure
            .bases
            .last()
            .is_none_or(|base| base.is_outdated(&log, now, 16 * POLICY.window_millis))
        {
            tenure.write_base(now);
        }
        tenure.confirmed = if self.rng.one_in(2) {
            tenure.end()
        } else {
            earlier_end
        };
        while tenure.start + FILE_BYTES < tenure.confirmed {
            let end = tenure.start + FILE_BYTES;
            let last = tenure.records.iter().rfind(|it| it.at < end);
            let is_held = end > tenure.hold && self.common.bug != Some(Bug::NoHold);
            let is_full = tenure.end() - tenure.start > FILES_MAX * FILE_BYTES;
            if !is_full && (is_held || last.is_some_and(|it| it.time > now - RETENTION)) {
                break;
            }
            self.was_full |= is_held;
            tenure.start = end;
        }
        let moment = Moment {
            time: now,
            start: tenure.start,
            confirmed: tenure.confirmed,
        };
        tenure.moments.push(moment);
    }

    fn inject(&mut self, now: i64) {
        let master = self.master();
        let earlier = |rng: &mut Chance, most: u64| {
            let tenure = master.borrow();
            tenure
                .boundary(tenure.confirmed.saturating_sub(rng.between(0, most)))
                .max(tenure.start)
        };
        match self.rng.between(0, 1500) {
            0..12 => {
                let end = master.borrow().confirmed;
                self.hand_over("a failover or a restart", end);
            }
            12..20 if !self.is_single => {
                let (name, most) = if self.rng.one_in(3) {
                    ("a forced election", 30_000)
                } else {
                    ("an Async failover", 900)
                };
                let end = earlier(&mut self.rng, most);
                self.common.counts.borrow_mut().forks += 1;
                self.hand_over(name, end);
            }
            12..15 => {
                let end = earlier(&mut self.rng, 10_000);
                self.common.counts.borrow_mut().disasters += 1;
                self.hand_over("a volume that is rolled back", end);
            }
            20 => {
                self.common.counts.borrow_mut().disasters += 1;
                self.start_empty();
            }
            21..24 => {
                self.away_until = now + self.rng.between(1, 90) as i64 * 60_000;
                self.tell(&format!(
                    "the bucket is away until {}",
                    self.away_until - BEGIN
                ));
            }
            24..26 => self.idle_until = now + self.rng.between(1, 60) as i64 * 60_000,
            26..34 if self.may_damage => self.damage(),
            34..37 if self.is_retaining() => self.change_replicas(),
            _ => {}
        }
    }

    fn change_topics(&mut self, now: i64, has_faults: bool) {
        let master = self.master();
        let change = self.common.topics.borrow_mut().as_mut().and_then(|topics| {
            let change = has_faults.then(|| topics.change(&mut self.rng, &master, now));
            topics.expire(now);
            change.flatten()
        });
        if let Some(change) = change {
            self.tell(&change);
        }
    }

    fn damage(&mut self) {
        let mut objects = self.bucket.memory.objects();
        let at = self.rng.number() as usize % objects.len().max(1);
        // Heads sort first, unless there is a compacted part.
        let Some(key) = objects
            .keys()
            .nth(if self.rng.one_in(4) { 0 } else { at })
            .cloned()
        else {
            return;
        };
        let mut bytes = objects.remove(&key).unwrap_or_default().to_vec();
        let at = self.rng.number() as usize % bytes.len().max(1);
        match (self.rng.between(0, 2), bytes.get_mut(at)) {
            (0, Some(byte)) => *byte ^= 1 << self.rng.between(0, 7),
            (1, _) => bytes.truncate(at),
            _ => bytes.clear(),
        }
        if !bytes.is_empty() {
            objects.insert(key.clone(), bytes.into());
        }
        drop(objects);
        self.was_damaged = true;
        self.tell(&format!("{key} is damaged"));
    }

    fn master(&self) -> Rc<RefCell<Tenure>> {
        self.tenures.last().cloned().unwrap_or_default()
    }

    fn start_empty(&mut self) {
        self.tell("the group starts with empty volumes");
        let history = self.rng.number();
        self.elect(
            Tenure {
                history,
                ..Tenure::default()
            },
            1,
        );
    }

    /// A single broker gains replicas, or a group loses them. Its log shares no branch with the archived one.
    fn change_replicas(&mut self) {
        let master = self.master();
        let mut next = master.borrow().successor(master.borrow().confirmed);
        // Without a record in common, the old line is set aside instead.
        if next.hold <= next.start + FILE_BYTES / 4 {
            return;
        }
        self.tell("the number of replicas changes");
        (next.history, self.is_single) = (self.rng.number(), !self.is_single);
        next.lineage.0.clear();
        if !self.is_single {
            // A group's first master gives the log that it found the epoch 0.
            let (epoch, name, start) = (0, next.history, next.start);
            next.lineage.push(Branch { epoch, name, start });
        }
        self.uploaders.clear();
        // They name their log by its history id.
        self.promises.clear();
        let start = next.start;
        self.elect(next, 1);
        if self.empties_singles && self.is_single && start > 0 {
            self.hand_over("the single broker's volume is emptied", start);
        }
    }

    fn hand_over(&mut self, name: &str, end: u64) {
        self.tell(&format!("{name}, at {end}"));
        let master = self.master();
        let (next, epoch) = (
            master.borrow().successor(end),
            master.borrow().lineage.epoch(),
        );
        self.elect(next, epoch + 1);
    }

    fn elect(&mut self, mut next: Tenure, epoch: u32) {
        self.master().borrow_mut().is_deposed = true;
        let (epoch, name) = if self.is_single {
            (0, self.rng.number())
        } else {
            (epoch, next.history)
        };
        let ignores_fork = epoch > 1 && self.common.bug == Some(Bug::IgnoresFork);
        let start = if ignores_fork {
            self.master().borrow().end()
        } else {
            next.end()
        };
        if !(self.is_single && next.end() > 0 && self.common.bug == Some(Bug::NoBranchAtStart)) {
            next.lineage.push(Branch { epoch, name, start });
        }
        // A volume has one process. A group's earlier masters die, freeze or go on.
        let now = self.common.now.get();
        self.uploaders.retain_mut(|(_, frozen_until, _)| {
            *frozen_until = now + self.rng.between(0, 3).pow(4) as i64 * STEP;
            !self.is_single && !self.rng.one_in(3)
        });
        let (index, tenure) = (self.tenures.len(), Rc::new(RefCell::new(next)));
        self.tenures.push(tenure.clone());
        let uploader = Uploader {
            common: self.common.clone(),
            tenure,
            bucket: self.bucket.of(index),
        };
        self.uploaders.push((index, 0, Box::pin(uploader.run())));
    }

    fn catalogue(&self) -> Option<Catalogue> {
        at_once(Catalogue::open(&*self.bucket.memory, &place()))?.ok()?
    }

    /// The tenure that wrote a catalogue which was just opened.
    fn author(&self, catalogue: &Catalogue) -> Option<usize> {
        let objects = self.bucket.memory.objects();
        let mut heads = objects.range(place().heads()..);
        let (key, _) = heads.nth(catalogue.damaged_heads.len())?;
        self.bucket.conditions().authors.get(key).copied()
    }

    fn plan(&self, catalogue: &Catalogue, time: i64) -> Option<Planned> {
        let asked = Some(time).filter(|it| *it < i64::MAX);
        let plan = at_once(RestorePlan::new(&*self.bucket.memory, catalogue, asked))?.ok()?;
        let source = if plan.line.replaced_at.is_none() {
            self.author(catalogue)?
        } else {
            let newest = plan.line.lineage.0.last();
            self.tenures
                .iter()
                .position(|it| it.borrow().lineage.0.last() == newest)?
        };
        Some(Planned { time, plan, source })
    }

    fn check(&mut self, planned: &Planned, restored: &Restored) -> Result<(), Violation> {
        let Planned { time, plan, source } = planned;
        let lost = restored.lost.len() + plan.gaps.iter().filter(|it| it.from < it.to).count();
        let mut counts = self.common.counts.borrow_mut();
        (counts.restores, counts.gaps) = (counts.restores + 1, counts.gaps + lost as u64);
        drop(counts);
        let is_listed = |range: &std::ops::Range<u64>| {
            plan.gaps
                .iter()
                .any(|it| it.from < range.end && range.start < it.to)
        };
        let mut verdict = judge(&self.tenures[*source].borrow(), *time, plan, restored);
        if !self.was_damaged
            && !restored.lost.iter().all(is_listed)
            && self.common.now.get() < plan.deadline
        {
            verdict = Err(Violation::NotRestorable);
        } else if !self.was_damaged && !self.was_full && !plan.line.gaps.is_empty() {
            verdict = Err(Violation::NeedlessGap);
        }
        verdict.inspect_err(|_| {
            let (time, reaches, range) =
                (time - BEGIN, plan.reaches - BEGIN, plan.start()..plan.end);
            self.tell(&format!(
                "to {time}: tenure {source} gave {range:?} of {reaches}, without {:?}",
                restored.lost
            ));
        })
    }

    fn restore(&mut self, catalogue: &Catalogue, time: i64) -> Result<Option<Planned>, Violation> {
        let Some(planned) = self.plan(catalogue, time) else {
            return Ok(None);
        };
        let restored = at_once(download(&*self.bucket.memory, planned.plan.clone(), None));
        self.check(&planned, &restored.ok_or(Violation::Stuck)?)?;
        Ok(Some(planned))
    }

    /// The latest moment, a random one, and one that was restored before.
    fn restore_some(&mut self) -> Result<(), Violation> {
        let Some((window, catalogue)) = self
            .catalogue()
            .and_then(|it| Some((it.head.window()?, it)))
        else {
            return Ok(());
        };
        let latest = self.restore(&catalogue, i64::MAX)?;
        let time = self.rng.between(window.from as u64, window.to as u64) as i64;
        let random = self.restore(&catalogue, time)?;
        let has_gaps = self.was_damaged || self.was_full;
        if !has_gaps && (latest.is_none() || random.is_none()) {
            self.tell(&format!(
                "{} is in the window, and has no plan",
                time - BEGIN
            ));
            return Err(Violation::NotRestorable);
        }
        self.promises.retain(|it| it.time >= window.from);
        if !self.was_damaged && !self.promises.is_empty() {
            let promised = self
                .promises
                .swap_remove(self.rng.number() as usize % self.promises.len());
            let again = self.restore(&catalogue, promised.time)?;
            let log = |it: &Planned| {
                self.tenures[it.source].borrow().log[..it.plan.end as usize].to_vec()
            };
            if again.is_none_or(|again| !log(&again).starts_with(&log(&promised))) {
                self.tell(&format!(
                    "{} no longer gives the log up to {}",
                    promised.time - BEGIN,
                    promised.plan.end
                ));
                return Err(Violation::NotRestorable);
            }
        }
        // Only the master's own head is sure of its tail.
        let is_sure =
            |it: &Planned| it.source + 1 == self.tenures.len() && it.plan.reaches == it.time;
        let promise = random.filter(is_sure);
        self.promises.extend(promise);
        Ok(())
    }

    /// A restore that takes long, through the bucket's faults and beside expiry.
    fn restore_slowly(&mut self, context: &mut Context<'_>) -> Result<(), Violation> {
        let Some((planned, mut task)) = self.slow_restore.take() else {
            let catalogue = self.rng.one_in(30).then(|| self.catalogue()).flatten();
            let planned =
                catalogue.and_then(|it| self.plan(&it, it.head.window()?.from + STEP * 3));
            self.slow_restore = planned.map(|planned| {
                let (bucket, plan, bug) =
                    (self.bucket.clone(), planned.plan.clone(), self.common.bug);
                let task: Task<Restored> =
                    Box::pin(async move { download(&bucket, plan, bug).await });
                (planned, task)
            });
            return Ok(());
        };
        if let Poll::Ready(restored) = task.as_mut().poll(context) {
            return self.check(&planned, &restored);
        }
        self.slow_restore = Some((planned, task));
        Ok(())
    }

    fn check_end(&mut self) -> Result<(), Violation> {
        self.check_current().inspect_err(|_| {
            let opened = at_once(Catalogue::open(&*self.bucket.memory, &place()));
            let failure = self.common.last_failure.take();
            let end = self.master().borrow().end();
            self.tell(&format!(
                "the log ends at {end}, the last failure is {failure:?}, and the catalogue is {opened:?}"
            ));
        })
    }

    fn check_current(&mut self) -> Result<(), Violation> {
        let catalogue = self.catalogue().ok_or(Violation::Stuck)?;
        let latest = self
            .restore(&catalogue, i64::MAX)?
            .ok_or(Violation::Stuck)?;
        let is_current = latest.source + 1 == self.tenures.len()
            && latest.plan.reaches > self.common.now.get() - 2 * rmq_archive::IDLE_MILLIS;
        is_current.then_some(()).ok_or(Violation::Stuck)
    }

    /// Reads every queue from the newest catalogue, and every segment from an earlier one.
    fn read_some(&mut self, is_settled: bool) -> Result<(), Violation> {
        let catalogue = self.is_retaining().then(|| self.catalogue()).flatten();
        let Some((source, catalogue)) = catalogue.and_then(|it| Some((self.author(&it)?, it)))
        else {
            return Ok(());
        };
        let (now, storage) = (self.common.now.get(), &*self.bucket.memory);
        let verdict = self
            .common
            .topics
            .borrow()
            .as_ref()
            .map_or(Ok(0), |topics| {
                let audit = Audit {
                    storage,
                    catalogue: &catalogue,
                    source: &self.tenures[source].borrow(),
                    topics,
                    now,
                    was_full: self.was_full,
                    was_damaged: self.was_damaged,
                };
                audit.run(is_settled)
            });
        let is_in_grace = |at: i64| now - at < POLICY.grace_millis / 2 && !self.was_damaged;
        let verdict = verdict.and_then(|reads| match &self.stale {
            Some((at, stale)) if is_in_grace(*at) => check_segments(storage, stale).map(|()| reads),
            _ => Ok(reads),
        });
        self.stale = Some((now, catalogue));
        let reads = verdict.map_err(|(violation, details)| {
            self.tell(&format!("in the head of tenure {source}: {details}"));
            violation
        })?;
        self.common.counts.borrow_mut().compacted_reads += reads;
        Ok(())
    }

    /// When no topic is retained any longer, every segment and node must go, whoever wrote it.
    fn wind_down(&mut self, from: i64) -> Result<(), Violation> {
        self.read_some(true)?;
        if !self.is_retaining() || self.was_damaged {
            return Ok(());
        }
        if let Some(topics) = &mut *self.common.topics.borrow_mut() {
            topics.retain_nothing();
        }
        let (folder, mut left) = (place().compacted(), None);
        for now in (from..from + 12 * HOUR).step_by(STEP as usize) {
            self.step(now, false)?;
            let objects = self.bucket.memory.objects();
            left = objects.keys().next().cloned();
            if left.as_ref().is_none_or(|key| !key.starts_with(&folder)) {
                return Ok(());
            }
        }
        self.tell(&format!("{left:?} is left"));
        Err(Violation::LeftBehind)
    }

    fn tell(&mut self, what: &str) {
        let _ = writeln!(self.story, "{}: {what}", self.common.now.get() - BEGIN);
    }
}
