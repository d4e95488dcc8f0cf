//! What a person has done to a cluster: an `Operation` that is followed to its end, or a word on the
//! cluster itself.
//!
//! **Invariant:** an operation goes on when nobody follows it any more, and its object says how it
//! ended.

use super::Server;
use crate::say::say;
use anyhow::Context as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Resource as _;
use kube::api::{Patch, PatchParams, PostParams};
use rmq_admin::{InvalidPosition, Position};
use rmq_operator::build::Names;
use rmq_operator_api::DurationText;
use rmq_operator_api::keys::{ANNOTATION_CORDON, ANNOTATION_PAUSE};
use rmq_operator_api::{
    BrokerGroup, Operation, OperationPhase, OperationSpec, OperationType, ResetPlace,
    RocketMQCluster, defaults,
};
use serde_json::json;
use std::time::Duration;
use tokio::time::sleep;

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// `kubectl rmq restart`
#[derive(Debug, clap::Args)]
pub(super) struct RestartArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    /// Restart only this broker group, such as 0 or broker-0
    #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
    group: Option<String>,
    /// Restart only this pod
    #[arg(long, value_name = "NAME", conflicts_with = "group")]
    pod: Option<String>,
    #[command(flatten)]
    follow: Follow,
}

/// `kubectl rmq switchover`
#[derive(Debug, clap::Args)]
pub(super) struct SwitchoverArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    /// Broker group, by index or name, such as 0 or broker-0
    #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
    group: String,
    /// Pod to promote to master [default: the most suitable replica]
    #[arg(long, value_name = "POD")]
    to: Option<String>,
    #[command(flatten)]
    follow: Follow,
}

/// `kubectl rmq elect`
#[derive(Debug, clap::Args)]
pub(super) struct ElectArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    /// Broker group, by index or name, such as 0 or broker-0
    #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
    group: String,
    /// Pod whose log is kept; choose the current master to make a diverged member follow it
    #[arg(long, value_name = "POD")]
    to: String,
    /// Accept that acknowledged messages missing from this pod are removed from the other members'
    /// logs
    #[arg(long, required = true)]
    acknowledge_data_loss: bool,
    #[command(flatten)]
    follow: Follow,
}

/// `kubectl rmq replace`
#[derive(Debug, clap::Args)]
pub(super) struct ReplaceArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    /// Pod whose volume is deleted
    #[arg(long, value_name = "NAME")]
    pod: String,
    /// Delete the volume even if it holds the only copy of some messages
    #[arg(long)]
    acknowledge_data_loss: bool,
    #[command(flatten)]
    follow: Follow,
}

/// `kubectl rmq drain` and `abort-cutover`
#[derive(Debug, clap::Args)]
pub(super) struct GroupArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    /// Broker group, by index or name, such as 0 or broker-0
    #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
    group: String,
    #[command(flatten)]
    follow: Follow,
}

/// `kubectl rmq cutover`
#[derive(Debug, clap::Args)]
pub(super) struct CutOverArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    /// Broker group, by index or name, such as 0 or broker-a
    #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
    group: String,
    /// Topics whose producers rely on the order of messages; their sends pause instead of moving to another group
    #[arg(
        long,
        value_name = "TOPICS",
        value_delimiter = ',',
        required_unless_present = "no_ordered_topics"
    )]
    ordered_topics: Vec<String>,
    /// Confirm that no producer relies on the order of a topic
    #[arg(long, conflicts_with = "ordered_topics")]
    no_ordered_topics: bool,
    /// How long clients take to refresh their routes [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = DurationText::normalized)]
    route_refresh: Option<DurationText>,
    #[command(flatten)]
    follow: Follow,
}

/// `kubectl rmq uncordon`
#[derive(Debug, clap::Args)]
pub(super) struct UncordonArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    /// Broker group, by index or name, such as 0 or broker-0
    #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
    group: String,
}

/// `kubectl rmq promote`
#[derive(Debug, clap::Args)]
pub(super) struct PromoteArgs {
    /// Name of the RocketMQCluster that is the standby
    cluster: String,
    /// Do not wait for the source's seals; messages that it has not archived are lost
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    follow: Follow,
}

/// `kubectl rmq rebalance`, `seal` and `unseal`
#[derive(Debug, clap::Args)]
pub(super) struct ClusterArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    #[command(flatten)]
    follow: Follow,
}

