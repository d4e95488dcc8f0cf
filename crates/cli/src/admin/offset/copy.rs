//! `admin offset copy`: makes a consumer group go on where another one is.

use anyhow::ensure;
use rmq_admin::{AdminClient, CopiedOffset, OffsetCopy, OnBroker, Scope};
use rmq_types::{GroupName, TopicName};
use serde::Serialize;

use crate::admin::{
    advice::advise,
    outcome::require_all,
    output::{Output, Table, cell},
    progress::is_known,
    scope::ScopeArgs,
};

#[derive(Debug, clap::Args)]
pub(in crate::admin) struct CopyArgs {
    /// The consumer group whose offsets are read
    #[arg(value_name = "GROUP")]
    source: GroupName,
    /// The consumer group that gets them; it must exist, and its members may keep running
    #[arg(value_name = "TO_GROUP")]
    destination: GroupName,
    /// Copy only the offsets in this topic [default: all topics that GROUP reads]
    #[arg(short = 't', long, value_name = "TOPIC")]
    topic: Option<TopicName>,
    #[command(flatten)]
    scope: ScopeArgs,
    /// Show the old and the new offsets, without changing them
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Serialize)]
struct CopyView {
    outcome: &'static str,
    queues: Vec<OnBroker<CopiedOffset>>,
}

pub(super) async fn run(admin: &AdminClient, args: &CopyArgs, out: Output) -> anyhow::Result<()> {
    let copy = OffsetCopy {
        source: &args.source,
        destination: &args.destination,
        topic: args.topic.as_ref(),
        dry_run: args.dry_run,
    };
    let OffsetCopy {
        source,
        destination,
        ..
    } = copy;
    ensure!(source != destination, "name two different consumer groups");
    let everywhere = args.topic.clone().map_or(Scope::OnlyCluster, Scope::Having);
    let scope = args.scope.scope_or(everywhere);
    ensure!(
        is_known(admin, source, &scope).await?,
        "group {source} does not exist; see `rocketmq admin group list`"
    );
    ensure!(
        is_known(admin, destination, &scope).await?,
        "group {destination} does not exist; create it with `rocketmq admin group create {destination}`"
    );
    let answers = admin.copy_offsets(copy, &scope).await.map_err(advise)?;
    let queues = answers.successes().flat_map(|(target, moves)| {
        moves.iter().map(|it| OnBroker {
            broker: target.label().to_owned(),
            report: it.clone(),
        })
    });
    let view = CopyView {
        outcome: if args.dry_run { "planned" } else { "copied" },
        queues: queues.collect(),
    };
    if view.queues.is_empty() {
        require_all(&answers)?;
        anyhow::bail!(
            "group {source} has no offsets to copy; see `rocketmq admin group progress {source}`"
        );
    }
    out.report(&view, &answers, text)?;
    if args.dry_run {
        out.remark("nothing was changed");
    }
    Ok(())
}

fn text(view: &CopyView) -> String {
    Table::of(&view.queues)
        .column("TOPIC", |it| &it.report.topic)
        .column("BROKER", |it| &it.broker)
        .column("QUEUE", |it| it.report.queue)
        .column("OLD OFFSET", |it| cell(it.report.from))
        .column("NEW OFFSET", |it| it.report.to)
        .render()
}
