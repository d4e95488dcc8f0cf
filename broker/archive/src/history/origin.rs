//! Where the history of a line is until it has been copied: in the source of a restore, an earlier incarnation, a
//! replaced line or at a former URL.
//!
//! **Invariant:** an origin names a log and no store, so the content of a bucket never decides where a broker
//! connects.

use serde::{Deserialize, Serialize};

use crate::{ArchiveError, Branch, Catalogue, Damage, Line, Lineage, Place, Storage};

/// Origins in a row whose copies had not ended.
const ANCESTORS_MAX: usize = 16;

/// The archive that holds what is older than a line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    /// Its folder.
    pub place: Place,
    /// A branch that tells the logs there apart. `None` while the archive could not be read.
    pub branch: Option<Branch>,
    /// Where the line's own history begins.
    pub end: u64,
    /// Where its history begins.
    #[serde(default)]
    pub(crate) start: u64,
    /// How far the two logs are the same, which can be before or after `end`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shared: Option<Reach>,
    /// A topic had a retention there.
    #[serde(default)]
    pub retains: bool,
}

/// A log up to an offset, named by the branch that wrote its last byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reach {
    pub(crate) branch: Branch,
    pub(crate) end: u64,
}

/// The line that an origin names.
#[derive(Clone, Debug)]
pub struct Ancestor {
    /// The position of its store among those that were searched.
    pub store: usize,
    pub(crate) place: Place,
    pub(crate) line: Line,
    /// It is the history of the line that names it below this offset.
    pub(crate) end: u64,
}

impl Reach {
    pub(crate) fn of(lineage: &Lineage, end: u64) -> Option<Self> {
        let branch = lineage.0.iter().rfind(|it| it.start < end);
        let branch = *branch.or(lineage.0.first())?;
        Some(Self { branch, end })
    }

    pub(crate) fn lineage(self) -> Lineage {
        Lineage(vec![self.branch])
    }
}

impl Origin {
    /// The history below `end` of a log that is the same as `line` below `common`.
    pub(crate) fn new(place: Place, line: &Line, end: u64, common: u64) -> Self {
        Self {
            place,
            branch: Reach::of(&line.lineage, end.min(common)).map(|it| it.branch),
            end,
            start: line.history_start().min(end),
            shared: Reach::of(&line.lineage, common),
            retains: line.retains_until().is_some(),
        }
    }

    /// As the origin of a line that has no compacted part yet; `None` if that line begins with its log. It begins
    /// after the restored log did if the archive was turned on later.
    pub fn of_line(&self, line: &Line) -> Option<Self> {
        let end = self.end;
        let shared = self
            .shared
            .or(self.branch.map(|branch| Reach { branch, end }));
        (line.compacted.is_none() && line.start > 0).then(|| Self {
            branch: shared
                .filter(|_| line.start > end)
                .map(|it| it.branch)
                .or(self.branch),
            end: line.start,
            shared,
            ..self.clone()
        })
    }

    /// The offset below which `line` is the history that this origin stands for.
    fn reach_in(&self, line: &Line) -> Option<u64> {
        let end = self.shared.map_or(self.end, |it| it.end.min(self.end));
        line.common_end(&Lineage(vec![self.branch?]), end)
    }

    /// Its line, then the line that this one was still copying from, and so on. The error says why the last is not
    /// the oldest.
    pub async fn trace<S: Storage>(&self, stores: &[&S]) -> (Vec<Ancestor>, Option<ArchiveError>) {
        let (mut found, mut passed) = (Vec::new(), Vec::new());
        let mut next = Some(self.clone());
        while let Some(origin) = next.take() {
            passed.push(origin.clone());
            match origin.find(stores, &passed).await {
                Ok(_) if found.len() == ANCESTORS_MAX => {
                    return (found, Some(Damage::Malformed.at(&origin.place.heads())));
                }
                Ok(ancestor) => {
                    next = ancestor
                        .line
                        .origin()
                        .filter(|it| it.branch.is_some())
                        .cloned();
                    found.push(ancestor);
                }
                Err(error) => return (found, Some(error)),
            }
        }
        (found, None)
    }

    /// A line that names one of the `passed` origins is the same log, but a descendant.
    async fn find<S: Storage>(
        &self,
        stores: &[&S],
        passed: &[Self],
    ) -> Result<Ancestor, ArchiveError> {
        let (mut best, mut failure) = (None::<Ancestor>, None);
        let rank = |line: &Line, end| (line.history_start() < self.end, end);
        for (store, storage) in stores.iter().enumerate() {
            let opened = Catalogue::open(*storage, &self.place).await;
            for line in opened.iter().flatten().flat_map(|it| it.head.lines()) {
                if line.origin().is_none_or(|it| !passed.contains(it))
                    && let Some(end) = self.reach_in(line)
                    && best
                        .as_ref()
                        .is_none_or(|it| rank(&it.line, it.end) <= rank(line, end))
                {
                    let (place, line) = (self.place.clone(), line.clone());
                    best = Some(Ancestor {
                        store,
                        place,
                        line,
                        end,
                    });
                }
            }
            let wanted = self.shared.map_or(self.end, |it| it.end.min(self.end));
            if let Some(whole) = best.take_if(|it| it.end >= wanted) {
                return Ok(whole);
            }
            failure = failure.or(opened.err());
        }
        // A store that does not respond may have more of it.
        let missing = || Damage::Missing.at(&self.place.heads());
        failure.map_or_else(|| best.ok_or_else(missing), Err)
    }
}
