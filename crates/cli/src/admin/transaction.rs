//! `admin transaction`: list open and abandoned transactions, and resume an abandoned one.

use anyhow::Context as _;
use clap::Subcommand;
use rmq_admin::{AdminClient, BrokerRef, Scope, TransactionQuery};
use rmq_protocol::body::TransactionList;
use rmq_types::TopicName;
use serde::Serialize;

use super::{
    advice::advise,
    archive::text::moment,
    outcome::require_all,
    output::{Output, Table, cell, table},
    scope::ScopeArgs,
};

#[derive(Debug, Subcommand)]
pub(super) enum TransactionVerb {
    /// Count the open transactions and list the oldest ones
    List(ListArgs),
    /// Ask the producers again about an abandoned transaction
    Resume {
        /// Offset ID, from `admin transaction list --abandoned`
        #[arg(value_name = "OFFSET_ID")]
        offset_id: String,
        /// The broker that lists it, by name or address
        #[arg(short = 'b', long, value_name = "NAME|ADDRESS")]
        broker: BrokerRef,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct ListArgs {
    /// List only the transactions of this topic
    #[arg(value_name = "TOPIC")]
    topic: Option<TopicName>,
    /// List the newest transactions that no producer decided in time
    #[arg(long)]
    abandoned: bool,
    /// Number of transactions to list for each broker
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(..=1000))]
    max: u16,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Debug, Serialize)]
struct ListView<'a> {
    brokers: Vec<BrokerView<'a>>,
}

#[derive(Debug, Serialize)]
struct BrokerView<'a> {
    broker: &'a str,
    #[serde(flatten)]
    list: &'a TransactionList,
}

pub(super) async fn run(
    admin: &AdminClient,
    verb: &TransactionVerb,
    out: Output,
) -> anyhow::Result<()> {
    match verb {
        TransactionVerb::List(args) => list(admin, args, out).await,
        TransactionVerb::Resume { offset_id, broker } => {
            let mut targets = admin
                .targets(&Scope::Brokers(vec![broker.clone()]))
                .await
                .map_err(advise)?;
            let master = targets.pop().and_then(|target| target.addr);
            let master =
                master.context("the broker group has no master; see `rocketmq admin status`")?;
            admin
                .resume_transaction(&master, offset_id)
                .await
                .map_err(advise)?;
            out.answer(&serde_json::json!({"resumed": offset_id}), |_| {
                "the transaction is open again, and its producers will be asked".to_owned()
            })
        }
    }
}

async fn list(admin: &AdminClient, args: &ListArgs, out: Output) -> anyhow::Result<()> {
    let query = TransactionQuery {
        topic: args.topic.clone(),
        abandoned: args.abandoned,
        max: args.max,
    };
    let scope = args
        .scope
        .scope_or(args.topic.clone().map_or(Scope::AllClusters, Scope::Having));
    let answers = admin.transactions(&scope, &query).await.map_err(advise)?;
    let brokers: Vec<_> = answers
        .successes()
        .map(|(target, list)| BrokerView {
            broker: target.label(),
            list,
        })
        .collect();
    if !brokers.is_empty() {
        out.answer_with_gaps(&ListView { brokers }, &answers.gaps(), ListView::text)?;
    }
    require_all(&answers)
}

impl ListView<'_> {
    fn text(&self) -> String {
        let (mut counts, mut rows) = (Vec::new(), Vec::new());
        for &BrokerView { broker, list } in &self.brokers {
            let open = list.open.values().copied().fold(0, u64::saturating_add);
            counts.push([
                broker.to_owned(),
                open.to_string(),
                list.abandoned.to_string(),
            ]);
            rows.extend(list.transactions.iter().map(|one| (broker, one)));
        }
        let counts = table(["BROKER", "OPEN", "ABANDONED (ALL TOPICS)"], counts);
        if rows.is_empty() {
            return counts;
        }
        let rows = Table::of(rows)
            .column("BROKER", |(broker, _)| broker)
            .column("SINCE", |(_, it)| moment(it.stored_at))
            .column("TOPIC", |(_, it)| &it.topic)
            .column("PRODUCER GROUP", |(_, it)| &it.producer_group)
            .column("ONLINE", |(_, it)| it.producers)
            .column("CHECKS", |(_, it)| it.checks)
            .column("KEYS", |(_, it)| cell(it.keys.as_ref()))
            .column("OFFSET ID", |(_, it)| &it.offset_id)
            .render();
        format!("{counts}\n\n{rows}")
    }
}
