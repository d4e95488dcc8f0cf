//! Why a consumer group is stuck. Masters report facts, `rules` finds the causes, and `findings` puts them into words.
//!
//! **Invariant:** [`Diagnosis::of`] is pure, and the CLI, the console and the operator have no rules of their own. A
//! broker group that could not be checked is named, so that silence never reads as health.

mod findings;
mod losses;
mod reason;
mod remedy;
mod rules;
mod state;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt};

use rmq_protocol::{
    body::{GroupFacts, Rates, TopicFlow},
    header::{ConsumerGroupHeader, GET_GROUP_FACTS},
};
use rmq_types::{GroupName, pop::popped_topic};
use serde::{Serialize, Serializer, ser::SerializeStruct as _};

use crate::{AdminClient, Answers, AskError, GroupLosses, answers::in_parallel, client::request};

pub use reason::Reason;
pub use remedy::{Head, Remedy};
pub use state::{Diagnoses, GroupState};

/// What is wrong with a group. It is healthy only if it has no findings and every broker group was checked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Diagnosis {
    /// At most one for each reason, in the order of the reasons.
    pub findings: Vec<Finding>,
    /// The broker groups on which something else may be wrong.
    pub unchecked: Vec<Unchecked>,
    /// What the group has lost and is about to lose.
    #[serde(flatten)]
    pub lost: GroupLosses,
    /// Its dead letters, if every broker group has counted its own.
    #[serde(skip)]
    pub dead_letters: Option<crate::LetterCounts>,
    /// Those of all broker groups. `None` if one of them has not measured its own, since a sum would be too small.
    #[serde(skip)]
    flows: Option<Vec<TopicFlow>>,
    /// Whether messages wait too long, whatever the cause.
    #[serde(skip)]
    is_lagging: bool,
}

impl Diagnosis {
    /// How fast the group's messages arrive and are finished, if every broker group has measured that.
    #[must_use]
    pub fn rates(&self) -> Option<Rates> {
        self.flows.as_ref().map(Rates::of)
    }

    /// The same for one topic of `group`, with the retries of its pops. `None` if the group does not read it.
    #[must_use]
    pub fn rates_in(&self, topic: &str, group: &str) -> Option<Rates> {
        let flows = self.flows.as_ref()?.iter();
        let mut of_topic = flows
            .filter(|it| popped_topic(&it.topic, group) == topic)
            .peekable();
        of_topic.peek()?;
        Some(Rates::of(of_topic))
    }
}

/// One cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Its kind, which has the remedy.
    pub reason: Reason,
    /// What it affects. The text is short, safe to print, and has no age or count that runs.
    pub message: String,
    /// The IDs of the first few clients that cause it, escaped and shortened.
    pub clients: Vec<String>,
    /// The first few steps of its remedy that a tool can take.
    pub remedies: Vec<Remedy>,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. {}", self.message, self.reason.remedy())
    }
}

impl Serialize for Finding {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("Finding", 4)?;
        fields.serialize_field("reason", self.reason.name())?;
        fields.serialize_field("message", &self.message)?;
        fields.serialize_field("remedy", self.reason.remedy())?;
        fields.serialize_field("clients", &self.clients)?;
        fields.end()
    }
}

/// A broker group that was not checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Unchecked {
    /// Its name.
    pub broker: String,
    /// Why not.
    pub why: NotChecked,
}

impl fmt::Display for Unchecked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", findings::printable(&self.broker), self.why)
    }
}

/// Why a broker group was not checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, thiserror::Error)]
pub enum NotChecked {
    /// It has no master that responds.
    #[error("did not respond")]
    Unreachable,
    /// It does not know the request.
    #[error("runs Java's broker")]
    Unsupported,
    /// The caller lacks the permission.
    #[error("denied the request, which needs Get or Sub on the group")]
    Refused,
    /// Messages wait there, and it is too early to say whether they move.
    #[error("has not had a serving master for a minute yet")]
    JustStarted,
    /// Messages wait there in queues that are too many to watch.
    #[error("has a backlog in lite topics or light queues, which are not examined")]
    LightQueues,
}

impl From<&AskError> for NotChecked {
    fn from(error: &AskError) -> Self {
        if error.is_unsupported() {
            Self::Unsupported
        } else if error.is_denial() {
            Self::Refused
        } else {
            Self::Unreachable
        }
    }
}

impl AdminClient {
    /// What the master at `addr` has seen of a group.
    pub async fn group_facts_at(
        &self,
        addr: &str,
        group: &GroupName,
    ) -> Result<GroupFacts, NotChecked> {
        let header = ConsumerGroupHeader {
            consumer_group: group.as_str().into(),
        };
        let request = request(GET_GROUP_FACTS, &header);
        let facts = self.fetch(addr, request, GroupFacts::from_json).await;
        facts.map_err(|error| NotChecked::from(&error))
    }

    /// Diagnoses a group on the brokers that were just asked about it. Those that failed are not asked again.
    pub async fn diagnose<T>(&self, group: &GroupName, brokers: &Answers<T>) -> Diagnosis {
        let addrs = brokers.iter().map(|answer| match &answer.outcome {
            Ok(_) => answer.target.addr.clone().ok_or(NotChecked::Unreachable),
            Err(error) => Err(error.into()),
        });
        let ask = |addr: Result<String, NotChecked>| async move {
            self.group_facts_at(&addr?, group).await
        };
        let facts = in_parallel(addrs.collect(), ask).await;
        let names = brokers.iter().map(|it| it.target.label().to_owned());
        Diagnosis::of(&names.zip(facts).collect::<BTreeMap<_, _>>())
    }
}
