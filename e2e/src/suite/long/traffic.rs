//! The official clients of a run, round by round, and the verdict on what they received.
//!
//! **Invariant:** each round has new producers, replaces one consumer, and adds a topic and a group that are deleted
//! again. Log files expire only behind the oldest message that is due and unfinished, so no loss has a cause.

use super::ledger::{Event, Ledger};
use super::schedule::{Clock, Schedule};
use super::site::{Site, note};
use super::streams::{Kind, Stream, delay_of};
use crate::poll::{until_done, until_every};
use crate::suite::fixtures::chance::Chance;
use crate::suite::fixtures::delivery::{Progress, Tally, judge};
use crate::suite::fixtures::jobs::{Jobs, Library};
use anyhow::Context as _;
use jiff::Timestamp;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

const ROUND: Duration = Duration::from_mins(1);
/// For each stream.
const SENDS_PER_SECOND: u64 = 2;
/// A message that is due and unfinished for this long is dropped. Several faults in a row may each cost it a route
/// refresh and an invisible time.
const OVERDUE: Duration = Duration::from_mins(8);
/// Rounds for which a topic that comes and goes exists at least.
const VISIT_ROUNDS: usize = 1;

/// One stream while it runs.
struct Flow {
    stream: Stream,
    ledger: Ledger,
    first_round: usize,
    acknowledged: usize,
    failed: usize,
    last_error: String,
    last_acknowledgement: Timestamp,
    /// What is collected next has happened after this time.
    last_collected: Timestamp,
}

#[derive(Deserialize)]
struct DeadLetter {
    body: String,
}

pub(super) struct Traffic<'a> {
    site: &'a Site,
    jobs: Jobs,
    round: usize,
    flows: Vec<Flow>,
    /// The flows whose clients have stopped, and whose topic and group are yet to be deleted.
    ended: Vec<Stream>,
    visits: usize,
    tally_of_visits: Tally,
}

impl<'a> Traffic<'a> {
    /// Creates the lasting topics and groups, and starts their consumers.
    pub(super) fn start(site: &'a Site) -> anyhow::Result<Self> {
        let with_tls = |mut command: Command| {
            command.env("JAVA_TOOL_OPTIONS", "-Dtls.enable=true");
            command
        };
        let libraries = [Library::Java, Library::Grpc];
        let mut traffic = Self {
            site,
            jobs: Jobs::start_with(&libraries, site.folder(), with_tls)?,
            round: 0,
            flows: Vec::new(),
            ended: Vec::new(),
            visits: 0,
            tally_of_visits: Tally::default(),
        };
        for stream in Stream::lasting() {
            until_done(ROUND, "a topic and its group", || site.create(&stream))?;
            traffic.add(stream)?;
        }
        for flow in &traffic.flows {
            traffic.jobs.await_begun(&flow.stream.group)?;
        }
        Ok(traffic)
    }

    /// Runs rounds until the schedule's end.
    pub(super) fn run(
        &mut self,
        clock: &Clock,
        schedule: Schedule,
        seed: u64,
    ) -> anyhow::Result<()> {
        let mut chance = Chance(seed);
        while let Some(left) = schedule.length.checked_sub(clock.elapsed()) {
            let end = clock.elapsed() + ROUND;
            // Some timers outlive the files that they were written to.
            let longest = (schedule.retention() * 2).min(left);
            let delay = Duration::from_secs(1 + chance.below(longest.as_secs() + 1));
            self.begin_round(delay)?;
            self.collect()?;
            self.end_visits()?;
            self.expire(schedule.retention())?;
            note(&self.progress());
            if !clock.pause_until(end.min(schedule.length)) {
                break;
            }
        }
        Ok(())
    }

