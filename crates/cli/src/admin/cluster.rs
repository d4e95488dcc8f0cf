//! `admin cluster`: every broker and how it is doing, and forgetting a group that was removed.

use anyhow::ensure;
use rmq_admin::{AdminClient, Answer, Answers, BrokerRef, BrokerRuntime, Scope};
use rmq_types::{BrokerName, ClusterName, MASTER_ID};
use serde::Serialize;

use super::{
    advice::advise,
    outcome::{ChangeView, Row},
    output::{Output, Table, cell},
};

#[derive(Debug, clap::Args)]
pub(super) struct ClusterArgs {
    #[command(subcommand)]
    verb: Option<ClusterVerb>,
    /// Show only this cluster
    #[arg(short = 'c', long, value_name = "NAME", global = true)]
    cluster: Option<ClusterName>,
}

#[derive(Debug, clap::Subcommand)]
enum ClusterVerb {
    /// List the brokers (the default)
    List,
    /// Stop expecting a broker group, or its stopped members, after removing them on purpose
    Forget {
        /// Name of the broker group
        #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
        group: BrokerName,
    },
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ClusterView {
    brokers: Vec<BrokerView>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct BrokerView {
    cluster: Option<String>,
    broker: String,
    id: u64,
    role: &'static str,
    address: Option<String>,
    version: Option<String>,
    in_tps: Option<f64>,
    out_tps: Option<f64>,
    in_today: Option<i64>,
    out_today: Option<i64>,
    disk_ratio: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

pub(super) async fn run(
    admin: &AdminClient,
    args: &ClusterArgs,
    out: Output,
) -> anyhow::Result<()> {
    if let Some(ClusterVerb::Forget { group }) = &args.verb {
        return forget(admin, group, out).await;
    }
    let brokers = admin.brokers(args.cluster.as_ref()).await.map_err(advise)?;
    out.report(&view(&brokers), &brokers, text)
}

async fn forget(admin: &AdminClient, group: &BrokerName, out: Output) -> anyhow::Result<()> {
    let scope = Scope::Brokers(vec![BrokerRef::Name(group.to_string())]);
    // Fails for a name that no NameServer expects.
    let targets = admin.targets(&scope).await.map_err(advise)?;
    let answers = admin.forget_group(group.as_str()).await;
    let row = |answer| Row::of_name_server(answer, "forgotten");
    let view = ChangeView {
        subject: format!("broker group {group}"),
        servers: answers.iter().map(row).collect(),
    };
    view.print(out)?;
    if targets.iter().any(|target| target.addr.is_some()) {
        out.remark(&format!(
            "{group} is running, so only its stopped members were forgotten"
        ));
    }
    ensure!(
        answers.iter().all(|answer| answer.outcome.is_ok()),
        "a NameServer still expects {group}; run the command again when it is available"
    );
    Ok(())
}

fn view(brokers: &Answers<BrokerRuntime>) -> ClusterView {
    ClusterView {
        brokers: brokers.iter().map(broker).collect(),
    }
}

fn broker(answer: &Answer<BrokerRuntime>) -> BrokerView {
    let target = &answer.target;
    let runtime = answer.outcome.as_ref().ok();
    BrokerView {
        cluster: target.cluster.clone(),
        broker: target.label().to_owned(),
        id: target.id.get(),
        role: if target.id == MASTER_ID {
            "master"
        } else {
            "replica"
        },
        address: target.addr.clone(),
        version: runtime.and_then(|it| it.version.clone()),
        in_tps: runtime.and_then(|it| it.in_tps),
        out_tps: runtime.and_then(|it| it.out_tps),
        in_today: runtime.and_then(|it| it.in_today),
        out_today: runtime.and_then(|it| it.out_today),
        disk_ratio: runtime.and_then(|it| it.disk_ratio),
        error: answer.outcome.as_ref().err().map(ToString::to_string),
    }
}

fn text(view: &ClusterView) -> String {
    let rate = |tps: Option<f64>| cell(tps.map(|tps| format!("{tps:.2}")));
    let percent = |ratio: f64| format!("{:.1}%", ratio * 100.0);
    Table::of(&view.brokers)
        .column("CLUSTER", |it| cell(it.cluster.as_ref()))
        .column("BROKER", |it| &it.broker)
        .column("ROUTE-ID", |it| it.id)
        .column("ROLE", |it| it.role)
        .column("ADDRESS", |it| cell(it.address.as_ref()))
        .column("VERSION", |it| {
            cell(it.version.as_deref().map(rmq_admin::text::dotted_version))
        })
        .column("IN/S", |it| rate(it.in_tps))
        .column("OUT/S", |it| rate(it.out_tps))
        .column("DISK", |it| cell(it.disk_ratio.map(percent)))
        .column("STATE", |it| it.error.as_deref().unwrap_or("ok"))
        .render()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::output::json_line;

    fn example() -> ClusterView {
        let up = BrokerView {
            cluster: Some("DefaultCluster".into()),
            broker: "broker-0".into(),
            id: 0,
            role: "master",
            address: Some("127.0.0.1:10911".into()),
            version: Some("V5_3_3".into()),
            in_tps: Some(12.5),
            out_tps: Some(0.0),
            in_today: Some(100),
            out_today: None,
            disk_ratio: Some(0.423),
            error: None,
        };
        let down = BrokerView {
            cluster: Some("DefaultCluster".into()),
            broker: "broker-1".into(),
            id: 1,
            role: "replica",
            address: Some("127.0.0.1:10921".into()),
            version: None,
            in_tps: None,
            out_tps: None,
            in_today: None,
            out_today: None,
            disk_ratio: None,
            error: Some("cannot connect to 127.0.0.1:10921".into()),
        };
        ClusterView {
            brokers: vec![up, down],
        }
    }

    #[test]
    fn the_table_and_the_json_are_as_documented() {
        assert_eq!(
            text(&example()),
            include_str!("goldens/cluster.txt").trim_end()
        );
        assert_eq!(
            json_line(&example()).unwrap(),
            include_str!("goldens/cluster.json").trim_end()
        );
    }
}
