//! `kubectl rmq logs`: the last lines of a cluster's pods, each with the pod's name.
//!
//! **Invariant:** a pod whose log cannot be had says so in its place and hides no other.

use super::Server;
use anyhow::Context as _;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::{ListParams, LogParams};
use rmq_operator_api::keys::{LABEL_CLUSTER, LABEL_COMPONENT, LABEL_GROUP, LABEL_ROLE};
use tokio::task::JoinSet;

/// `kubectl rmq logs`
#[derive(Debug, clap::Args)]
pub(super) struct LogsArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    /// Show only the pods of this component
    #[arg(long, value_name = "PART", value_parser = ["namesrv", "controller", "broker", "proxy", "console", "dashboard"])]
    part: Option<String>,
    /// Show only this broker group, such as 0 or broker-0
    #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
    group: Option<String>,
    /// Show only masters
    #[arg(long)]
    masters: bool,
    /// Number of lines to show for each pod
    #[arg(long, value_name = "COUNT", default_value_t = 20, value_parser = clap::value_parser!(i64).range(1..=10_000))]
    tail: i64,
    /// Show the logs of the previous container, for example after a crash
    #[arg(long)]
    previous: bool,
}

pub(super) async fn show(server: &Server, args: &LogsArgs) -> anyhow::Result<String> {
    let pods = server.api::<Pod>();
    let group = server
        .optional_group_index(&args.cluster, args.group.as_deref())
        .await?;
    let selector = selector(args, group);
    let params = ListParams::default().labels(&selector);
    let found = pods.list(&params).await?.items;
    anyhow::ensure!(!found.is_empty(), "no pod matches {selector}");
    let params = LogParams {
        tail_lines: Some(args.tail),
        previous: args.previous,
        ..LogParams::default()
    };
    let mut asked = JoinSet::new();
    for pod in found {
        let (pods, params, name) = (pods.clone(), params.clone(), pod.name_any());
        asked.spawn(async move { (pods.logs(&name, &params).await, name) });
    }
    let mut all = Vec::new();
    while let Some(answer) = asked.join_next().await {
        let (log, name) = answer.context("a log request was interrupted")?;
        let log = log.unwrap_or_else(|error| format!("cannot read the log: {error}"));
        all.push((name, log));
    }
    all.sort();
    Ok(lines(&all))
}

fn selector(args: &LogsArgs, group: Option<i32>) -> String {
    let mut terms = vec![format!("{LABEL_CLUSTER}={}", args.cluster)];
    terms.extend(args.part.iter().map(|it| format!("{LABEL_COMPONENT}={it}")));
    terms.extend(group.map(|it| format!("{LABEL_GROUP}={it}")));
    terms.extend(args.masters.then(|| format!("{LABEL_ROLE}=master")));
    terms.join(",")
}

fn lines(logs: &[(String, String)]) -> String {
    let lines = logs
        .iter()
        .flat_map(|(pod, log)| log.lines().map(move |line| format!("{pod}: {line}")));
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        args: LogsArgs,
    }

    #[test]
    fn pods_are_chosen_by_their_labels() {
        let line = [
            "logs",
            "shop",
            "--part",
            "broker",
            "--group",
            "1",
            "--masters",
        ];
        let args = Line::parse_from(line).args;
        assert_eq!(
            selector(&args, Some(1)),
            "rocketmq.rs/cluster=shop,app.kubernetes.io/component=broker,rocketmq.rs/group=1,\
             rocketmq.rs/role=master"
        );
    }

    #[test]
    fn every_line_says_whose_it_is() {
        let logs = [
            ("a".to_owned(), "1\n2\n".to_owned()),
            ("b".to_owned(), "3".to_owned()),
        ];
        assert_eq!(lines(&logs), "a: 1\na: 2\nb: 3");
    }
}
