//! The open and the abandoned transactions of all brokers, and resuming an abandoned one.

use std::collections::BTreeMap;

use rmq_admin::{Gap, TransactionQuery};
use rmq_protocol::body::TransactionInfo;
use rmq_types::system;
use serde::Serialize;

use super::{query, results::MessageRow};
use crate::frame::{CommandLine, Context, Error, Outcome, Plan, Result, View};

#[derive(Serialize)]
struct Transactions<'a> {
    open: u64,
    abandoned: u64,
    topics: BTreeMap<&'a str, u64>,
    transactions: Vec<Transaction<'a>>,
    truncated: bool,
    gaps: Vec<Gap>,
    command: CommandLine,
}

#[derive(Serialize)]
struct Transaction<'a> {
    broker: &'a str,
    #[serde(flatten)]
    info: &'a TransactionInfo,
}

pub(super) async fn show(cx: Context) -> Result<View> {
    let limit = query::limit(&cx)?;
    let query = TransactionQuery {
        topic: cx.parse("topic")?,
        abandoned: cx.flag("abandoned"),
        max: limit + 1,
    };
    let answers = cx.admin().transactions(&cx.scope(), &query).await?;
    if answers.successes().next().is_none() {
        Error::unless_permitted(&answers.gaps())?;
    }
    let (mut topics, mut transactions) = (BTreeMap::<&str, u64>::new(), Vec::new());
    for (target, list) in answers.successes() {
        for (topic, count) in &list.open {
            *topics.entry(topic).or_default() += count;
        }
        transactions.extend(list.transactions.iter().map(|info| Transaction {
            broker: target.label(),
            info,
        }));
    }
    transactions.sort_by_key(|transaction| transaction.info.stored_at);
    if query.abandoned {
        transactions.reverse();
    }
    let truncated = transactions.len() > usize::from(limit);
    transactions.truncate(limit.into());
    let command = query
        .topic
        .iter()
        .fold(CommandLine::new("transaction list"), CommandLine::arg);
    let view = Transactions {
        open: topics.values().sum(),
        abandoned: answers.successes().map(|(_, list)| list.abandoned).sum(),
        topics,
        transactions,
        truncated,
        gaps: answers.gaps(),
        command: command.flag("--abandoned", query.abandoned),
    };
    Ok(View::new("waiting/transactions.html", &view))
}

pub(super) async fn resume(cx: Context) -> Result<Plan> {
    let id: String = cx.require("id")?;
    let found = query::by_id(&cx, &id).await?;
    if found.message.topic != system::TRANS_CHECK_MAX_TIME_TOPIC {
        return Err(Error::invalid(format!(
            "message {id} is not an abandoned transaction"
        )));
    }
    let (message, broker) = (MessageRow::from(&found), found.queue.broker);
    let plan = Plan::new("transaction.resume", "waiting/resume.html", &message)
        .subject(&id)
        .command(
            CommandLine::new("transaction resume")
                .arg(&id)
                .option("--broker", &broker),
        );
    Ok(plan.apply(async move {
        let master = cx.admin().master_of(&broker).await?;
        cx.admin().resume_transaction(&master, &id).await?;
        Ok(Outcome::new(&message))
    }))
}
