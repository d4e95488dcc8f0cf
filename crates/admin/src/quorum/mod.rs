//! The controllers' quorum, judged from all their responses together, with its cause and remedy in words.
//!
//! **Invariant:** pure. No controller's word makes it the leader: Java's go on claiming to
//! lead when they are alone. Every tool and the operator judge through [`Quorum::judge`].

mod beliefs;
#[cfg(test)]
mod tests;

/// What a controller says about the lead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stance {
    /// It does not respond.
    Silent,
    /// It knows of no leader.
    Undecided,
    /// It knows of no leader, and started with an empty volume.
    Emptied,
    /// It takes the controller of this name for the leader.
    Follows(String),
    /// It claims to lead.
    Leads,
}

/// A controller's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerReport {
    /// What messages call it.
    pub name: String,
    /// What it says.
    pub stance: Stance,
}

/// What tells controllers that are down from those that only the caller cannot reach.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuorumEvidence {
    /// A broker reports that it hears from a leader.
    pub brokers_reach_leader: bool,
    /// The leader has just served a request that it serves only after a majority has confirmed it.
    pub is_confirmed: bool,
}

/// What is wrong with a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumTrouble {
    /// No controller responds.
    Silent,
    /// No majority responds to the caller, but the controllers work for others.
    OutOfSight,
    /// Fewer than a majority respond.
    TooFew,
    /// A majority responds, and has no leader.
    NoLeader,
    /// More than one controller claims to lead.
    RivalLeaders,
    /// There is a leader, but some controllers are silent or do not follow it.
    Minority,
    /// All agree, but they are so few that none may fail.
    NoSpare,
}

/// The state of the controllers as a whole. The default is that of a cluster without any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quorum {
    /// The controller that a majority follows.
    pub leader: Option<String>,
    /// What is wrong.
    pub trouble: Option<QuorumTrouble>,
    /// How many controllers belong to it.
    pub size: usize,
    /// The controllers that claim to lead although no majority follows them.
    pub rivals: Vec<String>,
    /// The controllers that respond and do not follow the leader, if there is one.
    pub dissenting: Vec<String>,
    silent: Vec<String>,
    /// The controllers that know no leader and started with an empty volume.
    empty: Vec<String>,
    responding: usize,
}

impl Quorum {
    /// Judges a quorum of `size` controllers. One that has no report counts as silent.
    #[must_use]
    pub fn judge(reports: &[ControllerReport], size: usize, evidence: QuorumEvidence) -> Self {
        let names = |holds: &dyn Fn(&ControllerReport) -> bool| -> Vec<String> {
            let found = reports.iter().filter(|it| holds(it));
            found.map(|it| it.name.clone()).collect()
        };
        let silent = names(&|it| it.stance == Stance::Silent);
        let mut rivals = names(&|it| it.stance == Stance::Leads);
        let is_confirmed = evidence.is_confirmed && rivals.len() == 1;
        let mut followed = rivals.iter().filter(|name| {
            let supporters = reports.iter().filter(|it| it.supports(name));
            is_confirmed || supporters.count() * 2 > size
        });
        // Controllers with different lists of peers can each have a majority.
        let leader = followed.next().filter(|_| followed.next().is_none());
        let leader = leader.cloned();
        rivals.retain(|name| Some(name) != leader.as_ref());
        let dissenting = leader.as_ref().map_or_else(Vec::new, |leader| {
            names(&|it| it.stance != Stance::Silent && !it.supports(leader))
        });
        let mut quorum = Self {
            leader,
            trouble: None,
            size,
            rivals,
            dissenting,
            responding: reports.len() - silent.len(),
            silent,
            empty: names(&|it| it.stance == Stance::Emptied),
        };
        quorum.trouble = quorum.find_trouble(evidence);
        quorum
    }

    fn find_trouble(&self, evidence: QuorumEvidence) -> Option<QuorumTrouble> {
        let has_leader = self.leader.is_some();
        let lacks_majority = self.responding < self.majority();
        Some(match self.responding {
            _ if self.size == 0 => return None,
            0 if evidence.brokers_reach_leader => QuorumTrouble::OutOfSight,
            0 => QuorumTrouble::Silent,
            _ if lacks_majority && has_leader => QuorumTrouble::OutOfSight,
            _ if lacks_majority => QuorumTrouble::TooFew,
            _ if self.rivals.len() + usize::from(has_leader) > 1 => QuorumTrouble::RivalLeaders,
            _ if !has_leader => QuorumTrouble::NoLeader,
            _ if self.agreeing() < self.size => QuorumTrouble::Minority,
            _ if self.size == self.majority() => QuorumTrouble::NoSpare,
            _ => return None,
        })
    }

    const fn majority(&self) -> usize {
        self.size / 2 + 1
    }

    const fn agreeing(&self) -> usize {
        self.responding - self.dissenting.len()
    }

