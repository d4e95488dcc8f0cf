//! The migration from a Java cluster: each broker group's phase, lag, problem and stray messages.
//!
//! A group that has not cut over is in no route, so only its controllers lead to it.

use rmq_admin::{Cause, Gap, GroupMigration, MigrationView, Report};
use serde_json::{Value, json};

use crate::frame::{Context, Error, Result, View};

pub(super) async fn show(cx: Context) -> Result<View> {
    if !cx.may_see_cluster() {
        return Err(Error::forbidden(
            "the migration's status needs the permission Get on the cluster",
        ));
    }
    let (admin, mut gaps) = (cx.admin(), Vec::new());
    let mut view = None;
    if !cx.controllers().is_empty() {
        let controllers = admin.controllers_at(cx.controllers());
        match Box::pin(admin.migration_under(&controllers, &[])).await {
            Ok(found) => view = Some(found),
            Err(error) => gaps.push(gap("controllers", error.into())),
        }
    }
    let view = match view {
        Some(view) => view,
        None => Box::pin(routed(&cx)).await?,
    };
    let (groups, silent) = rows(&view.groups);
    gaps.extend(silent);
    if groups.is_empty() {
        Error::unless_permitted(&gaps)?;
    }
    let data = json!({"groups": groups, "gaps": gaps});
    Ok(View::new("cluster/migration.html", &data))
}

/// The groups that the NameServers know.
async fn routed(cx: &Context) -> Result<MigrationView> {
    let (_, info) = cx.admin().cluster_info().await?;
    let groups = info.broker_addr_table.into_values();
    let own = groups.filter(|it| cx.cluster().is_none_or(|name| it.cluster == name.as_str()));
    let brokers: Vec<String> = own.flat_map(|it| it.broker_addrs.into_values()).collect();
    Ok(cx.admin().migration_at(&brokers).await)
}

/// The groups that migrate, and those that do not respond.
fn rows(groups: &[GroupMigration]) -> (Vec<Value>, Vec<Gap>) {
    let (mut rows, mut gaps) = (Vec::new(), Vec::new());
    for group in groups {
        match &group.report {
            Report::Given(status) => rows.push(json!({"broker": group.name, "status": status})),
            Report::Silent(why) => gaps.push(gap(&group.name, why.clone())),
            Report::Absent => {}
        }
    }
    (rows, gaps)
}

fn gap(name: &str, reason: Cause) -> Gap {
    Gap {
        broker: name.to_owned(),
        reason,
    }
}
