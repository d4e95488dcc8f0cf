//! The steps of which a cluster's life is made, and their text.
//!
//! **Invariant:** a life is read from the text that it prints, so any failure can be played again.

use super::shape::{Binary, Course, Shape};
use crate::suite::fixtures::delivery::Habit;
use anyhow::Context as _;
use std::fmt;
use std::str::FromStr;

/// A topic that the administrator manages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    Orders,
    Audit,
    /// A parent of lite topics.
    Sessions,
}

impl Topic {
    pub(crate) const ALL: [Self; 3] = [Self::Orders, Self::Audit, Self::Sessions];

    pub(crate) fn name(self) -> &'static str {
        ["orders", "audit", "sessions"][self as usize]
    }
}

/// A consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Consumer {
    /// Pulls both ordinary topics, and makes the retries and the dead letters.
    Pullers,
    /// Pops both ordinary topics, unless its mode is pull.
    Poppers,
    /// Reads the lite topics.
    Agents,
}

impl Consumer {
    pub(crate) const ALL: [Self; 3] = [Self::Pullers, Self::Poppers, Self::Agents];

    pub(crate) fn name(self) -> &'static str {
        ["pullers", "poppers", "agents"][self as usize]
    }
}

/// A kind of message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Plain,
    Batch,
    Ordered,
    Delayed,
    Timer,
    /// Stays open until the consumers next catch up.
    Transactional,
    Lite,
    /// Sent back by its consumer.
    Retried,
    /// Sent back for the last time.
    Dead,
    /// Popped and not acknowledged.
    InFlight,
}

impl Kind {
    pub(super) const ALL: [Self; 10] = [
        Self::Plain,
        Self::Batch,
        Self::Ordered,
        Self::Delayed,
        Self::Timer,
        Self::Transactional,
        Self::Lite,
        Self::Retried,
        Self::Dead,
        Self::InFlight,
    ];
}

/// What an administrator does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Change {
    AddReplica,
    RemoveReplica,
    /// On the volumes that the group left, if it was there before.
    AddGroup,
    RemoveGroup,
    AddQueues(Topic),
    RemoveQueues(Topic),
    /// From all groups to the first, and from one to the next.
    MoveTopic(Topic),
    DeleteTopic(Topic),
    CreateTopic(Topic),
    DeleteConsumer(Consumer),
    CreateConsumer(Consumer),
    LengthenRetention(Topic),
    ShortenRetention(Topic),
    /// Sets `keepOrder` on all topics.
    KeepOrder,
    /// Lowers the memory bounds to little more than a life needs, or puts them back.
    Bound,
    /// Sets the mode of the poppers to pull, or back to pop.
    SwitchMode,
    /// Sets `spec.archive.retention`.
    RetainByDefault,
    /// Sets the quotas of topics and consumer groups, or removes them.
    Quota,
    /// Changes settings that must affect no message, or puts them back.
    Tune,
    ArchiveOn,
    ArchiveOff,
    MoveArchive,
    SecurityOn,
    /// A new cluster on the kept volumes.
    Reapply,
    /// To the moment before the last change if the window has it, and otherwise to the present.
    Restore,
    /// A planned promotion of a standby.
    Promote,
    /// A life that has this change begins with the last release.
    Upgrade,
}

impl Change {
    pub(super) fn all() -> Vec<Self> {
        let mut all = vec![
            Self::AddReplica,
            Self::RemoveReplica,
            Self::AddGroup,
            Self::RemoveGroup,
            Self::RetainByDefault,
            Self::Quota,
            Self::Tune,
            Self::ArchiveOn,
            Self::ArchiveOff,
            Self::MoveArchive,
            Self::SecurityOn,
            Self::Reapply,
            Self::Restore,
            Self::Promote,
            Self::KeepOrder,
            Self::Bound,
            Self::SwitchMode,
            Self::Upgrade,
        ];
        for of_topic in [
            Self::AddQueues,
            Self::RemoveQueues,
            Self::MoveTopic,
            Self::DeleteTopic,
            Self::CreateTopic,
            Self::LengthenRetention,
            Self::ShortenRetention,
        ] {
            all.extend(Topic::ALL.map(of_topic));
        }
        all.extend(Consumer::ALL.map(Self::DeleteConsumer));
        all.extend(Consumer::ALL.map(Self::CreateConsumer));
        all
    }

    /// Whether queues leave, so that the change may wait for the consumers.
    pub(super) fn drains(self) -> bool {
        matches!(
            self,
            Self::RemoveGroup | Self::RemoveQueues(_) | Self::MoveTopic(_)
        )
    }

