//! Reading all logs of a group while its writer goes on.
//!
//! **Invariant:** a byte that a replaced log shares with its successor belongs to one stretch only.

use std::{cmp::Reverse, ops::Range, time::Duration};

use rmq_archive::{ArchiveError, Branch, Compacted, Head, Line, Lineage, StorageFault};
use rmq_types::Backoff;
use serde::{Deserialize, Serialize};

const ATTEMPTS_MAX: u32 = 5;
const RETRY: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(16));
/// For the indexes of a compacted part.
pub(super) const CACHE_BYTES: usize = 16 << 20;

/// A range of one log, which can be found again in a later catalogue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stretch {
    /// The branch that wrote its last byte.
    branch: Option<Branch>,
    pub(super) range: Range<u64>,
    /// It is read from the compacted part, and not from log objects.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_compacted: bool,
}

impl Stretch {
    pub(super) fn compacted(line: &Line, range: Range<u64>) -> Self {
        Self {
            is_compacted: true,
            ..Self::of(line, range)
        }
    }

    pub(super) fn of(line: &Line, range: Range<u64>) -> Self {
        let branches = &line.lineage.0;
        let branch = branches.iter().rfind(|it| it.start < range.end);
        Self {
            branch: branch.or(branches.first()).copied(),
            range,
            is_compacted: false,
        }
    }

    /// Whether it is a part of this log. The plan of an earlier release names none for a compacted stretch.
    pub(super) fn lies_in(&self, line: &Line) -> bool {
        let end = self.range.end;
        self.branch
            .is_none_or(|it| line.common_end(&Lineage(vec![it]), end) == Some(end))
    }

    /// The log that holds it, and the part of it that the log still has: its start may have expired, and a
    /// failover may have dropped its end.
    pub(super) fn find<'a>(&self, head: &'a Head) -> Option<(&'a Line, Range<u64>)> {
        let own = Lineage(vec![self.branch?]);
        let holders = head.lines().filter_map(|line| {
            let end = line.common_end(&own, self.range.end)?;
            Some((line, self.range.start.max(line.start)..end))
        });
        holders.max_by_key(|(_, range)| (range.end, Reverse(range.start)))
    }
}

/// Each log, oldest first, with the offset from which no earlier one holds the same bytes.
pub(super) fn lines(head: &Head) -> impl Iterator<Item = (&Line, u64)> {
    head.lines().enumerate().map(move |(index, line)| {
        let shared = head.lines().take(index).filter_map(|earlier| {
            let end = line.common_end(&earlier.lineage, earlier.end);
            end.filter(|end| *end > earlier.start)
        });
        (line, shared.fold(line.start, u64::max))
    })
}

/// The size of the compacted part. A replaced log shares its own with its successor.
pub(super) fn compacted_bytes(head: &Head) -> u64 {
    head.line
        .compacted
        .as_ref()
        .map_or(0, Compacted::stored_bytes)
}

/// The size of all that a head lists.
pub(super) fn stored_bytes(head: &Head) -> u64 {
    let sizes = head.lines().map(Line::stored_bytes);
    sizes.fold(compacted_bytes(head), u64::saturating_add)
}

/// Repeats a request while the store does not respond, so that a short outage does not end hours of work.
pub(super) async fn patiently<T, F: Future<Output = Result<T, ArchiveError>>>(
    request: impl Fn() -> F,
) -> Result<T, ArchiveError> {
    let mut attempts = 1;
    loop {
        match request().await {
            Err(ArchiveError::Storage(error))
                if error.fault == StorageFault::Unreachable && attempts < ATTEMPTS_MAX => {}
            outcome => return outcome,
        }
        tokio::time::sleep(RETRY.after(attempts - 1)).await;
        attempts += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(range: Range<u64>, branches: &[(u64, u64)]) -> Line {
        let branch = |&(name, start): &(u64, u64)| Branch {
            epoch: 0,
            name,
            start,
        };
        let mut line = Line::default();
        (line.start, line.end) = (range.start, range.end);
        line.lineage = Lineage(branches.iter().map(branch).collect());
        line
    }

    #[test]
    fn a_stretch_is_found_again_without_what_expired_or_was_dropped() {
        let stretch = Stretch::of(&line(0..100, &[(1, 0), (2, 100)]), 10..100);
        let found = |line| {
            let mut head = Head::default();
            head.line = line;
            stretch.find(&head).map(|(_, range)| range)
        };
        assert_eq!(found(line(0..500, &[(1, 0)])), Some(10..100));
        assert_eq!(found(line(40..500, &[(1, 0), (3, 90)])), Some(40..90));
        assert_eq!(found(line(0..500, &[(4, 0)])), None);
    }
}
