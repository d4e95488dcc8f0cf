//! `admin offset copy`: makes a consumer group go on where another one is.

use anyhow::{bail, ensure};
use itertools::Itertools as _;
use rmq_admin::{
    AdminClient, CommandLine, CopiedOffset, OffsetCopy, OnBroker, Scope, Uncopied, UncopiedQueue,
};
use rmq_types::{GroupName, TopicName};
use serde::Serialize;

use crate::admin::{
    advice::advise,
    outcome::require_all,
    output::{Output, Table, cell},
    progress::{is_among, is_known},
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
#[serde(rename_all = "camelCase")]
struct CopyView {
    outcome: &'static str,
    queues: Vec<OnBroker<CopiedOffset>>,
    not_copied: Vec<OnBroker<UncopiedQueue>>,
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
    require_destination(admin, copy, &scope).await?;
    let copied = admin.copy_offsets(copy, &scope).await.map_err(advise)?;
    let mut view = CopyView {
        outcome: if args.dry_run { "planned" } else { "copied" },
        queues: Vec::new(),
        not_copied: Vec::new(),
    };
    for (broker, made) in copied.made() {
        view.queues.extend(on_broker(broker, &made.moves));
        view.not_copied.extend(on_broker(broker, &made.uncopied));
    }
    if view.queues.is_empty() {
        require_all(&copied.answers)?;
        bail!(
            "group {source} has no offsets to copy; see `rocketmq admin group progress {source}`"
        );
    }
    out.report(&view, &copied.answers, |view| text(view, copy))?;
    if args.dry_run {
        out.remark("nothing was changed");
    }
    Ok(())
}

/// Fails unless the destination is on each broker that has an offset to copy, so that none is changed without the others.
async fn require_destination(
    admin: &AdminClient,
    copy: OffsetCopy<'_>,
    scope: &Scope,
) -> anyhow::Result<()> {
    let destination = copy.destination;
    let mut create = CommandLine::new("group create").arg(destination);
    let masters = admin.has_group(destination, scope).await.map_err(advise)?;
    ensure!(
        is_among(&masters)?,
        "group {destination} does not exist; create it with `{create}`"
    );
    let lacking = masters.successes().filter(|(_, has_group)| !**has_group);
    let mut lacking: Vec<_> = lacking.map(|(target, _)| target.label()).collect();
    if lacking.is_empty() {
        return Ok(());
    }
    let preview = OffsetCopy {
        dry_run: true,
        ..copy
    };
    let planned = admin.copy_offsets(preview, scope).await.map_err(advise)?;
    lacking.retain(|name| {
        let mut brokers = planned.made();
        brokers.any(|(broker, it)| broker == *name && !it.moves.is_empty())
    });
    for broker in &lacking {
        create = create.option("--broker", broker);
    }
    ensure!(
        lacking.is_empty(),
        "nothing was changed: consumer group {destination} is missing on {}; create it there with `{create}`",
        lacking.join(", ")
    );
    Ok(())
}

fn on_broker<T: Clone>(broker: &str, reports: &[T]) -> impl Iterator<Item = OnBroker<T>> {
    reports.iter().map(move |report| OnBroker {
        broker: broker.to_owned(),
        report: report.clone(),
    })
}

fn text(view: &CopyView, copy: OffsetCopy<'_>) -> String {
    let moves = Table::of(&view.queues)
        .column("TOPIC", |it| &it.report.topic)
        .column("BROKER", |it| &it.broker)
        .column("QUEUE", |it| it.report.queue)
        .column("OLD OFFSET", |it| cell(it.report.from))
        .column("NEW OFFSET", |it| it.report.to)
        .render();
    let notes = view.not_copied.iter().map(|it| note(it, copy));
    [moves].into_iter().chain(notes).join("\n")
}

fn note(left: &OnBroker<UncopiedQueue>, copy: OffsetCopy<'_>) -> String {
    let OffsetCopy {
        source,
        destination,
        ..
    } = copy;
    let report = &left.report;
    let why = match (report.reason, report.stays_at) {
        (Uncopied::NoOffset, Some(offset)) => {
            format!("{source} has no offset there, so {destination} stays at {offset}")
        }
        (Uncopied::NoOffset, None) => {
            format!(
                "{source} has no offset there, so the consumers of {destination} choose where to start"
            )
        }
        (Uncopied::Retries, _) => format!("retries stay with {source}, so let it finish them"),
        (Uncopied::SystemTopic, _) => "it holds dead letters or belongs to the system".to_owned(),
    };
    format!(
        "note: queue {}/{} of {}, with {} unread, is not copied: {why}",
        left.broker, report.queue, report.topic, report.unread
    )
}
