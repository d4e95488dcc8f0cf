//! `admin export`: the topics and consumer groups of a running cluster, as the objects that `migrate manifests` writes.
//!
//! **Invariant:** nothing is printed unless every broker group was read, because an object would otherwise place its
//! topic on too few of them.

use anyhow::{bail, ensure};
use rmq_admin::{AdminClient, Scope};
use rmq_types::{ClusterName, GroupName, TopicName};
use serde_json::Value;

use super::{Draft, Wishes, check_kubernetes_name, left_out, objects};
use crate::admin::{advice::advise, output::Output};

#[derive(Debug, clap::Args)]
pub(crate) struct ExportArgs {
    /// Name of the RocketMQCluster object that the objects are for
    #[arg(long)]
    name: String,
    /// Kubernetes namespace of the objects [default: none]
    #[arg(long)]
    namespace: Option<String>,
    /// Export this topic; can be repeated [default: all topics and consumer groups, unless one is named]
    #[arg(short = 't', long = "topic", value_name = "TOPIC")]
    topics: Vec<TopicName>,
    /// Export this consumer group; can be repeated
    #[arg(
        short = 'g',
        long = "consumer-group",
        visible_alias = "group",
        value_name = "GROUP"
    )]
    groups: Vec<GroupName>,
    /// Read this cluster [default: the only one that the NameServers list]
    #[arg(short = 'c', long, value_name = "NAME")]
    cluster: Option<ClusterName>,
}

pub(crate) async fn run(admin: &AdminClient, args: &ExportArgs, out: Output) -> anyhow::Result<()> {
    for name in args.namespace.iter().chain([&args.name]) {
        check_kubernetes_name(name)?;
    }
    let scope = args
        .cluster
        .clone()
        .map_or(Scope::OnlyCluster, Scope::Cluster);
    let mut inventory = admin.settings_inventory(&scope).await.map_err(advise)?;
    let exports_all = args.topics.is_empty() && args.groups.is_empty();
    for group in &mut inventory.groups {
        let master = match &mut group.master {
            Ok(master) => master,
            Err(why) => bail!(
                "cannot read broker group {}: {why}; see `rocketmq admin status`",
                group.name
            ),
        };
        master.topics.retain(|name, _| {
            let is_named = args.topics.iter().any(|it| it.as_str() == name);
            exports_all || is_named || name.starts_with(rmq_types::system::DLQ_PREFIX)
        });
        master
            .groups
            .retain(|name, _| exports_all || args.groups.iter().any(|it| it.as_str() == name));
    }
    let wishes = Wishes {
        name: args.name.clone(),
        namespace: args.namespace.clone(),
        ..Wishes::default()
    };
    let mut draft = Draft {
        inventory: &inventory,
        wishes: &wishes,
        objects: Vec::new(),
        notes: Vec::new(),
    };
    objects::add_topics(&mut draft);
    objects::add_consumer_groups(&mut draft);
    draft.notes.extend(left_out::notes(&inventory));
    for topic in &args.topics {
        require(&draft.objects, "topic", topic.as_str())?;
    }
    for group in &args.groups {
        require(&draft.objects, "group", group.as_str())?;
    }
    if draft.objects.is_empty() {
        out.remark("there are no topics or consumer groups to export");
        return Ok(());
    }
    draft.print(out)
}

/// `field` names the topic or the group in a spec, and is also its command.
fn require(objects: &[Value], field: &str, name: &str) -> anyhow::Result<()> {
    ensure!(
        objects.iter().any(|it| it["spec"][field] == name),
        "{field} {name} does not exist, or belongs to the system; see `rocketmq admin {field} list`"
    );
    Ok(())
}
