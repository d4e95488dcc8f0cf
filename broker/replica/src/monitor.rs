//! What a member concludes about its own health from samples of its volume and its timers.
//!
//! **Invariant:** one slow flush or one pause never makes a member slow. Whether a member is worse than the
//! others is not decided here: the controllers compare the reports.

use std::collections::VecDeque;

use rmq_types::{
    Moment,
    health::{HealthReport, Impairment, ImpairmentKind, Subset},
};

use crate::{Master, stoppages::Stoppages};

/// How often the shell takes a [`Sample`].
pub const SAMPLE_MILLIS: u64 = 500;
/// A shorter wait is never a stall: clients wait this long by default, and a failover would cost them more.
const STALL_MILLIS_MIN: u64 = 3000;
/// Typical delays are those of this many milliseconds.
const WINDOW_MILLIS: u64 = 20_000;
/// Fewer flushes than this have no typical duration. An idle store probes its volume every five seconds.
const FLUSHES_MIN: usize = 3;
/// A volume is slow from here on if every send waits for a flush.
const SLOW_SYNC_FLUSH_MILLIS: u64 = 200;
/// Asynchronous flushes are large, and delay no send until the page cache is full.
const SLOW_ASYNC_FLUSH_MILLIS: u64 = 2000;
/// A process is starved if its timers are this late on average.
const STARVED_MILLIS: u64 = 100;
/// One pause counts for no more than this.
const PAUSE_MILLIS_MAX: u64 = 1000;
/// The average is taken over at least so many timers, because a process has few after its start or a long pause.
const TIMERS_MIN: u64 = 20;
/// A process has recovered once so many timers in a row were on time.
const TIMERS_TO_RECOVER: usize = 8;

/// What the shell sees at one moment. Times are in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sample {
    /// How late the timer of this sample was.
    pub late: u64,
    /// How many flushes have finished since the process started.
    pub flushes: u64,
    /// The duration of the last of them.
    pub last_flush: u64,
    /// For how long a flush has been under way.
    pub flushing_for: u64,
    /// For how long an append has been under way.
    pub appending_for: u64,
    /// An I/O thread does not respond, so it presumably waits for the volume as the flush does.
    pub is_io_blocked: bool,
    /// The member wants to be in the routes, and no NameServer has it.
    pub is_unregistered: bool,
    /// For how long a send waits for its commit. A longer wait for anything is a stall.
    pub send_timeout: u64,
}

/// The recent values of one measurement.
#[derive(Clone, Debug, Default)]
struct Window(VecDeque<(Moment, u64)>);

impl Window {
    fn advance(&mut self, now: Moment, value: Option<u64>) {
        self.0.retain(|(at, _)| now.since(*at) < WINDOW_MILLIS);
        self.0.extend(value.map(|value| (now, value)));
    }

    fn values(&self) -> impl DoubleEndedIterator<Item = u64> {
        self.0.iter().map(|(_, value)| *value)
    }

    /// It caps a typical value, so that a master is not replaced for slowness that has ended.
    fn largest_of_last(&self, count: usize) -> u64 {
        self.values().rev().take(count).max().unwrap_or(0)
    }
}

/// The machine. It lives as long as the process.
#[derive(Clone, Debug, Default)]
pub struct Monitor {
    sync_flush: bool,
    latest: Sample,
    flushes: Window,
    /// When the last flush was seen to have finished.
    flushed_at: Option<Moment>,
    pauses: Window,
    stoppages: Stoppages,
    unregistered_since: Option<Moment>,
}

impl Monitor {
    /// `sync_flush` says whether every send waits for a flush.
    #[must_use]
    pub fn new(sync_flush: bool) -> Self {
        Self {
            sync_flush,
            ..Self::default()
        }
    }

    /// Takes a sample. A master then gets [`Master::observe_health`].
    pub fn sample(&mut self, now: Moment, sample: Sample) {
        let finished = (sample.flushes > self.latest.flushes).then_some(sample.last_flush);
        let pause = sample.late.min(PAUSE_MILLIS_MAX);
        let since = self.unregistered_since.unwrap_or(now);
        self.flushes.advance(now, finished);
        self.flushed_at = finished.map(|_| now).or(self.flushed_at);
        self.pauses.advance(now, Some(pause));
        self.unregistered_since = sample.is_unregistered.then_some(since);
        let before = self.latest;
        // The time for which the whole process stood still says nothing about its volume.
        self.latest = Sample {
            flushing_for: sample.flushing_for.saturating_sub(sample.late),
            appending_for: sample.appending_for.saturating_sub(sample.late),
            ..sample
        };
        self.note_stoppages(now, before);
    }

