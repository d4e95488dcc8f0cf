//! `rocketmq migrate`: moves a Java cluster here.
//!
//! `rmq-admin`'s `inventory.rs` reads a Java cluster, and chooses its requests by version. `{check,manifests}` are pure
//! functions of that inventory. `broker/store/src/dledger` converts a folder: it rewrites the log in one pass, and lets
//! recovery derive the queues.
//!
//! **Invariant:** `check` and `manifests` only read the old cluster, and `convert` only reads the old folder.
//! Standard output holds only what was asked for; progress and notes go to standard error.

mod check;
mod convert;
mod copy_kv;
mod cutover;
#[cfg(test)]
mod fixture;
mod keys;
mod manifests;
mod status;

pub(crate) use manifests::export;

use anyhow::Context as _;
use clap::Subcommand;
use rmq_admin::{Inventory, NameServerError, Scope, TargetError};
use rmq_types::ClusterName;

use crate::admin::{
    advice::{advise, tls_advice},
    connect::ConnectArgs,
};

/// `rocketmq migrate`
#[derive(Debug, clap::Args)]
pub(crate) struct MigrateArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Read a Java cluster, and report what its migration needs; fails if something blocks it
    Check(OldClusterArgs),
    /// Print the cluster, topics, consumer groups and users that take over from a Java cluster
    Manifests(manifests::ManifestsArgs),
    /// Copy the KV entries of the old NameServers, such as the order configuration, to the new ones
    CopyKv(copy_kv::CopyKvArgs),
    /// Show how far each new broker group is with taking over
    Status(status::StatusArgs),
    /// Stop an old master's writes, and let the group that follows it take over
    Cutover(cutover::CutOverArgs),
    /// Undo a cut-over that has not reached the promotion
    Abort(cutover::AbortArgs),
    /// Convert the folder of a stopped DLedger leader into a new store folder
    Convert(convert::ConvertArgs),
}

#[derive(Debug, clap::Args)]
struct OldClusterArgs {
    /// The old cluster's name [default: the only one that its NameServers list]
    #[arg(short = 'c', long, value_name = "NAME")]
    cluster: Option<String>,
}

impl OldClusterArgs {
    async fn read(&self, connect: &ConnectArgs) -> anyhow::Result<Inventory> {
        let scope = match &self.cluster {
            Some(name) => Scope::Cluster(ClusterName::parse(name).context("--cluster")?),
            None => Scope::OnlyCluster,
        };
        let admin = connect.client().await?;
        let inventory = Box::pin(admin.inventory(&scope))
            .await
            .map_err(advise_old)?;
        anyhow::ensure!(
            !inventory.groups.is_empty(),
            "these NameServers list no broker; name those of the old cluster with --namesrv"
        );
        Ok(inventory)
    }
}

/// The usual advice is to start a server, which does not help to find an old cluster.
fn advise_old(error: TargetError) -> anyhow::Error {
    let is_not_found = match &error {
        TargetError::NameServer(NameServerError::NoneAnswers { causes, .. }) => {
            causes.iter().all(|cause| tls_advice(cause).is_none())
        }
        other => matches!(other, TargetError::NoBroker { .. }),
    };
    if is_not_found {
        anyhow::anyhow!(
            "{error}; name the old cluster's NameServers with --namesrv, as in its brokers' namesrvAddr"
        )
    } else {
        advise(error)
    }
}

pub(crate) fn run(args: &MigrateArgs) -> anyhow::Result<()> {
    crate::runtime::single()?.block_on(Box::pin(perform(args)))
}

async fn perform(args: &MigrateArgs) -> anyhow::Result<()> {
    let (connect, out) = (&args.connect, args.connect.output());
    match &args.verb {
        Verb::Check(args) => check::run(&args.read(connect).await?, out),
        Verb::Manifests(args) => manifests::run(connect, args, out).await,
        Verb::CopyKv(args) => copy_kv::run(&connect.client().await?, args, out).await,
        Verb::Status(args) => status::run(&connect.client().await?, args, out).await,
        Verb::Cutover(args) => cutover::run(&connect.client().await?, args, out).await,
        Verb::Abort(args) => cutover::abort(&connect.client().await?, args, out).await,
        Verb::Convert(args) => convert::run(args, out).await,
    }
}
