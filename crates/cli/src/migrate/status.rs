//! `migrate status`: how far each group is, and which consumers still use the old NameServers.
//!
//! **Invariant:** a group that does not respond is listed, and makes the exit code non-zero.

use anyhow::bail;
use itertools::Itertools as _;
use rmq_admin::{
    AdminClient, GroupMigration, MigrationRoute, OldConsumers, Report, Scope, parse_addresses,
    text::size,
};
use rmq_protocol::body::MigrationStatus;
use rmq_types::BrokerName;
use serde::Serialize;

use crate::admin::{
    advice::advise,
    output::{Output, table},
};

/// How the new brokers are found. Until its cut-over, a group is in no NameServer's routes.
#[derive(Debug, clap::Args)]
pub(super) struct NewBrokers {
    /// Address of a new broker as host:port; repeat it for each group
    #[arg(
        short = 'b',
        long,
        value_name = "ADDRESS",
        num_args = 1..,
        required_unless_present = "controllers",
        conflicts_with = "controllers"
    )]
    broker: Vec<String>,
    /// Addresses of the new brokers' controllers as host:port, separated by ';'
    #[arg(long, value_name = "ADDRESSES")]
    controllers: Option<String>,
    /// Name of the broker group [default: every group that is found]
    #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
    pub(super) group: Option<BrokerName>,
}

impl NewBrokers {
    /// Every group that the flags reach, whichever one is named.
    pub(super) async fn all(&self, admin: &AdminClient) -> anyhow::Result<Vec<GroupMigration>> {
        let Some(text) = &self.controllers else {
            let brokers = parse_addresses(&self.broker.join(";"))?;
            return Ok(admin.migration_at(&brokers).await.groups);
        };
        let controllers = admin.controllers_at(&parse_addresses(text)?);
        let all = admin.migration_under(&controllers, &[]).await;
        let mut groups = all.map_err(advise)?.groups;
        // Java's controllers list only the groups that are asked for.
        if let Some(name) = &self.group
            && groups.iter().all(|group| group.name != name.as_str())
        {
            let named = admin.migration_under(&controllers, std::slice::from_ref(name));
            groups.extend(named.await.map_err(advise)?.groups);
        }
        Ok(groups)
    }

    /// The named group, or all.
    pub(super) fn select(&self, groups: &[GroupMigration]) -> anyhow::Result<Vec<GroupMigration>> {
        let is_meant = |name: &str| self.group.as_ref().is_none_or(|it| it.as_str() == name);
        let meant = groups.iter().filter(|group| is_meant(&group.name));
        let meant: Vec<_> = meant.cloned().collect();
        if meant.is_empty() {
            let found = groups
                .iter()
                .map(|it| it.report.silence().unwrap_or(&it.name));
            let found = found.collect::<Vec<_>>().join("; ");
            match &self.group {
                Some(name) => bail!("broker group {name} was not found; found instead: {found}"),
                None => bail!("the controllers list no broker group; name one with --broker-group"),
            }
        }
        Ok(meant)
    }
}

/// `rocketmq migrate status`
#[derive(Debug, clap::Args)]
pub(super) struct StatusArgs {
    #[command(flatten)]
    brokers: NewBrokers,
    /// Also list the consumers that still use the old NameServers, which --namesrv names
    #[arg(long)]
    consumers: bool,
}