/// `kubectl rmq reset-offsets`
#[derive(Debug, clap::Args)]
pub(super) struct ResetArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    /// Name of the consumer group
    #[arg(long, visible_alias = "group", value_name = "GROUP")]
    consumer_group: String,
    /// Name of the topic
    #[arg(long, value_name = "NAME")]
    topic: String,
    /// Where to go on: earliest, latest, an age such as 10m, or a time such as 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = place)]
    to: (ResetPlace, Option<Time>),
    #[command(flatten)]
    follow: Follow,
}

fn place(text: &str) -> anyhow::Result<(ResetPlace, Option<Time>)> {
    match crate::admin::time::position(text) {
        Ok(Position::Earliest) => Ok((ResetPlace::First, None)),
        Ok(Position::Latest) => Ok((ResetPlace::Last, None)),
        Err(InvalidPosition::Time(error)) => Err(error.into()),
        Ok(Position::Time(time)) => {
            let time = jiff::Timestamp::from_millisecond(time.millis())?;
            Ok((ResetPlace::Time, Some(Time(time))))
        }
        // The usual errors offer positions that an Operation cannot hold.
        Ok(Position::Offset(_) | Position::Last(_)) | Err(_) => anyhow::bail!(
            "expected earliest, latest, an age such as 10m, or a time; for last:10 or offset:42, use \
             `kubectl rmq admin CLUSTER -- offset reset`"
        ),
    }
}

#[derive(Debug, clap::Args)]
struct Follow {
    /// Fail the operation if it takes longer than this, such as 10m
    #[arg(long, value_name = "TIME", default_value = defaults::OPERATION_TIMEOUT, value_parser = DurationText::normalized)]
    timeout: DurationText,
    /// Do not wait for the operation to finish
    #[arg(long)]
    no_wait: bool,
}

pub(super) async fn restart(server: &Server, args: &RestartArgs) -> anyhow::Result<String> {
    let what = OperationSpec {
        group: server
            .optional_group_index(&args.cluster, args.group.as_deref())
            .await?,
        pod: args.pod.clone(),
        ..OperationSpec::new(&args.cluster, OperationType::Restart)
    };
    operate(server, what, &args.follow).await
}

pub(super) async fn switchover(server: &Server, args: &SwitchoverArgs) -> anyhow::Result<String> {
    let what = OperationSpec {
        group: Some(server.group_index(&args.cluster, &args.group).await?),
        pod: args.to.clone(),
        ..OperationSpec::new(&args.cluster, OperationType::Switchover)
    };
    operate(server, what, &args.follow).await
}

pub(super) async fn elect(server: &Server, args: &ElectArgs) -> anyhow::Result<String> {
    let what = OperationSpec {
        group: Some(server.group_index(&args.cluster, &args.group).await?),
        pod: Some(args.to.clone()),
        acknowledge_data_loss: args.acknowledge_data_loss,
        ..OperationSpec::new(&args.cluster, OperationType::ForceElect)
    };
    operate(server, what, &args.follow).await
}

pub(super) async fn replace(server: &Server, args: &ReplaceArgs) -> anyhow::Result<String> {
    let what = OperationSpec {
        pod: Some(args.pod.clone()),
        acknowledge_data_loss: args.acknowledge_data_loss,
        ..OperationSpec::new(&args.cluster, OperationType::ReplaceReplica)
    };
    operate(server, what, &args.follow).await
}

/// An operation that needs nothing but its group.
pub(super) async fn of_group(
    server: &Server,
    args: &GroupArgs,
    kind: OperationType,
) -> anyhow::Result<String> {
    let what = OperationSpec {
        group: Some(server.group_index(&args.cluster, &args.group).await?),
        ..OperationSpec::new(&args.cluster, kind)
    };
    operate(server, what, &args.follow).await
}

pub(super) async fn cut_over(server: &Server, args: &CutOverArgs) -> anyhow::Result<String> {
    let what = OperationSpec {
        group: Some(server.group_index(&args.cluster, &args.group).await?),
        ordered_topics: Some(args.ordered_topics.clone()),
        route_refresh: args.route_refresh.clone(),
        ..OperationSpec::new(&args.cluster, OperationType::CutOver)
    };
    operate(server, what, &args.follow).await
}

pub(super) async fn uncordon(server: &Server, args: &UncordonArgs) -> anyhow::Result<String> {
    let cluster = server.cluster(&args.cluster).await?;
    let index = server.group_index(&args.cluster, &args.group).await?;
    let broker = cluster.spec.brokers.broker_name(index);
    let name = Names::of(&cluster).group(index);
    let patch = json!({"metadata": {"annotations": {ANNOTATION_CORDON: null}}});
    server
        .api::<BrokerGroup>()
        .patch(&name, &PatchParams::default(), &Patch::Merge(&patch))
        .await
        .with_context(|| described(server, "BrokerGroup", &name))?;
    Ok(format!("{broker} accepts sends again"))
}

