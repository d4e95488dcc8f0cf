//! The report of `migrate check` for a person. It ends with each group's route.

use rmq_admin::text::size;

use super::{
    Finding, Level, Report, Route,
    groups::{DRAIN, GroupView},
    names_of,
};
use crate::{
    admin::output::{Table, table},
    say::visible,
};

pub(super) fn of(report: &Report) -> String {
    let groups = Table::of(&report.groups)
        .column("GROUP", |it| &it.name)
        .column("VERSION", |it| it.version.as_deref().unwrap_or_default())
        .column("TOPOLOGY", |it| format!("{:?}", it.topology))
        .column("MEMBERS", |it| it.members.len())
        .column("MASTER", |it| it.master.as_deref().unwrap_or_default())
        .column("LOG", |it| it.log_bytes.map(size).unwrap_or_default())
        .render();
    let clients = report.clients.iter().map(|it| {
        let count = it.count.to_string();
        [it.role, &it.group, &it.language, &it.version, &count].map(str::to_owned)
    });
    let mut parts = vec![
        format!("Cluster {}", visible(&report.cluster)),
        groups,
        if report.clients.is_empty() {
            "No clients were seen.".to_owned()
        } else {
            table(["CLIENT", "GROUP", "LANGUAGE", "VERSION", "COUNT"], clients)
        },
    ];
    let unseen = report
        .unseen
        .iter()
        .map(|line| format!("- {}", visible(line)));
    for (head, lines) in [
        (
            "Findings",
            report.findings.iter().map(finding).collect::<Vec<_>>(),
        ),
        ("Not seen", unseen.collect()),
        (
            "Routes",
            report.groups.iter().map(|it| route(report, it)).collect(),
        ),
    ] {
        if !lines.is_empty() {
            parts.push(format!("{head}:\n{}", lines.join("\n")));
        }
    }
    parts.join("\n\n")
}

fn finding(finding: &Finding) -> String {
    let level = match finding.level {
        Level::Blocks => "BLOCKS",
        Level::Step => "step",
        Level::Fine => "fine",
    };
    let groups = names_of(&finding.groups);
    let whom = if groups.is_empty() {
        "cluster"
    } else {
        &groups
    };
    let line = visible(&format!("{level:6}  {whom}: {}", finding.message));
    match &finding.action {
        Some(action) => format!("{line}\n        -> {action}"),
        None => line,
    }
}

fn route(report: &Report, group: &GroupView) -> String {
    let way = match group.route {
        Route::Follow => "follow the master with spec.migrateFrom, then cut over",
        Route::Switchover => "join the group under its controllers, then switch over",
        Route::Convert => "stop the group and run `rocketmq migrate convert`; it is down meanwhile",
        Route::Drain => DRAIN,
        Route::None if group.log_bytes.is_some() => "none is needed",
        Route::None => "unknown",
    };
    let pause = match (group.pause_seconds, group.ordered_pause_seconds) {
        (Some(0), Some(ordered)) => format!("; only ordered sends pause, for up to {ordered} s"),
        (Some(0), None) => "; ordered producers must pause".to_owned(),
        (Some(seconds), _) => format!("; sends pause for up to {seconds} s"),
        (None, _) => String::new(),
    };
    let is_blocked = group.route != Route::Drain
        && report.findings.iter().any(|it| {
            it.level == Level::Blocks && (it.groups.is_empty() || it.groups.contains(&group.name))
        });
    let blocked = if is_blocked { " (blocked)" } else { "" };
    visible(&format!("- {}{blocked}: {way}{pause}", group.name))
}
