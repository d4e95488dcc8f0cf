//! The groups that have dead letters, and the dead letters of one group.

use rmq_admin::{Cursor, Gap, Search};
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
}

#[derive(Serialize)]
struct Letters<'a> {
    group: &'a str,
    command: CommandLine,
    results: Results,
}

pub(super) async fn groups(cx: Context) -> Result<View> {
    let inventory = cx.monitor().inventory().await?;
    let wanted = query::key(&cx).unwrap_or_default().to_lowercase();
    let groups: Vec<_> = inventory
        .groups
        .ranked("dead")
        .filter(|row| row.dead != Some(0) && cx.may_see_group(row.name()))
        .filter(|row| row.name().to_lowercase().contains(&wanted))
        .map(|row| GroupCount {
            group: row.name(),
            messages: row.dead,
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
    let (group, search) = (cx.group()?, search(&cx)?);
    let cursor = cx.parse::<Cursor>("cursor")?;
    let page = cx.admin().search(&search, cursor.as_ref()).await?;
    let (mut marks, mut resent) = (cx.admin().resent_letters(&group), Vec::new());
    for letter in &page.found {
        resent.push(marks.contains(letter).await?);
    }
    let mut results = Results::from(page).permitted()?;
    // Without a dead-letter topic no broker is asked, and an empty list would say too much.
    if results.scanned == 0 && results.gaps.is_empty() && !cx.may_see_group(group.as_str()) {
        return Err(Error::forbidden(format!(
            "listing dead letters needs the permission Get or Sub on Group:{group}"
        )));
    }
    for (row, resent) in results.messages.iter_mut().zip(resent) {
        row.resent = Some(resent);
    }
    let letters = Letters {
        group: group.as_str(),
        command: with_filters(CommandLine::new("dlq list").arg(&group), &cx, &search),
        results,
    };
    Ok(View::new("dead_letters/list.html", &letters))
}

pub(super) async fn export(cx: Context) -> Result<View> {
    export::csv(
        &cx,
        &format!("dead-letters-{}.csv", cx.group()?),
        search(&cx)?,
    )
    .await
}

/// Only the filters of `admin dlq` are allowed, so that the audited command says what was resent.
pub(super) fn search(cx: &Context) -> Result<Search> {
    if let Some(name) = ["q", "broker", "queue"]
        .iter()
        .find(|name| cx.param(name).is_some())
    {
        return Err(Error::invalid(format!(
            "dead letters cannot be filtered by {name}; search the group's %DLQ% topic instead"
        )));
    }
    let all = Search::dead_letters(&cx.group()?).map_err(Error::invalid)?;
    query::search(cx, all.topic)
}

pub(super) fn with_filters(command: CommandLine, cx: &Context, search: &Search) -> CommandLine {
    query::with_filters(command, cx, search)
        .optional("--topic", cx.param("origin"))
        .optional("--min-attempts", cx.param("minAttempts"))
}
