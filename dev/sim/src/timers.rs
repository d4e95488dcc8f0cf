//! Timer messages in the simulated log: the product's core on every member, and the check of its work.
//!
//! **Invariant:** what a message means depends on its id alone. Index files stay on their host whatever
//! happens to its volume, so the core also meets indexes of other logs.

use std::collections::{BTreeMap, BTreeSet};

use rmq_timer::{
    Anchor, Chunk, Destination, Lead, Limits, Log, MemoryFiles, Progress, Record, Timer, TimerKind,
    Timers, Unavailable,
};

use crate::{
    Bug, Violation,
    checker::Seen,
    env::Env,
    net::Node,
    tables::Kind,
    volume::{Entry, Volume},
};

const LIMITS: Limits = Limits {
    memory_entries: 8,
    batch: 4,
};
/// Each host's clock is this much ahead of the one before it.
const SKEW_MILLIS: u64 = 300;
/// Older records count as expired, and are rolled.
const RETAINED_RECORDS: usize = 100;
/// A group that has been healthy for a while has delivered what was due this long ago.
const LATE_MILLIS: i64 = 8000;

#[derive(Clone, Debug)]
enum Content {
    Timer(Timer),
    Delivery { id: u64 },
    Progress(Progress),
}

/// The timers of a run.
#[derive(Debug, Default)]
pub(crate) struct TimerWorld {
    /// By the id of the record.
    contents: BTreeMap<u64, Content>,
    /// By host, with the incarnation of its process.
    members: BTreeMap<Node, (u64, Timers<MemoryFiles>)>,
}

/// A member at one moment.
pub(crate) struct Member<'a> {
    pub(crate) node: Node,
    pub(crate) incarnation: u64,
    pub(crate) volume: &'a mut Volume,
    pub(crate) confirmed: usize,
    /// Its epoch, if it may write.
    pub(crate) leads: Option<u64>,
}

impl TimerWorld {
    /// Lets a member index its log. A master also delivers, and takes sends and recalls.
    pub(crate) fn tick(&mut self, env: &mut Env, member: Member<'_>) {
        let open = |files| (member.incarnation, Timers::open(files, LIMITS));
        let process = self
            .members
            .entry(member.node)
            .or_insert_with(|| open(MemoryFiles::default()));
        if process.0 != member.incarnation {
            *process = open(process.1.files().clone());
        }
        let timers = &mut process.1;
        let now = (env.now + member.node as u64 * SKEW_MILLIS) as i64;
        let mut log = MemberLog {
            contents: &mut self.contents,
            env,
            member,
            now,
        };
        while timers.follow(&mut log).is_ok() && !timers.is_current() {}
        let Some(generation) = log.member.leads else {
            return;
        };
        let roll_below = log.member.confirmed.saturating_sub(RETAINED_RECORDS) as u64;
        // It fails while a record is damaged, and the next tick tries again.
        let _ = timers.lead(
            &mut log,
            Lead {
                generation,
                now,
                roll_below,
            },
        );
        log.take_request();
    }

    /// Checks the log of a healthy master, and counts its deliveries.
    pub(crate) fn check(&self, log: &[Entry], now: u64) -> Result<u64, Violation> {
        let (mut owed, mut finished, mut batch) = (BTreeMap::new(), BTreeSet::new(), Vec::new());
        let mut deliveries = 0;
        for entry in log {
            match self.contents.get(&entry.id) {
                Some(Content::Timer(timer)) if timer.kind == TimerKind::Message => {
                    owed.insert(timer.id, timer.due);
                }
                Some(Content::Timer(timer)) if timer.kind == TimerKind::Recall => {
                    owed.remove(&timer.id);
                    finished.insert(timer.id);
                }
                Some(Content::Delivery { id }) if finished.contains(id) => {
                    return Err(Violation::TimerRepeated);
                }
                Some(Content::Delivery { id }) => {
                    owed.remove(id);
                    batch.push((entry.id, *id));
                    deliveries += 1;
                }
                // Consecutive record ids were written together. Others lost their progress record.
                Some(Content::Progress(_)) => {
                    let together = batch.drain(..).rev().zip((0..entry.id).rev());
                    finished.extend(
                        together
                            .filter(|(one, record)| one.0 == *record)
                            .map(|(one, _)| one.1),
                    );
                }
                Some(Content::Timer(_)) | None => {}
            }
        }
        if owed.values().any(|due| due + LATE_MILLIS < now as i64) {
            return Err(Violation::TimerLost);
        }
        Ok(deliveries)
    }
}

