//! `rocketmq admin`: look at and change a running cluster. Works against Java clusters as well.
//!
//! **Invariant:** standard output holds only what was asked for: a table for people, or with
//! `-o json` JSON lines whose names stay; everything else goes to standard error. The exit code is
//! 0 only if every broker asked did what it was asked. How it is done stands in `rmq-admin`.

pub(crate) mod access;
pub(crate) mod advertise;
pub(crate) mod advice;
pub(crate) mod archive;
mod broker_group;
mod cluster;
mod config;
pub(crate) mod connect;
mod connections;
mod consume;
mod controller;
mod delivery;
mod describe;
mod dlq;
mod find;
mod group;
mod holdings;
mod lite;
mod losses;
mod message;
mod offset;
mod outcome;
pub(crate) mod output;
mod partial;
mod progress;
mod quota;
mod rates;
mod replication;
mod retention;
mod route;
mod scale;
mod scope;
mod search;
mod send;
mod status;
pub(crate) mod suggest;
mod switchover;
mod tail;
pub(crate) mod time;
mod timer;
mod top;
mod topic;
mod trace;
mod transaction;
mod trouble;
mod truncated;
mod verify;
mod view;
mod watch;

use clap::Subcommand;

use crate::migrate::export;
use connect::ConnectArgs;

/// `rocketmq admin`
#[derive(Debug, clap::Args)]
pub(crate) struct AdminArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show an overview of the cluster: NameServers, broker groups, masters and lag
    Status(status::StatusArgs),
    /// List clusters and their brokers, with addresses, versions, rates and disk usage
    Cluster(cluster::ClusterArgs),
    /// Inside the container of `up --container`: tell brokers where the host has published their ports
    Advertise(advertise::AdvertiseArgs),
    /// Manage topics
    #[command(subcommand)]
    Topic(topic::TopicVerb),
    /// Manage consumer groups
    #[command(subcommand)]
    Group(group::GroupVerb),
    /// List the connected producers and consumers, of all or of one topic or consumer group
    Connections(connections::ConnectionsArgs),
    /// Print the settings of topics and consumer groups as objects for `up` or `kubectl apply`, without quotas
    Export(export::ExportArgs),
    /// List what the brokers still hold: unread, waiting and retained messages, and dead letters
    Holdings(holdings::HoldingsArgs),
    /// Find one lite topic or those that lag most, and reset the offset of one
    #[command(subcommand)]
    Lite(lite::LiteVerb),
    /// Manage users
    #[command(subcommand)]
    User(access::user::UserVerb),
    /// Manage the permissions of users, and import plain_acl.yml
    #[command(subcommand)]
    Acl(access::acl::AclVerb),
    /// Manage the quotas of users, topics and consumer groups, and show their usage
    #[command(subcommand)]
    Quota(quota::QuotaVerb),
    /// Send messages, from an argument or from the lines of standard input
    Send(send::SendArgs),
    /// Count, list and recall pending timer messages
    #[command(subcommand)]
    Timer(timer::TimerVerb),
    /// List open and abandoned transactions, and resume abandoned ones
    #[command(subcommand)]
    Transaction(transaction::TransactionVerb),
    /// Print the messages of a topic and wait for new ones
    Consume(consume::ConsumeArgs),
    /// Find messages by queue offset, ID, key or time range
    Message(message::MessageArgs),
    /// Show who sent and who received a message, from its trace
    ///
    /// Tracing is off until you turn it on. For gRPC clients, set spec.proxy.traceOn in the manifest, or traceOn in the
    /// file of each proxy. Remoting clients trace themselves, and their brokers need traceTopicEnable.
    Trace(trace::TraceArgs),
    /// Print the last messages of a topic, or those since a time, with their times
    Tail(tail::TailArgs),
    /// Find a key or an ID in any topic, and show what happened to its messages
    ///
    /// Each delivery is shown only if tracing is on: spec.proxy.traceOn for gRPC clients. See `rocketmq admin trace --help`.
    Find(find::FindArgs),
    /// Show and change the settings of running brokers
    #[command(subcommand)]
    Config(config::ConfigVerb),
    /// List, resend and dismiss dead letters
    #[command(subcommand)]
    Dlq(dlq::DlqVerb),
    /// Make another member of a broker group the master, without losing messages
    Switchover(switchover::SwitchoverArgs),
    /// Elect a master for a broker group that has none
    Elect(switchover::ElectArgs),
    /// List controllers and manage their membership and configuration
    Controller(controller::ControllerArgs),
    /// Manage the offsets of a consumer group
    #[command(subcommand)]
    Offset(offset::OffsetVerb),
    /// Verify every record in the brokers' logs and repair damage, or verify a store directory
    /// offline
    Verify(verify::VerifyArgs),
    /// Manage the log tails that brokers saved before truncating their logs
    #[command(subcommand)]
    Truncated(truncated::TruncatedVerb),
    /// Show, flush and seal the archive of a running cluster
    #[command(subcommand)]
    Archive(archive::ArchiveVerb),
}