    /// Waits for what is still owed, and judges the rest.
    pub(super) fn finish(&mut self) -> anyhow::Result<String> {
        // A message that stays owed fails `collect` within that time, unless it is delivered again and again.
        until_every(ROUND / 12, OVERDUE * 2, "the end of all messages", || {
            self.collect()?;
            Ok(self.owed_since().is_none())
        })?;
        let mut tally = self.tally_of_visits;
        for flow in &mut self.flows {
            let group = &flow.stream.group;
            let settled = flow.ledger.settle(Timestamp::MAX);
            settled.with_context(|| format!("consumer group {group}"))?;
            tally += flow.ledger.tally;
        }
        for Flow { stream, .. } in self.flows.iter().filter(|it| it.stream.kind != Kind::Visit) {
            let read = || Progress::of(&|line| self.site.admin(line), &stream.group);
            let mut losses = until_done(OVERDUE, "a group's progress", read)?.losses;
            // Dead letters expire, since nobody handles them.
            losses.retain(|loss| !loss.topic().starts_with("%DLQ%"));
            judge([], &BTreeSet::new(), &losses)?;
        }
        self.check_load()?;
        Ok(format!("{}; {tally}", self.progress()))
    }

    /// The promise holds for want of messages if the faults, or a flaw, have kept the clients from working.
    fn check_load(&self) -> anyhow::Result<()> {
        let planned = self.round * (ROUND.as_secs() * SENDS_PER_SECOND) as usize;
        for flow in self.flows.iter().filter(|it| it.stream.kind != Kind::Visit) {
            anyhow::ensure!(
                flow.failed < flow.acknowledged && flow.acknowledged > planned / 2,
                "only {} of {planned} sends to {} were acknowledged; the last error: {}",
                flow.acknowledged,
                flow.stream.topic,
                flow.last_error
            );
        }
        anyhow::ensure!(
            self.visits >= self.round.saturating_sub(VISIT_ROUNDS + 1) / 2,
            "only {} topics and groups came and went in {} minutes",
            self.visits,
            self.round
        );
        Ok(())
    }

    fn progress(&self) -> String {
        let lasting = self.flows.iter().filter(|it| it.stream.kind != Kind::Visit);
        format!(
            "{} sends to lasting topics acknowledged and {} failed, {} topics and groups came and went",
            lasting.clone().map(|it| it.acknowledged).sum::<usize>(),
            lasting.map(|it| it.failed).sum::<usize>(),
            self.visits
        )
    }

    fn add(&mut self, stream: Stream) -> anyhow::Result<()> {
        start_consumer(&mut self.jobs, self.site, &stream)?;
        self.flows.push(Flow {
            stream,
            ledger: Ledger::default(),
            first_round: self.round,
            acknowledged: 0,
            failed: 0,
            last_error: String::new(),
            last_acknowledgement: Timestamp::now(),
            last_collected: Timestamp::now(),
        });
        Ok(())
    }

    fn begin_round(&mut self, delay: Duration) -> anyhow::Result<()> {
        self.round += 1;
        let lasting = Stream::lasting();
        for stream in &lasting {
            self.send(stream, ROUND, delay)?;
            // The producer of the last round stays, to answer for its open transactions.
            stop(&mut self.jobs, stream, &stream.producer(), 2)?;
            stop(&mut self.jobs, stream, &stream.group, 1)?;
        }
        let replaced = &lasting[self.round % lasting.len()];
        start_consumer(&mut self.jobs, self.site, replaced)?;
        let visit = Stream::visit(self.round);
        if self.site.create(&visit).is_ok() {
            self.add(visit.clone())?;
            self.send(&visit, ROUND / 6, delay)
        } else {
            // A fault was in the way, and may have left a part of it.
            self.ended.push(visit);
            Ok(())
        }
    }

    fn send(&mut self, stream: &Stream, length: Duration, delay: Duration) -> anyhow::Result<()> {
        let order = format!(
            "send {} {} {} {SENDS_PER_SECOND} {}",
            stream.producer(),
            self.site.access(stream),
            length.as_secs() * SENDS_PER_SECOND,
            stream.send_options(self.round, delay)
        );
        self.jobs.order(stream.library, &order)
    }

    /// Enters what the clients have recorded, and judges what is old enough.
    fn collect(&mut self) -> anyhow::Result<()> {
        for flow in &mut self.flows {
            let collected = flow.collect(&mut self.jobs, self.site);
            collected.with_context(|| format!("consumer group {}", flow.stream.group))?;
        }
        Ok(())
    }

