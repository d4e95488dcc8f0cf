//! `kubectl rmq admin`: `rocketmq admin` inside one of a cluster's pods.
//!
//! **Invariant:** the command authenticates with the pod's own certificate, so no key leaves the cluster, and
//! Kubernetes' right to exec into the pod decides who may do this.

use super::Server;
use anyhow::Context as _;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::ListParams;
use rmq_operator::build::Names;
use rmq_operator_api::keys::{LABEL_CLUSTER, LABEL_COMPONENT};
use std::io::IsTerminal as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

/// `kubectl rmq admin`
#[derive(Debug, clap::Args)]
pub(super) struct AdminArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    /// Arguments of `rocketmq admin`, after `--`, such as `topic list`
    #[arg(last = true, required = true, value_name = "ARGS")]
    arguments: Vec<String>,
}

/// Replaces this process with `kubectl exec`, so it returns only with an error.
pub(super) async fn exec(
    server: &Server,
    context: Option<&str>,
    args: &AdminArgs,
) -> anyhow::Result<String> {
    let has_input = !std::io::stdin().is_terminal();
    let mut command = command(server, context, &args.cluster, has_input).await?;
    Err(command.args(&args.arguments).exec()).context("cannot run kubectl")
}

/// What `rocketmq admin` prints with these arguments, followed by its errors.
pub(super) async fn output(
    server: &Server,
    context: Option<&str>,
    cluster: &str,
    arguments: &[&str],
) -> anyhow::Result<String> {
    let mut command =
        tokio::process::Command::from(command(server, context, cluster, false).await?);
    let output = command
        .args(arguments)
        .kill_on_drop(true)
        .output()
        .await
        .context("cannot run kubectl")?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    anyhow::ensure!(output.status.success(), "{}", text.trim_end());
    Ok(text)
}

async fn command(
    server: &Server,
    context: Option<&str>,
    name: &str,
    has_input: bool,
) -> anyhow::Result<Command> {
    let cluster = server.cluster(name).await?;
    // The command shares the pod's memory limit, and a NameServer is the cheapest to lose.
    let role = if cluster.spec.own_name_servers() > 0 {
        "namesrv"
    } else {
        "broker"
    };
    let selector = format!("{LABEL_CLUSTER}={name},{LABEL_COMPONENT}={role}");
    let params = ListParams::default()
        .labels(&selector)
        .fields("status.phase=Running");
    let pods = server.api::<Pod>().list(&params).await?;
    let pod = pods
        .iter()
        .find(|pod| pod.metadata.deletion_timestamp.is_none());
    let pod = pod.with_context(|| format!("no running pod matches {selector}"))?;
    let mut command = Command::new("kubectl");
    command
        .args(context.map(|name| format!("--context={name}")))
        .args(["exec", "-n", &server.namespace, "-c", role, &pod.name_any()])
        .args(has_input.then_some("--stdin"))
        .args(["--", "rocketmq", "admin", "--namesrv"])
        .arg(Names::of(&cluster).name_server_list());
    Ok(command)
}
