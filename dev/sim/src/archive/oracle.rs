//! Whether a restore gave the confirmed log and the table of its moment.

use rmq_archive::RestorePlan;

use super::{
    Violation,
    group::{Tenure, replay},
    tasks::Restored,
};

/// Compares a restore to `time` with the log of the master that listed it.
pub(super) fn judge(
    source: &Tenure,
    time: i64,
    plan: &RestorePlan,
    restored: &Restored,
) -> Result<(), Violation> {
    let require = |holds: bool, violation| if holds { Ok(()) } else { Err(violation) };
    let (start, end) = (plan.start(), plan.start() + restored.log.len() as u64);
    require(end == plan.end, Violation::WrongEnd)?;
    let mut expected = source
        .log
        .get(start as usize..end as usize)
        .ok_or(Violation::WrongBytes)?
        .to_vec();
    for range in &restored.lost {
        expected[(range.start - start) as usize..(range.end - start) as usize].fill(0);
    }
    require(expected == restored.log, Violation::WrongBytes)?;
    require(end <= source.confirmed, Violation::Unconfirmed)?;

    let mut within = source
        .records
        .iter()
        .filter(|it| (start..end).contains(&it.at));
    require(
        within.all(|it| it.time <= time) || !restored.lost.is_empty(),
        Violation::WrongEnd,
    )?;
    if !restored.lost.is_empty() || !plan.gaps.is_empty() {
        return Ok(());
    }
    let first_later = source.records.iter().find(|it| it.time > plan.reaches);
    let limit = first_later.map_or(u64::MAX, |it| it.at);
    if let Some(moment) = source.moments.iter().rfind(|it| it.time < plan.reaches) {
        // By the last record, because a filler has no time.
        let due = source
            .records
            .iter()
            .rfind(|it| it.end <= limit.min(moment.confirmed));
        require(end >= due.map_or(0, |it| it.end), Violation::WrongEnd)?;
    }
    let moment = source.moments.iter().find(|it| it.time >= plan.reaches);
    let held_from = moment.map_or(source.start, |it| it.start);
    require(
        start <= held_from.max(plan.line.start.next_multiple_of(plan.line.file_bytes)),
        Violation::StartsTooLate,
    )?;
    require(
        replay(&restored.log) == Some(source.table_at(end)),
        Violation::WrongTables,
    )
}
