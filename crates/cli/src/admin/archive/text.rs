//! A cluster's archive in words, for `admin` and `up`.
//!
//! **Invariant:** pure. What counts as a trouble is decided by [`ArchiveView`].

use itertools::Itertools as _;
use rmq_admin::{
    ArchiveTrouble, ArchiveView, GroupArchive,
    text::{duration, size},
};
use rmq_protocol::body::{ArchiveGap, ArchiveWindow, SealState};
use rmq_types::Timestamp;

use crate::admin::{
    output::{cell, table, visible},
    time,
};

pub(super) const NO_ARCHIVE: &str = "this cluster has no archive: set spec.archive, start it with \
    `rocketmq up --archive URL`, or give its brokers the key archiveUrl";

/// A time in milliseconds, as all commands print it.
pub(crate) fn moment(millis: i64) -> String {
    time::show(Timestamp::from_millis(millis))
}

/// A start of 0 is not known.
pub(crate) fn span(window: ArchiveWindow) -> String {
    match window.from {
        0 => format!("the beginning to {}", moment(window.to)),
        from => format!("{} to {}", moment(from), moment(window.to)),
    }
}

/// The table of groups, what is wrong, and the line about the whole cluster.
pub(super) fn screen(view: &ArchiveView) -> String {
    if !view.is_on() && view.silent().next().is_none() {
        return NO_ARCHIVE.to_owned();
    }
    let head = [
        "BROKER", "STATE", "FROM", "TO", "BEHIND", "WAITING", "SIZE", "GAPS", "SEAL",
    ];
    let places = view.statuses().map(|status| {
        let place = format!("{}, incarnation {}", status.url, status.incarnation);
        visible(&place)
    });
    let notes = view.statuses().flat_map(|it| &it.notes);
    let notes = notes.map(|it| visible(it));
    let parts = [
        places.sorted().dedup().join("\n"),
        table(head, view.groups.iter().map(row)),
        troubles(view).join("\n"),
        notes.sorted().dedup().join("\n"),
        summary(view),
    ];
    parts.into_iter().filter(|it| !it.is_empty()).join("\n\n")
}

fn row(group: &GroupArchive) -> [String; 9] {
    let (status, troubles) = (group.status(), group.troubles());
    let window = status.and_then(|it| it.window);
    let state = troubles.first().map_or("Archiving", ArchiveTrouble::reason);
    [
        group.name.clone(),
        state.to_owned(),
        cell(window.map(|it| moment(it.from))),
        cell(window.map(|it| moment(it.to))),
        cell(status.map(|it| duration(it.behind_millis))),
        cell(status.map(|it| size(it.behind_bytes))),
        cell(status.map(|it| size(it.stored_bytes))),
        cell(status.map(|it| it.gaps.len())),
        cell(status.map(|it| format!("{:?}", it.seal))),
    ]
}

/// One line about the whole cluster.
pub(crate) fn summary(view: &ArchiveView) -> String {
    let mut parts = vec![match view.window() {
        Some(it) => format!("recoverable from {} to {}", moment(it.from), moment(it.to)),
        None if view.silent().next().is_some() => "the recoverable window is unknown".to_owned(),
        None => "no moment is recoverable for all groups yet".to_owned(),
    }];
    match view.gap_count() {
        0 => {}
        1 => parts.push("1 gap".to_owned()),
        gaps => parts.push(format!("{gaps} gaps")),
    }
    if view.is_on() {
        parts.push(format!("{} behind", duration(view.behind_millis())));
        parts.push(format!("{} stored", size(view.stored_bytes())));
        parts.push(match view.checked_at() {
            Some(at) => format!("checked at {}", moment(at)),
            None => "not checked yet".to_owned(),
        });
    }
    let repaired_at = view.statuses().filter_map(|it| it.repaired_at).max();
    parts.extend(repaired_at.map(|at| format!("lost objects uploaded again at {}", moment(at))));
    parts.extend(view.source_may_be_deleted().map(|may| {
        let state = if may {
            "may be deleted"
        } else {
            "is still needed"
        };
        format!("the source of the restore or move {state}")
    }));
    match view.seal() {
        SealState::Open => {}
        SealState::Sealing => parts.push("partly sealed".to_owned()),
        SealState::Sealed => parts.push("sealed: no sends are accepted".to_owned()),
    }
    parts.join(", ")
}

/// A line for each trouble.
pub(crate) fn troubles(view: &ArchiveView) -> Vec<String> {
    let all = view.troubles().into_iter();
    all.map(|(group, it)| trouble(group, it)).collect()
}

/// What is wrong with one group.
pub(crate) fn trouble(group: &str, trouble: ArchiveTrouble<'_>) -> String {
    visible(&match trouble {
        ArchiveTrouble::Failing(problem) => format!(
            "{group} has not been able to write its archive since {}: {}",
            moment(problem.since),
            problem.message
        ),
        ArchiveTrouble::Unreadable(problem) => format!("{group}: {}", problem.message),
        ArchiveTrouble::Gaps(all) => format!("the archive of {group} lacks {}", gaps(all)),
        ArchiveTrouble::Behind(millis) => format!(
            "the archive of {group} is {} behind, and a disaster would lose that much",
            duration(millis)
        ),
        ArchiveTrouble::Silent(why) => format!("the archive of {group} is unknown: {why}"),
        ArchiveTrouble::NotArchiving => {
            format!("{group} is not archiving: check that it is a master with the key archiveUrl")
        }
        ArchiveTrouble::NoWindow => format!("{group} has not finished its first upload"),
    })
}

/// What gaps hold, as the object of a sentence.
pub(crate) fn gaps(gaps: &[ArchiveGap]) -> String {
    let each = gaps.iter().map(|gap| {
        format!(
            "{} stored from {} ({})",
            size(gap.to.saturating_sub(gap.from)),
            span(gap.stored),
            gap.reason
        )
    });
    each.collect::<Vec<_>>().join(", and ")
}
