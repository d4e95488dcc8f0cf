//! `admin connections`: the producers and consumers that are connected to the masters.

use anyhow::ensure;
use itertools::Itertools as _;
use rmq_admin::{AdminClient, ClientConnection, ClientRole, ConnectionsOf, OnBroker, Scope};
use rmq_types::{GroupName, TopicName};
use serde::Serialize;

use super::{
    advice::advise,
    output::{Output, Table},
    progress::is_known,
    scope::ScopeArgs,
};

#[derive(Debug, clap::Args)]
pub(super) struct ConnectionsArgs {
    /// List only the consumers of this topic; brokers do not know the topics of a producer
    #[arg(short = 't', long, value_name = "TOPIC", conflicts_with = "group")]
    topic: Option<TopicName>,
    /// List only the members of this consumer group
    #[arg(
        short = 'g',
        long = "consumer-group",
        visible_alias = "group",
        value_name = "GROUP"
    )]
    group: Option<GroupName>,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Debug, Serialize)]
struct ConnectionsView {
    connections: Vec<OnBroker<ClientConnection>>,
}

pub(super) async fn run(
    admin: &AdminClient,
    args: &ConnectionsArgs,
    out: Output,
) -> anyhow::Result<()> {
    let everywhere = args.topic.clone().map_or(Scope::AllClusters, Scope::Having);
    let scope = args.scope.scope_or(everywhere);
    let of = match (&args.topic, &args.group) {
        (Some(topic), _) => ConnectionsOf::Topic(topic),
        (None, Some(group)) => {
            ensure!(
                is_known(admin, group, &scope).await?,
                "group {group} does not exist; see `rocketmq admin group list`"
            );
            ConnectionsOf::Group(group)
        }
        (None, None) => ConnectionsOf::Cluster,
    };
    let answers = admin.connections(of, &scope).await.map_err(advise)?;
    let all = answers.successes().flat_map(|(target, found)| {
        found.iter().map(|it| OnBroker {
            broker: target.label().to_owned(),
            report: it.clone(),
        })
    });
    let view = ConnectionsView {
        connections: all.sorted_by(|a, b| a.report.cmp(&b.report)).collect(),
    };
    out.report(&view, &answers, text)?;
    if view.connections.is_empty() {
        out.remark("no client is connected; a client is listed from its first heartbeat");
    }
    Ok(())
}

fn text(view: &ConnectionsView) -> String {
    Table::of(&view.connections)
        .column("ROLE", |it| match it.report.role {
            ClientRole::Consumer => "consumer",
            ClientRole::Producer => "producer",
        })
        .column("GROUP", |it| &it.report.group)
        .column("CLIENT", |it| &it.report.client_id)
        .column("ADDRESS", |it| &it.report.address)
        .column("BROKER", |it| &it.broker)
        .column("LANGUAGE", |it| &it.report.language)
        .column("VERSION", |it| &it.report.version_name)
        .column("TOPICS", |it| it.report.topics.join(","))
        .render()
}