/// An operation that needs nothing but its cluster.
pub(super) async fn whole(
    server: &Server,
    args: &ClusterArgs,
    kind: OperationType,
) -> anyhow::Result<String> {
    let what = OperationSpec::new(&args.cluster, kind);
    operate(server, what, &args.follow).await
}

pub(super) async fn promote(server: &Server, args: &PromoteArgs) -> anyhow::Result<String> {
    let what = OperationSpec {
        force: args.force.then_some(true),
        ..OperationSpec::new(&args.cluster, OperationType::Promote)
    };
    operate(server, what, &args.follow).await
}

pub(super) async fn reset(server: &Server, args: &ResetArgs) -> anyhow::Result<String> {
    let what = OperationSpec {
        consumer_group: Some(args.consumer_group.clone()),
        topic: Some(args.topic.clone()),
        to: Some(args.to.0),
        time: args.to.1.clone(),
        ..OperationSpec::new(&args.cluster, OperationType::ResetOffsets)
    };
    operate(server, what, &args.follow).await
}

/// Makes an operation and follows it.
async fn operate(
    server: &Server,
    mut spec: OperationSpec,
    follow: &Follow,
) -> anyhow::Result<String> {
    server
        .api::<RocketMQCluster>()
        .get_metadata(&spec.cluster)
        .await
        .with_context(|| described(server, "RocketMQCluster", &spec.cluster))?;
    spec.timeout = follow.timeout.clone();
    let word = spec.kind.as_str().to_lowercase();
    let prefix = format!("{}-{word}-", spec.cluster);
    let mut operation = Operation::new("", spec);
    operation.metadata.name = None;
    operation.metadata.generate_name = Some(prefix);
    let api = server.api::<Operation>();
    let made = api.create(&PostParams::default(), &operation).await;
    let made = made.with_context(|| format!("cannot create the {}", Operation::kind(&())))?;
    let name = made.metadata.name.unwrap_or_default();
    if follow.no_wait {
        return Ok(format!("created operation {name}"));
    }
    let mut last = String::new();
    loop {
        let status = api.get(&name).await?.status.unwrap_or_default();
        let message = status.message.unwrap_or_default();
        match status.phase {
            Some(OperationPhase::Succeeded) => return Ok(message),
            Some(OperationPhase::Failed) => anyhow::bail!("{name}: {message}"),
            _ if message != last => {
                say!("{message}");
                last = message;
            }
            _ => {}
        }
        sleep(LOOK_EVERY).await;
    }
}

pub(super) async fn pause(server: &Server, cluster: &str, paused: bool) -> anyhow::Result<String> {
    let value = paused.then_some("true");
    let patch = json!({"metadata": {"annotations": {ANNOTATION_PAUSE: value}}});
    let api = server.api::<RocketMQCluster>();
    let object = api
        .patch(cluster, &PatchParams::default(), &Patch::Merge(&patch))
        .await
        .with_context(|| described(server, "RocketMQCluster", cluster))?;
    Ok(if paused {
        format!("{cluster} is paused: the operator only updates its status")
    } else if object.spec.operation.paused {
        format!("{cluster} is still paused because spec.operation.paused is true")
    } else {
        format!("{cluster} is resumed")
    })
}

fn described(server: &Server, kind: &str, name: &str) -> String {
    format!("{kind} {name} in namespace {}", server.namespace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_a_word_or_a_time() {
        assert_eq!(place("first").unwrap(), (ResetPlace::First, None));
        assert_eq!(place("latest").unwrap(), (ResetPlace::Last, None));
        let (to, time) = place("2026-01-31T12:00:00Z").unwrap();
        assert_eq!((to, time.is_some()), (ResetPlace::Time, true));
        assert!(place("30").is_err());
        assert!(place("yesterday").is_err() && place("offset:3").is_err());
    }

    #[test]
    fn the_commands_that_a_status_names_are_accepted_and_a_loss_needs_its_flag() {
        use clap::Parser as _;
        let parses = |line: &str| super::super::Cli::try_parse_from(line.split(' ')).is_ok();
        let elect = "kubectl-rmq -n mq elect a --group 0 --to a-broker-0-1";
        assert!(parses(&format!("{elect} --acknowledge-data-loss")));
        assert!(!parses(elect));
        assert!(parses("kubectl-rmq -n mq replace a --pod a-broker-0-1"));
    }
}
