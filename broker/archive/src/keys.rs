//! Where objects stand in the bucket.
//!
//! **Invariant:** every key ends in an attempt that no other write has, and a listing of the heads begins with
//! the newest.

use serde::{Deserialize, Serialize};

const HOUR_MILLIS: i64 = 3_600_000;

/// The folder of one group of one incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The cluster's name.
    pub cluster: String,
    /// The id that the cluster got when it was created or restored.
    pub incarnation: String,
    /// The broker name of the group.
    pub group: String,
}

impl Place {
    /// Its key, relative to the archive's URL.
    pub fn folder(&self) -> String {
        format!("{}/{}/{}", self.cluster, self.incarnation, self.group)
    }

    /// The key of an object that the catalogue names.
    pub fn object(&self, name: &str) -> String {
        format!("{}/{name}", self.objects())
    }

    pub(crate) fn objects(&self) -> String {
        format!("{}/objects", self.folder())
    }

    /// The folder of the segments and index nodes.
    pub fn compacted(&self) -> String {
        format!("{}/compacted", self.folder())
    }

    /// The folder of the group's heads.
    pub fn heads(&self) -> String {
        format!("{}/heads", self.folder())
    }
}

/// Refuses a cluster name, incarnation id or broker name that cannot be a folder in every store.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if (1..=200).contains(&name.len()) && name.chars().all(is_plain) && !name.starts_with('.') {
        return Ok(());
    }
    Err(format!(
        "{name:?} cannot name a folder of the archive: use 1 to 200 letters, digits, '-', '_' and \
         '.', and do not begin with '.'"
    ))
}

/// An id that sorts by the time of its creation.
pub fn incarnation_id(now: i64, random: u32) -> String {
    let time = jiff::Timestamp::from_millisecond(now).unwrap_or_default();
    format!("{}-{random:08x}", time.strftime("%Y%m%dT%H%M%SZ"))
}

/// The order of heads: a later one has a higher rank.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) generation: u32,
    pub(crate) epoch: u32,
    pub(crate) sequence: u64,
}

impl Rank {
    /// Inverted, because stores list in ascending order only.
    pub(crate) fn name(self, attempt: u64) -> String {
        let (generation, epoch, sequence) = (!self.generation, !self.epoch, !self.sequence);
        format!("{generation:08x}-{epoch:08x}-{sequence:016x}-{attempt:016x}")
    }

    pub(crate) fn of(name: &str) -> Option<Self> {
        let mut parts = name.split('-');
        let rank = Self {
            generation: !u32::from_str_radix(parts.next()?, 16).ok()?,
            epoch: !u32::from_str_radix(parts.next()?, 16).ok()?,
            sequence: !u64::from_str_radix(parts.next()?, 16).ok()?,
        };
        let attempt = u64::from_str_radix(parts.next()?, 16).ok()?;
        (rank.name(attempt) == name).then_some(rank)
    }
}

/// The attempt in the name of a head.
pub(crate) fn attempt_of(name: &str) -> Option<u64> {
    u64::from_str_radix(name.rsplit('-').next()?, 16).ok()
}

/// Hours since 1970. Objects stand in a folder for each, so that expiry lists only what it deletes.
pub(crate) fn hour(millis: i64) -> u32 {
    u32::try_from(millis / HOUR_MILLIS).unwrap_or(0)
}

/// The name of a log object or a page: `kind` tells which.
pub(crate) fn object_name(
    now: i64,
    rank: Rank,
    history: u64,
    from: u64,
    attempt: u64,
    kind: &str,
) -> String {
    let Rank {
        generation, epoch, ..
    } = rank;
    format!(
        "{:07}/{generation}-{history:016x}-{epoch}-{from:020}-{attempt:016x}.{kind}",
        hour(now)
    )
}

/// The hour of an object's name, or of its folder's.
pub(crate) fn hour_of(name: &str) -> Option<u32> {
    name.split('/').next()?.parse().ok()
}

/// The generation of the writer of an object, from its name within the hour's folder.
pub(crate) fn generation_of(name: &str) -> Option<u32> {
    name.split_once('-')?.0.parse().ok()
}

/// What the name of a segment or an index node says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) generation: u32,
    /// The end of its range of the log, by which a sweep finds it in the tree.
    pub(crate) to: u64,
    pub(crate) written_at: i64,
    pub(crate) attempt: u64,
}

impl Stamp {
    /// Without the ending. There is a folder for each 16 GiB of the log, so that listings stay short.
    pub(crate) fn name(self) -> String {
        let Self {
            generation,
            to,
            written_at,
            attempt,
        } = self;
        let folder = to >> 34;
        format!("{folder:07}/{generation}-{to:020}-{written_at}-{attempt:016x}")
    }

    pub(crate) fn of(name: &str) -> Option<Self> {
        let mut parts = name.split_once('/')?.1.split('-');
        let stamp = Self {
            generation: parts.next()?.parse().ok()?,
            to: parts.next()?.parse().ok()?,
            written_at: parts.next()?.parse().ok()?,
            attempt: u64::from_str_radix(parts.next()?, 16).ok()?,
        };
        (stamp.name() == name).then_some(stamp)
    }
}
