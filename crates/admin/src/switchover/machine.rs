//! A planned change of master, step by step: look, fence, catch up, elect, verify.
//!
//! Where the log does not carry topics and groups, they are compared before the fence, which keeps the pause
//! short, and again behind it, which decides.
//!
//! A master whose volume hangs cannot be fenced from here. The controllers then fence it, and they check that the
//! successor has every acknowledged message. They may elect another member than the one asked for.
//!
//! Pure. Whoever drives it performs each [`Action`] and hands its [`Event`] to [`Switchover::step`],
//! with the time of its own clock.
//!
//! **Invariant:** nothing is changed before every check has passed. Until the election was asked for,
//! whatever goes wrong lifts the fence and leaves the old master in its place; a driver that dies
//! leaves a fence that ends by itself. An election is asked for once, for one epoch: it cannot end
//! the epoch of anybody else.

use rmq_types::Moment;

use super::{Group, Member, Outcome, Report};
use crate::Cause;

/// How far behind the master a broker may be that shall take over.
pub const LAG_BYTES_MAX: i64 = 16 * 1024 * 1024;
/// Longest wait for the tables while writes go on. A Java replica copies them every twelve seconds.
const TABLES_MILLIS: u64 = 20_000;
/// Longest wait for the last bytes, while nobody can write.
const CATCH_UP_MILLIS: u64 = 5_000;
/// Longest wait until the new master takes writes and every NameServer knows it.
const VERIFY_MILLIS: u64 = 10_000;
/// Longest wait for an election that the controllers hold by themselves once they have fenced a hung master.
const DEPOSE_MILLIS: u64 = 5_000;

/// What the driver does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Ask controllers, members and NameServers about the group: [`Event::Seen`].
    Look,
    /// Stop the writes of this master: [`Event::Fenced`].
    Fence {
        /// The master.
        addr: String,
        /// Its epoch.
        epoch: i32,
    },
    /// Ask a broker where its log ends: [`Event::End`].
    AskEnd {
        /// The broker.
        addr: String,
    },
    /// Ask which topics and groups the successor has not copied yet: [`Event::Uncopied`].
    CompareTables {
        /// The master.
        from: String,
        /// Its successor.
        to: String,
    },
    /// Have this broker elected: [`Event::Elected`].
    Elect {
        /// Its id.
        id: i64,
        /// The epoch that ends.
        epoch: i32,
    },
    /// Have the controllers fence a hung master and elect this broker, unless that loses messages: [`Event::Elected`].
    Depose {
        /// Its id.
        id: i64,
        /// The epoch that ends.
        epoch: i32,
    },
    /// Try a write: [`Event::Written`].
    Write {
        /// The new master.
        addr: String,
    },
    /// Ask which NameServers do not know this master: [`Event::Routed`].
    AskRoutes {
        /// The new master.
        addr: String,
    },
    /// Lift the fence: [`Event::Lifted`].
    Lift {
        /// The old master.
        addr: String,
        /// Its epoch.
        epoch: i32,
    },
    /// It is over.
    Finish(Box<Report>),
}

/// What came of an [`Action`]. Errors are sentences for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The group, or why nobody can say what it is.
    Seen(Result<Group, String>),
    /// The end of the log after the last write.
    Fenced(Result<i64, Cause>),
    /// The end of a log; none if the broker did not say.
    End(Option<i64>),
    /// The topics and groups that the successor lacks or has with other settings.
    Uncopied(Result<Vec<String>, Cause>),
    /// What the controllers decided.
    Elected(Election),
    /// Whether the write was taken.
    Written(Result<(), String>),
    /// The NameServers that do not know the master yet.
    Routed(Vec<String>),
    /// Whatever came of it: a fence ends by itself.
    Lifted,
}

/// What became of an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Election {
    /// The epoch that began.
    Held(i32),
    /// Nothing has changed.
    Refused(Cause),
    /// No answer: it may have been held.
    Unknown(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Look,
    Fence,
    CatchUp,
    Tables,
    Elect,
    /// The election's answer was lost.
    Doubt(String),
    Depose,
    /// The request has failed, but the controllers may have fenced the master for it.
    Successor(Cause),
    Write,
    Route,
    Lift {
        step: &'static str,
        why: Cause,
    },
    Over,
}

/// A switchover of one group.
#[derive(Clone, Debug)]
pub struct Switchover {
    /// The wanted master; without one the best is chosen.
    wanted: Option<i64>,
    step: Step,
    from: Member,
    to: Member,
    epoch: i32,
    new_epoch: Option<i32>,
    fenced_offset: Option<i64>,
    /// When writes stopped at the earliest.
    fenced_at: Moment,
    /// Until when the present step may last.
    until: Moment,
    pause_millis: Option<u64>,
}

