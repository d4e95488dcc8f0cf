//! Planned changes of master: what is known of a group, who may take over, and what came of it.
//!
//! **Invariant:** [`Switchover`] decides and has no clock and no socket; [`AdminClient::switch_over`]
//! carries it out. A broker takes over only if the controllers hold it for alive and in sync and it
//! is near enough to catch up within moments.

mod drive;
mod machine;

pub use machine::{Action, Election, Event, LAG_BYTES_MAX, Switchover};

use rmq_types::health::{Impairment, ImpairmentKind};

#[cfg(doc)]
use crate::AdminClient;
use crate::Cause;

/// A member of a group as its controllers and the member itself describe it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// Its id at the controllers; a master keeps it.
    pub id: i64,
    /// Its address.
    pub addr: String,
    /// Whether the controllers heard of it lately.
    pub alive: bool,
    /// Whether it is in the SyncStateSet.
    pub in_sync: bool,
    /// Where its log ends; none if it did not say.
    pub log_end: Option<i64>,
    /// Whether it is known to keep topics and groups in the log. A Java broker keeps them beside it, and
    /// they are copied only every few seconds.
    pub logs_tables: bool,
    /// Why it does not work well, as the controllers last heard.
    pub impairment: Option<Impairment>,
    /// Whether its last time as master ended because it was slow. As a replica it may look healthy.
    pub was_slow: bool,
}

/// A group before its master changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    /// Its epoch.
    pub epoch: i32,
    /// The master's id.
    pub master: Option<i64>,
    /// Everybody who is registered at the controllers, by id.
    pub members: Vec<Member>,
    /// NameServers that answer and do not know the master, or another one.
    pub lacking_on: Vec<String>,
}

/// How a switchover ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The new master takes writes, and every NameServer knows it.
    Completed,
    /// The wanted broker was master already.
    AlreadyMaster,
    /// Nothing was changed; every reason.
    Refused(Vec<String>),
    /// The old master goes on.
    RolledBack {
        /// What was being done.
        step: &'static str,
        /// Why it was given up.
        why: Cause,
    },
    /// An election was held, but not everything is as it should be.
    Unverified {
        /// What is not.
        why: String,
    },
}

/// What came of a switchover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// How it ended.
    pub outcome: Outcome,
    /// The old master.
    pub from: Option<Member>,
    /// The new one.
    pub to: Option<Member>,
    /// The epoch in force.
    pub epoch: i32,
    /// End of the log when writes stopped. Absent if the master hung, so that the controllers fenced it.
    pub fenced_offset: Option<i64>,
    /// Milliseconds from the moment at which writes stopped until one was taken again.
    pub pause_millis: Option<u64>,
}

impl Group {
    fn master(&self) -> Option<&Member> {
        self.members
            .iter()
            .find(|member| Some(member.id) == self.master)
    }

    /// The master and who shall follow it, or every reason against it.
    pub fn choose(&self, wanted: Option<i64>) -> Result<(Member, Member), Vec<String>> {
        let member = |id: i64| self.members.iter().find(|member| member.id == id);
        let Some(master) = self.master() else {
            let why = "the group has no master: an election is needed, not a switchover";
            return Err(vec![why.to_owned()]);
        };
        let mut reasons = Vec::new();
        // Moving such a master is what repairs its routes.
        let explains_routes = master.is_hung() || master.suffers(ImpairmentKind::NoNameServer);
        if !self.lacking_on.is_empty() && !explains_routes {
            let servers = self.lacking_on.join(", ");
            reasons.push(format!(
                "the master is not registered with NameServer {servers}"
            ));
        }
        let Some(end) = master.log_end else {
            reasons.push(format!("the master {} is not responding", master.addr));
            return Err(reasons);
        };
        let chosen = match wanted {
            Some(id) => {
                let found = member(id);
                reasons.extend(found.map_or_else(|| vec![self.unknown(id)], |m| m.obstacles(end)));
                found
            }
            None => self.best(master.id, end, &mut reasons),
        };
        match chosen {
            Some(chosen) if reasons.is_empty() => Ok((master.clone(), chosen.clone())),
            _ => Err(reasons),
        }
    }

    fn unknown(&self, id: i64) -> String {
        let known: Vec<String> = self.members.iter().map(|m| m.id.to_string()).collect();
        format!("there is no broker {id}; known IDs: {}", known.join(", "))
    }

    /// The healthiest of the fit members, then the one with the longest log; among equals the one with the lowest id.
    fn best(&self, master: i64, end: i64, reasons: &mut Vec<String>) -> Option<&Member> {
        let others = self.members.iter().filter(|member| member.id != master);
        let fit = others.clone().filter(|m| m.obstacles(end).is_empty());
        let best = fit.max_by_key(|m| {
            (
                m.impairment.is_none(),
                !m.was_slow,
                m.log_end,
                std::cmp::Reverse(m.id),
            )
        });
        if best.is_none() {
            let before = reasons.len();
            reasons.extend(others.flat_map(|member| member.obstacles(end)));
            if reasons.len() == before {
                reasons.push("the group has no replica".to_owned());
            }
        }
        best
    }
}

impl Member {
    fn suffers(&self, kind: ImpairmentKind) -> bool {
        self.impairment.is_some_and(|it| it.kind == kind)
    }

    fn is_hung(&self) -> bool {
        self.suffers(ImpairmentKind::HungVolume)
    }

    /// What keeps it from taking over from a master whose log ends there.
    fn obstacles(&self, master_end: i64) -> Vec<String> {
        let id = self.id;
        if !self.alive {
            return vec![format!("broker {id} is not alive")];
        }
        let mut found = Vec::new();
        let hang = self.impairment.filter(|_| self.is_hung());
        found.extend(hang.map(|hang| hang.describe(&format!("broker {id}"))));
        if !self.in_sync {
            found.push(format!("broker {id} is not in sync"));
        }
        match self.log_end {
            None => found.push(format!("broker {id} is not responding at {}", self.addr)),
            Some(end) if master_end.saturating_sub(end) > LAG_BYTES_MAX => {
                let lag = master_end.saturating_sub(end);
                found.push(format!("broker {id} is {lag} bytes behind the master"));
            }
            Some(_) => {}
        }
        found
    }
}