    pub(super) fn topic(self) -> Option<Topic> {
        match self {
            Self::AddQueues(topic)
            | Self::RemoveQueues(topic)
            | Self::MoveTopic(topic)
            | Self::DeleteTopic(topic)
            | Self::CreateTopic(topic)
            | Self::LengthenRetention(topic)
            | Self::ShortenRetention(topic) => Some(topic),
            _ => None,
        }
    }

    /// Its name without its topic or consumer group.
    pub(super) fn verb(self) -> String {
        let mut name = format!("{self:?}");
        name.truncate(name.find('(').unwrap_or(name.len()));
        name
    }
}

/// What happens between changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// Every log file that holds a message leaves the volumes.
    Expire,
    /// The volumes are nearly full, so those files are deleted early, while delayed messages and retries still wait.
    Fill,
    /// Compaction runs until it rests.
    Compact,
    PassGrace,
    /// The recovery window passes, and the grace after it.
    PassWindow,
    Restart,
    /// Of every master.
    Kill,
    /// The bucket fails for a while.
    Outage,
    /// The brokers start with memory bounds below what they hold, which are then raised.
    Squeeze,
}

impl Event {
    pub(super) const ALL: [Self; 9] = [
        Self::Expire,
        Self::Fill,
        Self::Compact,
        Self::PassGrace,
        Self::PassWindow,
        Self::Restart,
        Self::Kill,
        Self::Outage,
        Self::Squeeze,
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The changes before this step only shape the first manifest.
    Start,
    /// To every queue of the topic.
    Send(Kind, Topic),
    /// Open transactions commit, and every consumer group catches up.
    Read,
    /// The workers get new jobs and run for one round, after which some jobs are unread and some retries wait.
    Jobs,
    /// The workers' application changes.
    Workers(Habit),
    Change(Change),
    Event(Event),
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start | Self::Read | Self::Jobs | Self::Workers(_) => write!(f, "{self:?}"),
            Self::Send(kind, topic) => write!(f, "Send({kind:?},{topic:?})"),
            Self::Change(change) => write!(f, "{change:?}"),
            Self::Event(event) => write!(f, "{event:?}"),
        }
    }
}

/// Steps of which each is possible after those before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Life {
    steps: Vec<Step>,
    first_shape: Shape,
}

impl Life {
    /// Leaves out the steps that are not possible.
    pub(super) fn of(mut steps: Vec<Step>) -> Self {
        let mut course = Course::new(if steps.contains(&Step::Change(Change::Upgrade)) {
            Binary::LastRelease
        } else {
            Binary::Tested
        });
        let mut first_shape = course.shape;
        steps.retain(|step| {
            let Some(next) = course.after(*step) else {
                return false;
            };
            if *step == Step::Start {
                first_shape = next.shape;
            }
            course = next;
            true
        });
        Self { steps, first_shape }
    }

    pub(crate) fn first_shape(&self) -> Shape {
        self.first_shape
    }

    pub(super) fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// The steps from [`Step::Start`] on, with their positions.
    pub(super) fn played(&self) -> impl Iterator<Item = (usize, Step)> {
        let steps = self.steps.iter().copied().enumerate();
        steps.skip_while(|(_, step)| *step != Step::Start)
    }

    pub(super) fn changes(&self) -> usize {
        self.played()
            .filter(|(_, step)| matches!(step, Step::Change(_)))
            .count()
    }
}

impl fmt::Display for Life {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: Vec<_> = self.steps.iter().map(Step::to_string).collect();
        f.write_str(&words.join(" "))
    }
}

impl FromStr for Life {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let mut known = vec![Step::Start, Step::Read, Step::Jobs];
        known.extend(Habit::ALL.map(Step::Workers));
        known.extend(Change::all().into_iter().map(Step::Change));
        known.extend(Event::ALL.map(Step::Event));
        for topic in Topic::ALL {
            known.extend(Kind::ALL.map(|kind| Step::Send(kind, topic)));
        }
        let read = |word: &str| {
            let step = known.iter().find(|step| step.to_string() == word);
            step.copied()
                .with_context(|| format!("there is no step {word}"))
        };
        let steps = text.split_whitespace().map(read);
        let steps = steps.collect::<anyhow::Result<Vec<_>>>()?;
        anyhow::ensure!(steps.contains(&Step::Start), "the steps must include Start");
        let life = Self::of(steps.clone());
        anyhow::ensure!(
            life.steps == steps,
            "only these of the steps are possible: {life}"
        );
        Ok(life)
    }
}
