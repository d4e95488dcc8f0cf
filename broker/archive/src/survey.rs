//! The incarnations of a cluster in a bucket, and the choice among them.
//!
//! **Invariant:** an incarnation is chosen only if no other could be meant.

use std::fmt::Write as _;

use rmq_protocol::body::ArchiveWindow;

use crate::{ArchiveError, Catalogue, Head, Place, Storage, format_time};

/// One life of a cluster, from its creation or restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incarnation {
    /// Its id.
    pub id: String,
    /// Its groups, by name.
    pub groups: Vec<Catalogue>,
    /// Groups whose catalogue is damaged or of a later format.
    pub unreadable: Vec<(String, ArchiveError)>,
}

impl Incarnation {
    /// The moments that every group of the time can restore; `None` if one can restore none. It ends with the group
    /// that is furthest behind, which may merely be idle.
    pub fn window(&self) -> Option<ArchiveWindow> {
        let windows = self.present().map(|head| Some((head, head.window()?)));
        let windows: Vec<_> = windows.collect::<Option<_>>()?;
        let first = windows.iter().map(|(_, it)| it.from).min();
        let older = windows
            .iter()
            .filter(|(head, _)| !self.gained_later(head, first));
        let from = older.map(|(_, it)| it.from).max().or(first)?;
        let to = windows.iter().map(|(_, it)| it.to).min()?.max(from);
        self.unreadable
            .is_empty()
            .then_some(ArchiveWindow { from, to })
    }

    /// The manifest of the group that wrote last.
    pub fn manifest(&self) -> Option<&str> {
        let heads = self.heads().filter(|head| head.manifest.is_some());
        heads
            .max_by_key(|head| head.written_at)?
            .manifest
            .as_deref()
    }

    /// The incarnation from which it was restored.
    pub fn restored_from(&self) -> Option<&str> {
        self.heads().find_map(|head| head.restored_from.as_deref())
    }

    /// When it first and last wrote; all time if that cannot be read.
    pub fn lifetime(&self) -> ArchiveWindow {
        ArchiveWindow {
            from: self.heads().map(|head| head.began_at).min().unwrap_or(0),
            to: self
                .heads()
                .map(|head| head.written_at)
                .max()
                .unwrap_or(i64::MAX),
        }
    }

    pub(crate) fn heads(&self) -> impl Iterator<Item = &Head> {
        self.groups.iter().map(|group| &group.head)
    }

    /// The heads of the groups that have not been removed.
    fn present(&self) -> impl Iterator<Item = &Head> {
        let names = self.groups_at(None);
        let groups = self.groups.iter();
        groups
            .filter(move |it| names.contains(&it.place.group))
            .map(|it| &it.head)
    }

    /// Whether `other` has taken its place. A copy that began while this one was merely idle is a drill.
    pub fn was_succeeded_by(&self, other: &Self) -> bool {
        let (own, theirs) = (self.lifetime(), other.lifetime());
        let is_silent = own.to <= theirs.from;
        if is_silent && own.from < theirs.from && self.shares_volumes_with(other) {
            return true;
        }
        if other.restored_from() != Some(&self.id) || self.groups.is_empty() {
            return false;
        }
        let took_over = other.heads().any(|it| it.took_over);
        if self.present().all(|it| it.is_sealed) {
            let stored_nothing_since = |it: &Head| it.line.start_of(theirs.from) == it.line.end;
            return took_over || self.heads().all(stored_nothing_since);
        }
        is_silent && (took_over || self.heads().all(|it| it.overdue_at() < theirs.to))
    }

    /// A restored log begins a new lineage, so only a cluster on kept volumes has a branch of another.
    fn shares_volumes_with(&self, other: &Self) -> bool {
        self.heads().any(|ours| {
            let last = ours.line.lineage.0.last();
            last.is_some_and(|last| other.heads().any(|it| it.line.lineage.0.contains(last)))
        })
    }
}

/// Reads the catalogues of a cluster. Incarnations without one are left out.
pub async fn survey(
    storage: &impl Storage,
    cluster: &str,
) -> Result<Vec<Incarnation>, ArchiveError> {
    let mut found = Vec::new();
    for id in storage.folders(cluster).await? {
        let (mut groups, mut unreadable) = (Vec::new(), Vec::new());
        for group in storage.folders(&format!("{cluster}/{id}")).await? {
            let place = Place {
                cluster: cluster.to_owned(),
                incarnation: id.clone(),
                group,
            };
            match Catalogue::open(storage, &place).await {
                Err(error @ (ArchiveError::Damaged { .. } | ArchiveError::NewerFormat { .. })) => {
                    unreadable.push((place.group, error));
                }
                catalogue => groups.extend(catalogue?),
            }
        }
        if !groups.is_empty() || !unreadable.is_empty() {
            found.push(Incarnation {
                id,
                groups,
                unreadable,
            });
        }
    }
    Ok(found)
}

/// The incarnation to restore to `time`, or to the latest moment: the one that is `named`, or else the only one
/// that had begun by then and had not been succeeded. The caller leaves its own incarnation out of `found`.
pub fn choose<'a>(
    cluster: &str,
    found: &'a [Incarnation],
    named: Option<&str>,
    time: Option<i64>,
) -> Result<&'a Incarnation, ArchiveError> {
    let had_begun = |it: &&Incarnation| time.is_none_or(|time| it.lifetime().from <= time);
    let begun = || found.iter().filter(had_begun);
    let candidates: Vec<_> = match named {
        Some(id) => found.iter().filter(|it| it.id == id).collect(),
        // The plan then says which times there are.
        None if found.len() == 1 => found.iter().collect(),
        None => begun()
            .filter(|it| {
                !begun().any(|other| it.was_succeeded_by(other) && other.window().is_some())
            })
            .collect(),
    };
    let mut text = match (&candidates[..], named) {
        ([only], _) => return Ok(only),
        _ if found.is_empty() => {
            format!(
                "the archive holds no cluster {cluster:?}: check the URL and the cluster's name"
            )
        }
        (_, Some(id)) => format!("cluster {cluster} has no incarnation {id:?}; name one of these"),
        ([], None) => {
            format!("no incarnation of cluster {cluster} reaches back to that time; these exist")
        }
        _ => format!("several incarnations of cluster {cluster} fit; name one of them"),
    };
    for (at, it) in found.iter().enumerate() {
        let span = it.window().map_or_else(
            || "not restorable".to_owned(),
            |window| format!("{} to {}", format_time(window.from), format_time(window.to)),
        );
        let source = it.restored_from().map(|id| format!(", restored from {id}"));
        let source = source.unwrap_or_default();
        let _ = write!(
            text,
            "{} {} ({span}{source})",
            if at == 0 { ':' } else { ',' },
            it.id
        );
    }
    Err(ArchiveError::Choice(text))
}
