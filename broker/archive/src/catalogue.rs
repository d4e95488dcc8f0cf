//! The catalogue of a group: the newest of its heads.
//!
//! **Invariant:** opening it takes one listing and one read, however old the archive is.

use rmq_protocol::body::ArchiveWindow;
use serde::{Deserialize, Serialize};

use crate::{
    ArchiveError, Line, Place, Storage, compacted::Mark, document, error::Damage, keys::Rank,
    roster::Roster,
};

/// An idle group writes a head this often, which shows that its archive is still complete.
pub const IDLE_MILLIS: i64 = 600_000;
/// Heads that are listed at once. A writer leaves only a few.
pub(crate) const HEADS_LISTED: usize = 64;
/// Heads that are listed first. With versioning, a listing that reaches the end walks over every deleted head.
pub(crate) const HEADS_PEEKED: usize = 2;
/// How often the heads are listed again when a writer deletes them under a reader.
const LISTINGS_MAX: usize = 4;

/// How long a writer keeps what, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Policy {
    /// The most time between two uploads.
    pub interval_millis: i64,
    /// How far back a restore can go.
    pub window_millis: i64,
    /// How much longer objects stay, so that a restore that has begun can end.
    pub grace_millis: i64,
}

/// Everything that is known about a group's archive at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Head {
    /// When the group first wrote under this incarnation.
    pub began_at: i64,
    /// When this head was written.
    pub written_at: i64,
    /// When the last complete check of its objects began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked_at: Option<i64>,
    /// The incarnation from which this one was restored.
    pub restored_from: Option<String>,
    /// It was promoted from a standby of that incarnation, or restored from its sealed end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub took_over: bool,
    /// The writer's settings.
    pub policy: Policy,
    /// The group has durably stopped its writes, and the line holds its end.
    pub is_sealed: bool,
    /// The cluster's manifest, without secrets.
    pub manifest: Option<String>,
    /// The cluster's groups over time, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) rosters: Vec<Roster>,
    /// The group's log.
    pub line: Line,
    /// Logs that it had before, oldest first. They restore the moments before they were replaced.
    pub earlier: Vec<Line>,
    /// Present from the first compaction on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mark: Option<Mark>,
}

impl Head {
    /// Parses a head. `key` is for errors.
    pub fn parse(key: &str, bytes: &[u8]) -> Result<Self, ArchiveError> {
        let head: Self = document::decode(bytes).map_err(|error| error.at(key))?;
        let is_sound = |line: &Line| {
            (1..=1 << 31).contains(&line.file_bytes) && line.start <= line.end && line.end < 1 << 62
        };
        if head.lines().all(is_sound) {
            Ok(head)
        } else {
            Err(Damage::Malformed.at(key))
        }
    }

    /// The format version that it is written in.
    pub fn version(&self) -> u32 {
        match self.mark {
            Some(_) => document::COMPACTED,
            None => document::PLAIN,
        }
    }

    /// A group that still runs has written another head by this time, even if it is idle.
    pub fn overdue_at(&self) -> i64 {
        let silence = self.policy.interval_millis.saturating_add(2 * IDLE_MILLIS);
        self.written_at.saturating_add(silence)
    }

    /// All its logs, oldest first.
    pub fn lines(&self) -> impl DoubleEndedIterator<Item = &Line> {
        self.earlier.iter().chain([&self.line])
    }

    /// The moments that can be restored, except for the gaps of the lines.
    pub fn window(&self) -> Option<ArchiveWindow> {
        let spans = || {
            let lines = self.lines();
            lines.filter_map(|line| Some((line.bases_until(line.end).next()?.at, line.complete_at)))
        };
        let (first, last) = (spans().map(|it| it.0).min()?, spans().map(|it| it.1).max()?);
        let from = first.max(self.written_at.saturating_sub(self.policy.window_millis));
        Some(ArchiveWindow {
            from,
            to: last.max(from),
        })
    }
}

/// The newest sound head of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Catalogue {
    /// Where it is.
    pub place: Place,
    /// What it says.
    pub head: Head,
    /// Later heads that are damaged. The uploads that only they list are lost.
    pub damaged_heads: Vec<ArchiveError>,
}

/// What the heads of a group show.
pub(crate) struct Heads {
    /// The highest rank, of a sound head or not.
    pub(crate) rank: Rank,
    /// The name of the head that has it.
    pub(crate) name: Option<String>,
    pub(crate) head: Option<Head>,
    pub(crate) damaged: Vec<ArchiveError>,
}

impl Catalogue {
    /// `None` if the group has written nothing there.
    pub async fn open(storage: &impl Storage, place: &Place) -> Result<Option<Self>, ArchiveError> {
        let Heads { head, damaged, .. } = read_heads(storage, place).await?;
        match head {
            Some(head) => Ok(Some(Self {
                place: place.clone(),
                head,
                damaged_heads: damaged,
            })),
            None => damaged.into_iter().next().map_or(Ok(None), Err),
        }
    }
}

/// The names of the newest heads, newest first. Other objects in their folder are skipped.
pub(crate) async fn list_heads(
    storage: &impl Storage,
    place: &Place,
) -> Result<Vec<String>, ArchiveError> {
    let mut names = storage.list(&place.heads(), HEADS_LISTED).await?;
    names.retain(|name| Rank::of(name).is_some());
    Ok(names)
}

pub(crate) async fn read_heads(
    storage: &impl Storage,
    place: &Place,
) -> Result<Heads, ArchiveError> {
    let mut listings = 0;
    'listing: loop {
        listings += 1;
        let limit = if listings == 1 {
            HEADS_PEEKED
        } else {
            HEADS_LISTED
        };
        let mut names = storage.list(&place.heads(), limit).await?;
        let may_have_more = listings == 1 && names.len() == limit;
        names.retain(|name| Rank::of(name).is_some());
        let rank = names
            .first()
            .and_then(|name| Rank::of(name))
            .unwrap_or_default();
        let mut heads = Heads {
            rank,
            name: names.first().cloned(),
            head: None,
            damaged: Vec::new(),
        };
        for name in names {
            let key = format!("{}/{name}", place.heads());
            let parsed = match storage.get(&key).await? {
                Some(bytes) => Head::parse(&key, &bytes),
                None if listings < LISTINGS_MAX => continue 'listing,
                // Not damage: a writer that took it for that would begin a new line.
                None => {
                    return Err(ArchiveError::Superseded {
                        folder: place.folder(),
                    });
                }
            };
            match parsed {
                Err(error @ ArchiveError::Damaged { .. }) => heads.damaged.push(error),
                head => {
                    heads.head = Some(head?);
                    break;
                }
            }
        }
        if heads.head.is_some() || !may_have_more {
            return Ok(heads);
        }
    }
}