    /// Whether there are controllers, and none is known to be able to replace a master.
    #[must_use]
    pub const fn is_lost(&self) -> bool {
        self.size > 0 && self.leader.is_none()
    }

    /// Whether the controllers certainly do not work as one: they have no leader, or several.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        match self.trouble {
            Some(QuorumTrouble::OutOfSight) => false,
            Some(QuorumTrouble::RivalLeaders) => true,
            _ => self.is_lost(),
        }
    }

    /// The trouble as a clause; empty without one.
    #[must_use]
    pub fn cause(&self) -> String {
        let responding = self.responding;
        let size = self.size;
        let rivals = self.rivals.join(", ");
        match (self.trouble, &self.leader) {
            (None, _) => String::new(),
            (Some(QuorumTrouble::Silent), _) => "no controller is responding".to_owned(),
            (Some(QuorumTrouble::OutOfSight), None) => {
                "no controller is reachable from here, although the brokers reach them".to_owned()
            }
            (Some(QuorumTrouble::OutOfSight), Some(_)) => format!(
                "only {responding} of {size} controllers can be reached from here, although a \
                 majority confirms the leader"
            ),
            (Some(QuorumTrouble::TooFew), _) => format!(
                "the controllers have no leader, because only {responding} of {size} can be reached"
            ),
            (Some(QuorumTrouble::NoLeader), _) => {
                format!("the controllers have no leader, although {responding} of {size} respond")
            }
            (Some(QuorumTrouble::RivalLeaders), Some(leader)) => format!(
                "more than one controller claims to lead: the majority follows {leader}, and not {rivals}"
            ),
            (Some(QuorumTrouble::RivalLeaders), None) => {
                format!("the controllers have no leader, because each of {rivals} claims to lead")
            }
            (Some(QuorumTrouble::Minority), _) => {
                let agreeing = self.agreeing();
                let spare = if agreeing > self.majority() {
                    ""
                } else {
                    ", so failover stops if one more fails"
                };
                format!("only {agreeing} of {size} controllers agree on the leader{spare}")
            }
            (Some(QuorumTrouble::NoSpare), _) => {
                let count = if size == 1 {
                    "there is only one controller"
                } else {
                    "there are only two controllers"
                };
                format!("{count}, so failover stops while one is down")
            }
        }
    }

    /// What to do about the trouble; empty without one.
    #[must_use]
    pub fn advice(&self) -> String {
        let reach = |names: &[String]| match names {
            [] => "start the controllers that are not running".to_owned(),
            names => format!(
                "start {} or, if running, check the network and the volume",
                names.join(", ")
            ),
        };
        let inspect = |names: &[String]| {
            format!(
                "check {} for a slow or hung volume, and for cut links to the other controllers",
                names.join(", ")
            )
        };
        let waiting = self.waiting();
        let mut steps = Vec::new();
        match self.trouble {
            None => return String::new(),
            Some(QuorumTrouble::Silent) => return "start the controllers".to_owned(),
            Some(QuorumTrouble::OutOfSight) => {
                return "check the network between here and the controllers".to_owned();
            }
            Some(QuorumTrouble::NoSpare) => return "run three controllers".to_owned(),
            Some(QuorumTrouble::NoLeader) if waiting.is_empty() => steps.push(
                "if this outlasts an election, check their logs, their volumes for slow flushes, and the \
                 links between them"
                    .to_owned(),
            ),
            Some(QuorumTrouble::RivalLeaders) if self.leader.is_none() => steps.push(
                "check the links between them, and that all have the same list of peers".to_owned(),
            ),
            Some(_) => {}
        }
        let mut dissenting = self.dissenting.clone();
        dissenting.retain(|name| !waiting.contains(name));
        if !dissenting.is_empty() {
            steps.push(inspect(&dissenting));
        }
        if !waiting.is_empty() {
            steps.push(format!(
                "{} started with an empty volume, and must first hear from every other controller",
                waiting.join(", ")
            ));
        }
        if self.responding < self.size {
            steps.push(reach(&self.silent));
        }
        if !waiting.is_empty() && self.is_lost() {
            steps.push(
                "if one is gone for good, start all controllers with empty volumes, and they rebuild their \
                 state from the brokers"
                    .to_owned(),
            );
        }
        steps.join("; ")
    }

    /// The controllers that take no part until the silent ones respond.
    fn waiting(&self) -> &[String] {
        if self.responding < self.size {
            &self.empty
        } else {
            &[]
        }
    }

    /// The trouble and what to do about it.
    #[must_use]
    pub fn explain(&self) -> Option<String> {
        self.trouble
            .map(|_| format!("{}: {}", self.cause(), self.advice()))
    }
}

impl ControllerReport {
    fn supports(&self, leader: &str) -> bool {
        match &self.stance {
            Stance::Leads => self.name == leader,
            Stance::Follows(name) => name == leader,
            Stance::Silent | Stance::Undecided | Stance::Emptied => false,
        }
    }
}