impl Switchover {
    /// A switchover to the broker with this id, or to the best one. Begins with [`Action::Look`].
    #[must_use]
    pub fn new(wanted: Option<i64>) -> Self {
        Self {
            wanted,
            step: Step::Look,
            from: Member::default(),
            to: Member::default(),
            epoch: 0,
            new_epoch: None,
            fenced_offset: None,
            fenced_at: Moment::default(),
            until: Moment::default(),
            pause_millis: None,
        }
    }

    /// What came of the last action, and what to do next. An event that does not answer it is passed
    /// over: the same action comes again.
    pub fn step(&mut self, now: Moment, event: Event) -> Action {
        match (self.step.clone(), event) {
            (Step::Look, Event::Seen(seen)) => self.looked(now, seen),
            (Step::Fence, Event::Fenced(fenced)) => self.fenced(now, fenced),
            (Step::CatchUp, Event::End(end)) => self.caught_up(now, end),
            (Step::Tables, Event::Uncopied(uncopied)) => self.compared(now, &uncopied),
            (Step::Elect, Event::Elected(election)) => self.elected(now, election),
            (Step::Doubt(why), Event::Seen(seen)) => self.doubted(now, why, seen),
            (Step::Depose, Event::Elected(election)) => self.deposed(now, election),
            (Step::Successor(why), Event::Seen(seen)) => self.sought_successor(now, why, seen),
            (Step::Write, Event::Written(written)) => self.written(now, written),
            (Step::Route, Event::Routed(missing)) => self.routed(now, &missing),
            (Step::Lift { step, why }, Event::Lifted) => {
                self.finish(Outcome::RolledBack { step, why })
            }
            _ => self.action(),
        }
    }

    /// The action that the present step waits for.
    fn action(&self) -> Action {
        let (from, to) = (self.from.addr.clone(), self.to.addr.clone());
        let epoch = self.epoch;
        match &self.step {
            Step::Look | Step::Doubt(_) | Step::Successor(_) => Action::Look,
            Step::Fence => Action::Fence { addr: from, epoch },
            Step::CatchUp => Action::AskEnd { addr: to },
            Step::Tables => Action::CompareTables { from, to },
            Step::Elect => Action::Elect {
                id: self.to.id,
                epoch,
            },
            Step::Depose => Action::Depose {
                id: self.to.id,
                epoch,
            },
            Step::Write => Action::Write { addr: to },
            Step::Route => Action::AskRoutes { addr: to },
            Step::Lift { .. } => Action::Lift { addr: from, epoch },
            Step::Over => Action::Finish(Box::new(self.report(Outcome::Completed))),
        }
    }

    fn go(&mut self, step: Step) -> Action {
        self.step = step;
        self.action()
    }

    fn finish(&mut self, outcome: Outcome) -> Action {
        self.step = Step::Over;
        Action::Finish(Box::new(self.report(outcome)))
    }

    fn report(&self, outcome: Outcome) -> Report {
        Report {
            outcome,
            from: Some(self.from.clone()).filter(|member| !member.addr.is_empty()),
            to: Some(self.to.clone()).filter(|member| !member.addr.is_empty()),
            epoch: self.new_epoch.unwrap_or(self.epoch),
            fenced_offset: self.fenced_offset,
            pause_millis: self.pause_millis,
        }
    }

    fn looked(&mut self, now: Moment, seen: Result<Group, String>) -> Action {
        let group = match seen {
            Ok(group) => group,
            Err(why) => return self.finish(Outcome::Refused(vec![why])),
        };
        self.epoch = group.epoch;
        let (from, to) = match group.choose(self.wanted) {
            Ok(pair) => pair,
            Err(reasons) => return self.finish(Outcome::Refused(reasons)),
        };
        (self.from, self.to) = (from, to);
        if self.from.id == self.to.id {
            return self.finish(Outcome::AlreadyMaster);
        }
        if self.from.is_hung() && self.logs_tables() {
            self.fenced_at = now;
            return self.go(Step::Depose);
        }
        if self.logs_tables() {
            return self.fence(now);
        }
        self.until = now.plus_millis(TABLES_MILLIS);
        self.go(Step::Tables)
    }

    fn logs_tables(&self) -> bool {
        self.from.logs_tables && self.to.logs_tables
    }

    fn fence(&mut self, now: Moment) -> Action {
        self.fenced_at = now;
        self.go(Step::Fence)
    }

    fn compared(&mut self, now: Moment, uncopied: &Result<Vec<String>, Cause>) -> Action {
        let id = self.to.id;
        let why: Option<Cause> = match uncopied.as_deref() {
            Ok([]) => None,
            _ if now < self.until => return self.action(),
            Ok([first, others @ ..]) => Some(
                format!(
                    "broker {id} has not copied {first} and {} more changes of the master's tables",
                    others.len()
                )
                .into(),
            ),
            Err(error) => {
                Some(error.reworded(format!("cannot compare the tables of broker {id}: {error}")))
            }
        };
        match (self.fenced_offset, why) {
            // Sends that keep creating topics end with the fence.
            (None, _) => self.fence(now),
            (Some(_), None) => self.go(Step::Elect),
            (Some(_), Some(why)) => self.roll_back("catching up", why),
        }
    }