    fn end_visits(&mut self) -> anyhow::Result<()> {
        let is_over = |flow: &mut Flow| {
            flow.stream.kind == Kind::Visit
                && self.round >= flow.first_round + VISIT_ROUNDS
                && flow.ledger.owed_since().is_none()
        };
        let over: Vec<Flow> = self.flows.extract_if(.., is_over).collect();
        self.ended.retain(|it| self.site.delete(it).is_err());
        for mut flow in over {
            let stream = flow.stream;
            flow.ledger.settle(Timestamp::MAX)?;
            self.tally_of_visits += flow.ledger.tally;
            self.visits += 1;
            stop(&mut self.jobs, &stream, &stream.producer(), 0)?;
            stop(&mut self.jobs, &stream, &stream.group, 0)?;
            self.ended.push(stream);
        }
        Ok(())
    }

    fn owed_since(&self) -> Option<Timestamp> {
        let ledgers = self.flows.iter().map(|it| &it.ledger);
        ledgers.filter_map(Ledger::owed_since).min()
    }

    fn expire(&self, retention: Duration) -> anyhow::Result<()> {
        let now = Timestamp::now();
        let needed_from = self.owed_since().map_or(now, |since| since.min(now));
        self.site.expire_files((needed_from - retention).into())
    }
}

impl Flow {
    fn collect(&mut self, jobs: &mut Jobs, site: &Site) -> anyhow::Result<()> {
        let now = Timestamp::now();
        // Before the journal is read, so that the failures of each dead letter are known.
        let dead_letters = self.dead_letters(site)?;
        let mut sent = jobs.take(&self.stream.producer())?;
        for (label, time) in sent.done.iter().zip(sent.done_at) {
            self.last_acknowledgement = Timestamp::from_millisecond(time.try_into()?)?;
            let due = self.last_acknowledgement + delay_of(label);
            self.ledger.record(label, Event::Acknowledged, due)?;
        }
        self.acknowledged += sent.done.len();
        self.failed += sent.errors.len();
        if let Some(error) = sent.errors.pop() {
            self.last_error = error;
        }
        anyhow::ensure!(
            self.stream.kind == Kind::Visit || now < self.last_acknowledgement + OVERDUE * 2,
            "its producers have stopped working: {}",
            self.last_error
        );
        let received = jobs.take(&self.stream.group)?;
        for (labels, event) in [
            (&received.declined, Event::Declined),
            (&received.done, Event::Finished),
            (&dead_letters, Event::DeadLetter),
        ] {
            for label in labels {
                self.ledger.record(label, event, self.last_collected)?;
            }
        }
        self.last_collected = now;
        if let Some(error) = received.errors.last() {
            // As an application does whose consumer could not start.
            note(&format!(
                "a consumer of {} starts again: {error}",
                self.stream.group
            ));
            start_consumer(jobs, site, &self.stream)?;
        }
        self.ledger.settle(now - OVERDUE)
    }

    /// The labels of the group's dead letters. They are read again in the next round if a fault hides them now.
    fn dead_letters(&self, site: &Site) -> anyhow::Result<Vec<String>> {
        if !self.stream.has_dead_letters() {
            return Ok(Vec::new());
        }
        let listed = site.admin(&format!("dlq list {} --max 10000", self.stream.group));
        let listed = listed.unwrap_or_default();
        let mut labels = Vec::new();
        for line in listed.lines() {
            let letter: DeadLetter = serde_json::from_str(line)?;
            labels.extend(letter.body.split('.').next().map(str::to_owned));
        }
        Ok(labels)
    }
}

fn start_consumer(jobs: &mut Jobs, site: &Site, stream: &Stream) -> anyhow::Result<()> {
    let order = format!(
        "{} {} {} {}",
        stream.consumer(),
        stream.group,
        site.access(stream),
        stream.consumer_options()
    );
    jobs.order(stream.library, &order)
}

fn stop(jobs: &mut Jobs, stream: &Stream, name: &str, kept: usize) -> anyhow::Result<()> {
    jobs.order(stream.library, &format!("stop {name} {kept}"))
}