pub(crate) fn run(args: AdminArgs) -> anyhow::Result<()> {
    crate::runtime::single()?.block_on(Box::pin(perform(args)))
}

async fn perform(args: AdminArgs) -> anyhow::Result<()> {
    let admin = args.connect.client().await?;
    let out = args.connect.output();
    let outcome = match args.verb {
        Verb::Status(args) => status::run(&admin, &args, out).await,
        Verb::Advertise(args) => advertise::run(&admin, &args, out).await,
        Verb::Cluster(args) => cluster::run(&admin, &args, out).await,
        Verb::Topic(verb) => topic::run(&admin, &verb, out).await,
        Verb::Group(verb) => group::run(&admin, &verb, out).await,
        Verb::Connections(args) => connections::run(&admin, &args, out).await,
        Verb::Export(args) => export::run(&admin, &args, out).await,
        Verb::Holdings(args) => holdings::run(&admin, &args, out).await,
        Verb::Lite(verb) => lite::run(&admin, &verb, out).await,
        Verb::User(verb) => access::user::run(&admin, &verb, out).await,
        Verb::Acl(verb) => access::acl::run(&admin, &verb, out).await,
        Verb::Quota(verb) => quota::run(&admin, &verb, out).await,
        Verb::Send(args) => send::run(&admin, &args, out).await,
        Verb::Timer(verb) => timer::run(&admin, &verb, out).await,
        Verb::Transaction(verb) => transaction::run(&admin, &verb, out).await,
        Verb::Consume(args) => consume::run(&admin, args, out).await,
        Verb::Message(args) => out.end_list(message::run(&admin, &args, out).await),
        Verb::Trace(args) => trace::run(&admin, &args, out).await,
        Verb::Tail(args) => out.end_list(tail::run(&admin, &args, out).await),
        Verb::Find(args) => out.end_list(find::run(&admin, &args, out).await),
        Verb::Config(verb) => config::run(&admin, &verb, out).await,
        Verb::Dlq(verb) => dlq::run(&admin, &verb, out).await,
        Verb::Switchover(args) => switchover::run(&admin, &args, out).await,
        Verb::Elect(args) => switchover::elect(&admin, &args, out).await,
        Verb::Controller(args) => controller::run(&admin, &args, out).await,
        Verb::Offset(verb) => offset::run(&admin, &verb, out).await,
        Verb::Verify(args) => verify::run(&admin, &args, out).await,
        Verb::Truncated(verb) => truncated::run(&admin, &verb, out).await,
        Verb::Archive(verb) => archive::run(&admin, &verb, out).await,
    };
    match outcome {
        Ok(()) => Ok(()),
        Err(error) => Err(suggest::added_to(&admin, error).await),
    }
}
