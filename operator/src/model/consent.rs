//! One confirmation for every change that needs consent: a token in the annotation `rocketmq.rs/confirm`.
//!
//! A token is a hash of the [`Change`] and of the object's UID, generation and round. The round is a counter in the
//! status, which rises once confirmed changes are complete. A token is no secret: the right to annotate the object is
//! the right to confirm.
//!
//! **Invariant:** pure. A token approves no other change, no other object, nothing after the next edit of the spec, and
//! nothing in a later round.

use super::units::sized;
use super::{GroupSeen, GroupWanted, Observed, ScaleInWanted, Storage};
use itertools::Itertools as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use ring::digest::{SHA256, digest};
use rmq_operator_api::keys::ANNOTATION_CONFIRM;
use rmq_operator_api::{ConsumerGroup, PendingConfirmation, RocketMQCluster, Topic};
use rmq_protocol::order::QueueCounts;
use serde::Serialize;
use std::collections::BTreeSet;
use std::fmt;

const HASH_BYTES: usize = 6;
/// The longest description of a loss, in characters.
const LOSS_MAX: usize = 1024;

/// A change that needs consent, with all that decides its extent. Counts of messages are left out, because they move
/// with the traffic. The names are hashed, so renaming one makes its tokens expire.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum Change {
    ShortenRetention {
        topic: String,
        to: String,
    },
    ShortenDefaultRetention {
        to: String,
    },
    /// `fileReservedTime` of each group.
    ShortenLogRetention {
        hours: Vec<i64>,
    },
    ShortenLiteExpiry {
        topic: String,
        to: String,
    },
    /// An edit of the cluster can cause this change and take it back, so the cluster's generation is part of it. So can
    /// a drain, which edits nothing: `drains` has the time at which each one began.
    PauseProducers {
        topic: String,
        cluster_generation: i64,
        version: u64,
        queues: QueueCounts,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        drains: Vec<i64>,
    },
    GiveUpArchive {
        url: String,
    },
    SkipDrain {
        broker: String,
        deletes_volumes: bool,
    },
    /// `requested` has the UIDs of the pods that move only because somebody asked to replace them.
    MoveInPlace {
        broker: String,
        storage: Storage,
        requested: BTreeSet<String>,
    },
    ResumeRollout {
        pod: String,
        revision: Option<String>,
    },
    /// `trusted` has the fingerprints of the CAs that the servers trust until then.
    ReplaceCa {
        trusted: BTreeSet<String>,
    },
    DeleteCluster,
    SkipCleanup,
}

impl Change {
    pub(crate) fn skip_drain(group: &GroupSeen, scale_in: &ScaleInWanted) -> Self {
        Self::SkipDrain {
            broker: group.broker_name.clone(),
            deletes_volumes: scale_in.delete_volumes,
        }
    }

    /// None if `minInSync` leaves the group no copy to spare, as in a group without replicas.
    pub(crate) fn move_in_place(group: &GroupSeen, wanted: &GroupWanted) -> Option<Self> {
        let requested = group
            .pods
            .iter()
            .filter(|pod| pod.replace_asked && !group.is_misplaced(pod, &wanted.storage));
        (wanted.candidates() > wanted.min_in_sync).then(|| Self::MoveInPlace {
            broker: group.broker_name.clone(),
            storage: wanted.storage.clone(),
            requested: requested.map(|pod| pod.uid.clone()).collect(),
        })
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ShortenRetention { topic, to } => {
                write!(f, "shorten the retention of {topic} to {to}")
            }
            Self::ShortenDefaultRetention { to } => write!(f, "shorten archive.retention to {to}"),
            Self::ShortenLogRetention { hours } => {
                let hours = hours.iter().unique().join(" and ");
                write!(f, "lower fileReservedTime to {hours} hours")
            }
            Self::ShortenLiteExpiry { topic, to } => write!(
                f,
                "shorten the expiry of the lite topics of {topic} to {to}"
            ),
            Self::PauseProducers { topic, queues, .. } => {
                let counts = queues
                    .iter()
                    .map(|(broker, count)| format!("{count} on {broker}"))
                    .join(", ");
                write!(f, "change the queues of {topic} to {counts}")
            }
            Self::GiveUpArchive { url } => write!(f, "give up the archive {url}"),
            Self::SkipDrain {
                broker,
                deletes_volumes,
            } => {
                let verb = if *deletes_volumes { "delete" } else { "keep" };
                write!(
                    f,
                    "remove {broker} without waiting for its drain, and {verb} its volumes"
                )
            }
            Self::MoveInPlace {
                broker, storage, ..
            } => {
                let size = sized(storage.bytes.cast_signed());
                write!(
                    f,
                    "move {broker} to new volumes of {size} without a temporary member"
                )
            }
            Self::ResumeRollout { pod, .. } => write!(
                f,
                "continue the rollout although the updated pod {pod} does not run"
            ),
            Self::ReplaceCa { .. } => f.write_str("replace the lost CA with a new one"),
            Self::DeleteCluster => f.write_str("delete the protected cluster"),
            Self::SkipCleanup => f.write_str("delete the object without waiting for the brokers"),
        }
    }
}