/// The offset of a record is its index.
struct MemberLog<'a> {
    contents: &'a mut BTreeMap<u64, Content>,
    env: &'a mut Env,
    member: Member<'a>,
    now: i64,
}

impl MemberLog<'_> {
    fn write(&mut self, content: Content) {
        let id = self.env.number();
        self.contents.insert(id, content);
        self.member.volume.write(id, Kind::Message);
    }

    fn get(&self, offset: u64) -> Result<Option<(Anchor, &Content)>, Unavailable> {
        let Some(entry) = self.member.volume.log.get(offset as usize) else {
            return Ok(None);
        };
        let content = self.contents.get(&entry.id);
        if entry.damaged && content.is_some() {
            return Err(Unavailable("damaged".to_owned()));
        }
        Ok(content.map(|content| {
            (
                Anchor {
                    offset,
                    stamp: entry.id,
                },
                content,
            )
        }))
    }

    fn take_request(&mut self) {
        let recent = self.end().saturating_sub(self.env.rng.between(1, 60));
        if self.env.rng.one_in(6) {
            let (id, due) = (
                self.env.number(),
                self.now + self.env.rng.between(1, 15_000) as i64,
            );
            let kind = TimerKind::Message;
            self.write(Content::Timer(Timer {
                due,
                topic: "t".into(),
                id,
                body_crc: 0,
                kind,
            }));
        } else if self.env.rng.one_in(3)
            && let Ok(Some((_, Content::Timer(timer)))) = self.get(recent)
            && timer.due > self.now
        {
            self.write(Content::Timer(Timer {
                kind: TimerKind::Recall,
                ..timer.clone()
            }));
        }
    }
}

impl Log for MemberLog<'_> {
    fn confirmed(&self) -> u64 {
        self.member.confirmed as u64
    }

    fn end(&self) -> u64 {
        if self.env.has(Bug::TimersIgnoreUnconfirmed) {
            return self.confirmed();
        }
        self.member.volume.log.len() as u64
    }

    fn holds(&self, anchor: Anchor) -> Result<bool, Unavailable> {
        Ok(self
            .get(anchor.offset)?
            .is_some_and(|(held, _)| held == anchor))
    }

    fn read(&mut self, from: u64) -> Result<Chunk, Unavailable> {
        let mut records = Vec::new();
        for offset in from..self.confirmed() {
            if let Some((anchor, Content::Timer(timer))) = self.get(offset)? {
                if records.len() == LIMITS.batch {
                    return Ok(Chunk {
                        records,
                        more: true,
                    });
                }
                records.push(Record {
                    anchor,
                    timer: Some(timer.clone()),
                });
            }
        }
        Ok(Chunk {
            records,
            more: false,
        })
    }

    fn progress(&mut self) -> Result<Option<(Anchor, Progress)>, Unavailable> {
        for offset in (0..self.confirmed()).rev() {
            if let Some((anchor, Content::Progress(progress))) = self.get(offset)? {
                return Ok(Some((anchor, progress.clone())));
            }
        }
        Ok(None)
    }

    fn copy(&mut self, offsets: &[u64], to: Destination) -> Result<usize, Unavailable> {
        let mut timers = Vec::new();
        for offset in offsets {
            if let Some((_, Content::Timer(timer))) = self.get(*offset)? {
                timers.push(timer.clone());
            }
        }
        for timer in timers {
            if to == Destination::Topic && timer.due > self.now {
                self.env.seen.push(Seen::Broken(Violation::TimerEarly));
            }
            self.write(match (to, timer.kind) {
                (Destination::Topic, _) => Content::Delivery { id: timer.id },
                (_, TimerKind::Recall) => Content::Timer(timer),
                _ => Content::Timer(Timer {
                    kind: TimerKind::Rolled,
                    ..timer
                }),
            });
        }
        Ok(offsets.len())
    }

    fn append_progress(&mut self, progress: &Progress) -> Result<(), Unavailable> {
        self.write(Content::Progress(progress.clone()));
        Ok(())
    }
}
