//! The groups that have dead letters, and the dead letters of one group.

use rmq_admin::{Cursor, Gap, LetterCounts, LetterState, Search};
use serde::Serialize;

use super::{export, query, results::Results};
use crate::{
    frame::{CommandLine, Context, Error, Result, View},
    monitor::Row as _,
};

const GROUPS_PER_PAGE: usize = 50;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct GroupList<'a> {
    groups: &'a [GroupCount<'a>],
    total: usize,
    page: usize,
    pages: usize,
    taken_at: i64,
    gaps: &'a [Gap],
}

#[derive(Serialize)]
struct GroupCount<'a> {
    group: &'a str,
    /// Unknown for Java brokers.
    messages: Option<i64>,
    /// Unknown for those too.
    counts: Option<LetterCounts>,
}

#[derive(Serialize)]
struct Letters<'a> {
    group: &'a str,
    /// Of all its letters, whatever the filters. Unknown unless every broker has counted its own.
    counts: Option<LetterCounts>,
    command: CommandLine,
    results: Results,
}

pub(super) async fn groups(cx: Context) -> Result<View> {
    let inventory = cx.monitor().inventory().await?;
    let wanted = query::key(&cx).unwrap_or_default().to_lowercase();
    let groups: Vec<_> = inventory
        .groups
        .ranked("openDead")
        .filter(|row| row.dead != Some(0) && cx.may_see_group(row.name()))
        .filter(|row| row.name().to_lowercase().contains(&wanted))
        .map(|row| GroupCount {
            group: row.name(),
            messages: row.dead,
            counts: row.dead_letters,
        })
        .collect();
    let pages = groups.len().div_ceil(GROUPS_PER_PAGE).max(1);
    let page = cx.parse::<usize>("page")?.unwrap_or(1).clamp(1, pages);
    let list = GroupList {
        groups: groups
            .chunks(GROUPS_PER_PAGE)
            .nth(page - 1)
            .unwrap_or_default(),
        total: groups.len(),
        page,
        pages,
        taken_at: inventory.taken_at,
        gaps: &inventory.gaps,
    };
    Ok(View::new("dead_letters/groups.html", &list))
}

pub(super) async fn show(cx: Context) -> Result<View> {
    let group = cx.group()?;
    let search = search(&cx).await?;
    let cursor = cx.parse::<Cursor>("cursor")?;
    let (page, queue) = tokio::join!(
        cx.admin().search(&search, cursor.as_ref()),
        cx.admin().dead_letter_queue(&search.topic),
    );
    let page = page?;
    let mut known = cx.admin().letter_states(&group);
    let mut states = Vec::new();
    for letter in &page.found {
        states.push(known.of(letter).await?);
    }
    let mut results = Results::from(page).permitted()?;
    // Without a dead-letter topic no broker is asked, and an empty list would say too much.
    if results.scanned == 0 && results.gaps.is_empty() && !cx.may_see_group(group.as_str()) {
        return Err(Error::forbidden(format!(
            "listing dead letters needs the permission Get or Sub on Group:{group}"
        )));
    }
    for (row, state) in results.messages.iter_mut().zip(states) {
        row.set_state(state);
    }
    let letters = Letters {
        group: group.as_str(),
        counts: queue
            .ok()
            .filter(|it| it.gaps.is_empty())
            .and_then(|it| it.counts),
        command: with_filters(CommandLine::new("dlq list").arg(&group), &cx, &search),
        results,
    };
    Ok(View::new("dead_letters/list.html", &letters))
}

pub(super) async fn export(cx: Context) -> Result<View> {
    export::csv(
        &cx,
        &format!("dead-letters-{}.csv", cx.group()?),
        search(&cx).await?,
    )
    .await
}

/// Only the filters of `admin dlq` are allowed, so that the audited command says what was resent.
pub(super) async fn search(cx: &Context) -> Result<Search> {
    if let Some(name) = ["q", "broker", "queue"]
        .iter()
        .find(|name| cx.param(name).is_some())
    {
        return Err(Error::invalid(format!(
            "dead letters cannot be filtered by {name}; search the group's %DLQ% topic instead"
        )));
    }
    let group = cx.group()?;
    let all = Search::dead_letters(&group).map_err(Error::invalid)?;
    let mut search = query::search(cx, all.topic)?;
    if let Some(state) = state(cx)? {
        let filter = cx.admin().letter_filter(&group, &search.topic, state);
        search.filter.letters = Some(filter.await?);
    }
    Ok(search)
}

pub(super) fn state(cx: &Context) -> Result<Option<LetterState>> {
    let name = cx.choice("state", &LetterState::ALL.map(LetterState::name))?;
    Ok(LetterState::ALL
        .into_iter()
        .find(|it| Some(it.name()) == name))
}

pub(super) fn with_filters(command: CommandLine, cx: &Context, search: &Search) -> CommandLine {
    query::with_filters(command, cx, search)
        .optional("--state", state(cx).ok().flatten().map(LetterState::name))
        .optional("--topic", cx.param("origin"))
        .optional("--min-attempts", cx.param("minAttempts"))
}