    /// Only the member's own process and volume count, so refusals for any other reason never make it stalled.
    fn note_stoppages(&mut self, now: Moment, before: Sample) {
        let sample = self.latest;
        let stall = self.stall_millis();
        let flush_blocks = self.sync_flush || sample.is_io_blocked;
        let flushing_for = sample.flushing_for * u64::from(flush_blocks);
        // A send waits for the flush under way and then for its own, so two such flushes in a row fail most.
        let long_flush = stall * 2 / 3;
        let is_second = self.sync_flush
            && sample.flushes == before.flushes + 1
            && before.last_flush >= long_flush;
        let finished = sample.last_flush * u64::from(is_second);
        let waiting = flushing_for.max(sample.appending_for);
        for (kind, millis, limit) in [
            // A pause begins up to one interval before the timer that it delays.
            (ImpairmentKind::Starved, sample.late, stall - SAMPLE_MILLIS),
            (ImpairmentKind::SlowVolume, finished, long_flush),
            (ImpairmentKind::SlowVolume, waiting, stall),
        ] {
            if millis >= limit {
                self.stoppages.note(now, Impairment { kind, millis }, stall);
            }
        }
    }

    fn stall_millis(&self) -> u64 {
        self.latest.send_timeout.max(STALL_MILLIS_MIN)
    }

    /// A flush that finishes too late for every send is no progress, so it counts towards the next one.
    fn flush_wait(&self) -> u64 {
        let sample = self.latest;
        let continues = sample.flushing_for > 0 && sample.last_flush >= self.stall_millis();
        sample.flushing_for + if continues { sample.last_flush } else { 0 }
    }

    fn volume_wait(&self) -> u64 {
        self.flush_wait().max(self.latest.appending_for)
    }

    /// The part of [`Self::volume_wait`] that a send would share.
    fn send_wait(&self) -> u64 {
        if self.sync_flush || self.latest.is_io_blocked {
            self.volume_wait()
        } else {
            self.latest.appending_for
        }
    }

    /// Whether a send would wait for the volume until it times out.
    pub(crate) fn blocks_sends(&self) -> bool {
        self.send_wait() >= self.stall_millis()
    }

    /// Whether a replica with this member's flush mode acknowledges late when it suffers from `kind`.
    pub(crate) fn delays_acks(&self, kind: ImpairmentKind) -> bool {
        self.sync_flush || kind == ImpairmentKind::Starved
    }

    /// How long this member itself takes to store a send.
    pub(crate) fn send_delay(&self) -> u64 {
        let flush = self.latest.last_flush * u64::from(self.sync_flush);
        flush.max(self.send_wait()).max(self.typical_pause())
    }

    /// Whether the volume hangs, even if no send has had to wait for it yet.
    #[must_use]
    pub fn is_hung(&self) -> bool {
        self.volume_wait() >= self.stall_millis()
    }

    fn typical_flush(&self) -> u64 {
        let mut durations: Vec<u64> = self.flushes.values().collect();
        if durations.len() < FLUSHES_MIN {
            return 0;
        }
        durations.sort_unstable();
        let median = durations[(durations.len() - 1) / 2];
        median.min(self.flushes.largest_of_last(FLUSHES_MIN))
    }

    fn typical_pause(&self) -> u64 {
        let timers = self.pauses.0.len() as u64;
        let mean = self.pauses.values().sum::<u64>() / timers.max(TIMERS_MIN);
        mean.min(self.pauses.largest_of_last(TIMERS_TO_RECOVER))
    }

    /// What a heartbeat says. The shell adds whether a slow master may be moved.
    #[must_use]
    pub fn report(&self, now: Moment, master: Option<&Master>) -> HealthReport {
        let flush = self.typical_flush();
        let pause = self.typical_pause();
        let stall = self.stall_millis();
        let slow_flush = if self.sync_flush {
            SLOW_SYNC_FLUSH_MILLIS
        } else {
            SLOW_ASYNC_FLUSH_MILLIS
        };
        let cut_off = master.map_or(0, |master| master.cut_off_for(now));
        let unregistered = self.unregistered_since.map_or(0, |since| now.since(since));
        let failing = self.stoppages.failing(now, stall);
        // The worst comes first. A starved process also measures long flushes.
        let measured = [
            (ImpairmentKind::HungVolume, self.volume_wait(), stall),
            (ImpairmentKind::NoReplicas, cut_off, stall),
            (ImpairmentKind::NoNameServer, unregistered, stall),
            (ImpairmentKind::Starved, pause, STARVED_MILLIS),
            (ImpairmentKind::SlowVolume, flush, slow_flush),
        ];
        let worst = measured
            .into_iter()
            .find(|(_, millis, limit)| millis >= limit)
            .map(|(kind, millis, _)| Impairment { kind, millis });
        let impairment = worst.filter(|it| it.kind.is_stall()).or(failing).or(worst);
        let last_flush = self.latest.last_flush;
        let flush_age = self.flushed_at.map(|at| now.since(at) + last_flush);
        let longest_wait = self.volume_wait().max(self.stoppages.delay(now, stall));
        HealthReport {
            delay_millis: flush.max(last_flush).max(pause).max(longest_wait),
            flush_age_millis: flush_age.unwrap_or(u64::MAX),
            // Such a series has no kind of its own, because controllers of the previous release would store it as an unknown one.
            blocks_sends: self.blocks_sends() || failing.is_some(),
            impairment,
            lagging: master.map_or_else(Subset::default, Master::lagging),
            min_in_sync: master.map_or(0, |master| master.options.min_in_sync as u32),
            moves_when_slow: false,
        }
    }
}