/// One group. The fields of its status are absent if it does not respond or does not migrate.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct GroupView {
    group: String,
    /// `Follow`, `Switchover` or `None`.
    route: &'static str,
    #[serde(flatten)]
    status: Option<MigrationStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    silent_members: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct StatusView {
    groups: Vec<GroupView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consumers: Option<ConsumersView>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ConsumersView {
    on_old_name_servers: Vec<ConsumerView>,
    other_name_servers: Vec<String>,
    unknown: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ConsumerView {
    group: String,
    client_id: String,
}

impl GroupView {
    pub(super) fn of(group: &GroupMigration) -> Self {
        Self {
            group: group.name.clone(),
            route: match group.route {
                MigrationRoute::Unknown => "None",
                MigrationRoute::Follower { .. } => "Follow",
                MigrationRoute::Switchover { .. } => "Switchover",
            },
            status: group.report.status().cloned(),
            error: group.report.silence().map(str::to_owned),
            silent_members: group.silent_members.clone(),
        }
    }

    fn row(&self) -> [String; 6] {
        let name = self.group.clone();
        let Some(status) = &self.status else {
            let phase = self.error.as_ref().map_or("NotMigrating", |_| "Unknown");
            let mut row: [String; 6] = Default::default();
            (row[0], row[1]) = (name, phase.to_owned());
            return row;
        };
        [
            name,
            format!("{:?}", status.phase),
            self.route.to_owned(),
            status.source.clone(),
            size(status.behind_bytes),
            status.detail.clone(),
        ]
    }

    fn remarks(&self) -> Vec<String> {
        let mut remarks: Vec<String> = match &self.error {
            Some(why) => vec![why.clone()],
            None => self.silent_members.clone(),
        };
        if let Some(status) = &self.status {
            remarks.extend(status.problem.iter().map(|it| it.message.clone()));
            remarks.extend(status.notes.iter().cloned());
            let strays = status.stray_messages.iter();
            remarks.extend(strays.map(|id| format!("only on the old master: message {id}")));
        }
        let named = |remark| format!("{}: {remark}", self.group);
        remarks.into_iter().map(named).collect()
    }
}

pub(super) fn groups_text(groups: &[GroupView]) -> String {
    let head = ["GROUP", "PHASE", "ROUTE", "OLD MASTER", "BEHIND", "DETAIL"];
    let rows = table(head, groups.iter().map(GroupView::row));
    let remarks = groups.iter().flat_map(GroupView::remarks).join("\n");
    format!("{rows}\n\n{remarks}").trim_end().to_owned()
}

fn text(view: &StatusView) -> String {
    let mut parts = vec![groups_text(&view.groups)];
    if let Some(consumers) = &view.consumers {
        let old = consumers.on_old_name_servers.iter();
        let rows = old.map(|it| [it.group.clone(), it.client_id.clone()]);
        parts.push(match rows.len() {
            0 => "No consumer that responded names the old NameServers.".to_owned(),
            _ => table(["CONSUMER GROUP ON THE OLD NAMESERVERS", "CLIENT"], rows),
        });
        let mut lines = consumers.unknown.clone();
        if !consumers.other_name_servers.is_empty() {
            let others = consumers.other_name_servers.join(", ");
            lines.push(format!("Other consumers use: {others}"));
        }
        lines.push("Producers do not report their NameServers.".to_owned());
        parts.push(lines.join("\n"));
    }
    parts.join("\n\n")
}

async fn consumers(admin: &AdminClient) -> anyhow::Result<ConsumersView> {
    let targets = admin.targets(&Scope::AllClusters).await.map_err(advise)?;
    let masters: Vec<String> = targets.iter().filter_map(|it| it.addr.clone()).collect();
    let OldConsumers {
        on_old,
        other_addresses,
        mut unknown,
    } = admin.old_consumers(&masters, admin.name_servers()).await;
    let absent = targets.iter().filter_map(|it| it.address().err());
    unknown.extend(absent.map(|error| error.to_string()));
    let on_old = on_old.into_iter().map(|it| ConsumerView {
        group: it.group,
        client_id: it.client_id,
    });
    Ok(ConsumersView {
        on_old_name_servers: on_old.collect(),
        other_name_servers: other_addresses.into_iter().collect(),
        unknown,
    })
}

pub(super) async fn run(admin: &AdminClient, args: &StatusArgs, out: Output) -> anyhow::Result<()> {
    let groups = args.brokers.select(&args.brokers.all(admin).await?)?;
    let mut view = StatusView {
        groups: groups.iter().map(GroupView::of).collect(),
        consumers: None,
    };
    if args.consumers {
        view.consumers = Some(consumers(admin).await?);
    }
    out.answer(&view, text)?;
    let silent = groups
        .iter()
        .filter(|it| matches!(it.report, Report::Silent(_)));
    let silent: Vec<&str> = silent.map(|it| it.name.as_str()).collect();
    if !silent.is_empty() {
        bail!("the status of {} is unknown", silent.join(", "));
    }
    Ok(())
}

#[cfg(test)]
pub(super) mod tests {
    use rmq_protocol::body::MigrationPhase;

    use super::*;

    pub(crate) fn group(name: &str, report: Report<MigrationStatus>) -> GroupMigration {
        GroupMigration {
            name: name.to_owned(),
            report,
            route: MigrationRoute::Follower {
                master: "new:10911".to_owned(),
            },
            members: Vec::new(),
            silent_members: Vec::new(),
        }
    }

    pub(crate) fn at(phase: MigrationPhase) -> MigrationStatus {
        MigrationStatus {
            phase,
            source: "old:10911".to_owned(),
            ..MigrationStatus::default()
        }
    }

    #[test]
    fn silent_groups_and_stray_messages_are_named_in_both_forms() {
        let mut status = at(MigrationPhase::Completed);
        status.stray_messages.push("7F00".to_owned());
        let views = [
            group("a", Report::Given(status)),
            group("b", Report::Silent("timed out".into())),
        ]
        .map(|group| GroupView::of(&group));
        let text = groups_text(&views);
        assert!(
            text.contains("a      Completed  Follow  old:10911"),
            "{text}"
        );
        assert!(text.ends_with("a: only on the old master: message 7F00\nb: timed out"));
        let json = serde_json::to_value(&views).unwrap();
        assert_eq!(json[0]["phase"], "Completed");
        assert_eq!(json[1]["error"], "timed out");
        assert!(json[1].get("phase").is_none());
    }
}