/// The tokens on one version of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Consent {
    uid: String,
    generation: i64,
    round: i64,
    tokens: BTreeSet<String>,
}

impl Consent {
    /// Of an object whose status has this `confirmationRound`.
    pub fn new(metadata: &ObjectMeta, round: Option<i64>) -> Self {
        let annotations = metadata.annotations.as_ref();
        let text = annotations.and_then(|all| all.get(ANNOTATION_CONFIRM));
        let tokens = text.into_iter().flat_map(|text| text.split(','));
        Self {
            uid: metadata.uid.clone().unwrap_or_default(),
            generation: metadata.generation.unwrap_or_default(),
            round: round.unwrap_or_default(),
            tokens: tokens.map(|token| token.trim().to_owned()).collect(),
        }
    }

    pub(crate) fn of_cluster(cluster: &RocketMQCluster) -> Self {
        let round = cluster
            .status
            .as_ref()
            .and_then(|status| status.confirmation_round);
        Self::new(&cluster.metadata, round)
    }

    pub(crate) fn of_topic(topic: &Topic) -> Self {
        let round = topic
            .status
            .as_ref()
            .and_then(|status| status.confirmation_round);
        Self::new(&topic.metadata, round)
    }

    pub(crate) fn of_group(group: &ConsumerGroup) -> Self {
        let round = group
            .status
            .as_ref()
            .and_then(|status| status.confirmation_round);
        Self::new(&group.metadata, round)
    }

    /// Whether the annotation lists this token.
    pub fn has(&self, token: &str) -> bool {
        self.tokens.contains(token)
    }

    /// The annotation's value with `token` added, and without the tokens of earlier generations.
    pub fn annotation_with(&self, token: &str) -> String {
        let tokens = self.tokens.iter().map(String::as_str);
        let current = tokens.filter(|other| generation_of(other) >= Some(self.generation));
        current.chain([token]).unique().join(",")
    }

    /// An object without a UID, as under `rocketmq up`, has no generations either, so its tokens would never expire.
    pub(crate) fn approves(&self, change: &Change) -> bool {
        !self.uid.is_empty() && self.has_current_tokens() && self.has(&self.token(change))
    }

    pub(crate) fn has_current_tokens(&self) -> bool {
        self.tokens
            .iter()
            .any(|token| generation_of(token) == Some(self.generation))
    }

    /// What the status shows of a change that is not approved.
    pub(crate) fn request(&self, change: &Change, loss: &str) -> PendingConfirmation {
        PendingConfirmation {
            change: change.to_string(),
            loss: loss.chars().take(LOSS_MAX).collect(),
            token: self.token(change),
        }
    }

    /// The next `confirmationRound`. Tokens that were given ahead of their edit end no round.
    pub(crate) fn next_round(&self, progress: Progress) -> Option<i64> {
        let ends = match progress {
            Progress::Unfinished => false,
            Progress::Finished => self
                .tokens
                .iter()
                .any(|token| token.starts_with(&self.round_prefix())),
            Progress::QueuesChanged => self.has_current_tokens(),
        };
        Some(self.round.saturating_add(ends.into())).filter(|round| *round > 0)
    }

    fn round_prefix(&self) -> String {
        format!("{}.{}-", self.generation, self.round)
    }

    fn token(&self, change: &Change) -> String {
        let subject = serde_json::to_vec(&(&self.uid, self.generation, self.round, change))
            .expect("all keys of a change are strings");
        let hash = digest(&SHA256, &subject);
        let digits = hash
            .as_ref()
            .iter()
            .take(HASH_BYTES)
            .map(|byte| format!("{byte:02x}"))
            .join("");
        match change {
            // An edit of the cluster can cause this change, so its token may arrive while the topic has nothing to do.
            Change::PauseProducers { .. } => format!("{}-{digits}", self.generation),
            _ => format!("{}{digits}", self.round_prefix()),
        }
    }
}

/// How far an object's spec is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Unfinished,
    Finished,
    /// A topic's fixed list of queues has a new version.
    QueuesChanged,
}

impl Progress {
    pub(crate) const fn finished_if(is_finished: bool) -> Self {
        if is_finished {
            Self::Finished
        } else {
            Self::Unfinished
        }
    }
}

fn generation_of(token: &str) -> Option<i64> {
    token.split(['.', '-']).next()?.parse().ok()
}

/// Adds a request to a list. Broker groups that wait for the same change share one entry.
pub(crate) fn add_request(pending: &mut Vec<PendingConfirmation>, request: PendingConfirmation) {
    match pending
        .iter_mut()
        .find(|other| other.token == request.token)
    {
        Some(same) => {
            let both = format!("{}; {}", same.loss, request.loss);
            same.loss = both.chars().take(LOSS_MAX).collect();
        }
        None => pending.push(request),
    }
}

impl Observed {
    /// Whether a token or `rocketmq.rs/move-in-place` lets a group move with one copy fewer.
    pub(crate) fn may_move_in_place(&self, group: &GroupSeen, wanted: &GroupWanted) -> bool {
        wanted.moves_in_place
            || Change::move_in_place(group, wanted)
                .is_some_and(|change| self.cluster.consent.approves(&change))
    }
}

#[cfg(test)]
pub(crate) mod tests;