    fn fenced(&mut self, now: Moment, fenced: Result<i64, Cause>) -> Action {
        match fenced {
            Ok(offset) => {
                self.fenced_offset = Some(offset);
                self.until = now.plus_millis(CATCH_UP_MILLIS);
                self.go(Step::CatchUp)
            }
            // Perhaps it is up all the same, and only the answer was lost.
            Err(why) => self.roll_back("fencing", why),
        }
    }

    fn caught_up(&mut self, now: Moment, end: Option<i64>) -> Action {
        let wanted = self.fenced_offset.unwrap_or_default();
        if end.is_some_and(|end| end >= wanted) {
            return self.go(if self.logs_tables() {
                Step::Elect
            } else {
                Step::Tables
            });
        }
        if now < self.until {
            return self.action();
        }
        let (id, seconds) = (self.to.id, CATCH_UP_MILLIS / 1000);
        let has = end.map_or_else(
            || "did not report how much it has copied".to_owned(),
            |end| format!("has copied {end}"),
        );
        let why = format!("broker {id} {has} of {wanted} bytes after {seconds} s");
        self.roll_back("catching up", why)
    }

    fn elected(&mut self, now: Moment, election: Election) -> Action {
        match election {
            Election::Held(epoch) => self.verify(now, epoch),
            Election::Refused(why) => self.roll_back("electing", why),
            Election::Unknown(why) => {
                self.until = now.plus_millis(VERIFY_MILLIS);
                self.go(Step::Doubt(why))
            }
        }
    }

    fn doubted(&mut self, now: Moment, why: String, seen: Result<Group, String>) -> Action {
        match seen {
            Ok(group) if group.epoch == self.epoch => self.roll_back("electing", why),
            Ok(group) if group.master == Some(self.to.id) => self.verify(now, group.epoch),
            Ok(group) => {
                let master = group.master.map_or_else(
                    || "there is no master".to_owned(),
                    |id| format!("broker {id} is master"),
                );
                self.new_epoch = Some(group.epoch);
                let why = format!("another election was held in the meantime: {master}");
                self.finish(Outcome::Unverified { why })
            }
            Err(_) if now < self.until => self.action(),
            Err(unseen) => {
                let why = format!("{why}; checking the result also failed: {unseen}");
                self.finish(Outcome::Unverified { why })
            }
        }
    }

    fn deposed(&mut self, now: Moment, election: Election) -> Action {
        let why = match election {
            Election::Held(epoch) => return self.verify(now, epoch),
            Election::Refused(why) => why,
            Election::Unknown(why) => why.into(),
        };
        self.until = now.plus_millis(DEPOSE_MILLIS);
        self.go(Step::Successor(why))
    }

    fn sought_successor(&mut self, now: Moment, why: Cause, seen: Result<Group, String>) -> Action {
        let is_successor = |member: &&Member| member.id != self.from.id;
        if let Ok(group) = &seen
            && let Some(winner) = group.master().filter(is_successor)
        {
            self.to = winner.clone();
            return self.verify(now, group.epoch);
        }
        match seen {
            _ if now < self.until => self.action(),
            Ok(group) if group.epoch == self.epoch => {
                let step = "replacing a master whose volume hangs";
                self.finish(Outcome::RolledBack { step, why })
            }
            seen => self.doubted(now, why.to_string(), seen),
        }
    }

    fn verify(&mut self, now: Moment, epoch: i32) -> Action {
        self.new_epoch = Some(epoch);
        self.until = now.plus_millis(VERIFY_MILLIS);
        self.go(Step::Write)
    }

    fn written(&mut self, now: Moment, written: Result<(), String>) -> Action {
        match written {
            Ok(()) => {
                self.pause_millis = Some(now.since(self.fenced_at));
                self.go(Step::Route)
            }
            Err(_) if now < self.until => self.action(),
            Err(why) => {
                let why = format!("the new master does not accept writes: {why}");
                self.finish(Outcome::Unverified { why })
            }
        }
    }

    fn routed(&mut self, now: Moment, missing: &[String]) -> Action {
        if missing.is_empty() {
            self.finish(Outcome::Completed)
        } else if now < self.until {
            self.action()
        } else {
            let missing = missing.join(", ");
            let why = format!("the new master is not registered with NameServer {missing}");
            self.finish(Outcome::Unverified { why })
        }
    }

    fn roll_back(&mut self, step: &'static str, why: impl Into<Cause>) -> Action {
        let why = why.into();
        self.go(Step::Lift { step, why })
    }
}

#[cfg(test)]
#[path = "machine_tests.rs"]
mod tests;
