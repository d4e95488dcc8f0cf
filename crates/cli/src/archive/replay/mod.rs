//! `archive replay`: sends one topic's messages of a time range into a live topic.
//!
//! This module fixes the log offsets of the time range in a plan, which is also its state file, and reads only the
//! topic's own queues. `rmq-admin`'s `Replayer` sends each step with one message in flight for each source queue, so no
//! retry reorders a queue. The plan is saved after every step. It names logs by their branches (`archive/walk.rs`), so
//! a later catalogue still locates them.
//!
//! **Invariant:** nothing is sent while the catalogue shows a gap in the range that was not accepted. Only the
//! topic's own queues are read, so a delayed or transactional message is sent as it was delivered.

mod drive;
mod history;
mod plan;

use std::{
    cell::{Cell, RefCell},
    fmt::Write as _,
    num::NonZeroU32,
    path::PathBuf,
    pin::pin,
};

use anyhow::{Context as _, anyhow, ensure};
use rmq_admin::Replayer;
use rmq_archive::Incarnation;
use rmq_protocol::body::ArchiveWindow;
use rmq_types::{Clock as _, SystemClock, TopicName, system};
use serde::Serialize;

use super::{
    Source,
    words::{self, Meter},
};
use crate::{
    admin::{
        advice::advise,
        connect::ConnectArgs,
        output::{Output, Table},
    },
    role::StopSignal,
    say::{say, visible},
};
use drive::Drive;
use plan::{Plan, Request, StateFile, Tally};

#[derive(Debug, clap::Args)]
pub(super) struct ReplayArgs {
    /// Topic to read from the archive; it may have been deleted
    #[arg(long, value_name = "NAME", value_parser = users_topic)]
    topic: TopicName,
    /// Existing topic to send to [default: the same topic]
    #[arg(long, value_name = "NAME", value_parser = users_topic)]
    to_topic: Option<TopicName>,
    /// Earliest store time: earliest, an age such as 2h, or a time such as 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME")]
    from: String,
    /// Latest store time [default: the end of the archive when the replay begins]
    #[arg(long = "to", visible_alias = "until", value_name = "TIME")]
    until: Option<String>,
    /// Count the messages without contacting the cluster
    #[arg(long)]
    dry_run: bool,
    /// Maximum number of messages per second [default: no limit]
    #[arg(long, value_name = "COUNT")]
    rate: Option<NonZeroU32>,
    /// File that records the progress, from which the same command resumes [default:
    /// `replay-TOPIC.json` in the current directory, removed at the end]
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    /// Replay although parts of the range are missing or damaged
    #[arg(long)]
    accept_gaps: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// The brokers' own topics hold messages that were rolled back or are not due, and copies of delivered ones.
fn users_topic(text: &str) -> Result<TopicName, String> {
    let is_internal = system::is_system_topic(text) && text != system::BENCHMARK_TOPIC;
    if is_internal || text.starts_with(system::RETRY_PREFIX) {
        return Err(
            "system and retry topics cannot be replayed; name a topic of an application".to_owned(),
        );
    }
    TopicName::parse(text).map_err(|error| error.to_string())
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct View<'a> {
    topic: &'a str,
    to_topic: &'a str,
    from: i64,
    until: i64,
    dry_run: bool,
    messages: u64,
    bytes: u64,
    retries: u64,
    groups: Vec<&'a Tally>,
    /// They may hold further messages of the range.
    omitted_incarnations: Vec<&'a str>,
}

impl<'a> View<'a> {
    fn of(plan: &'a Plan, dry_run: bool, omitted_incarnations: Vec<&'a str>) -> Self {
        let groups: Vec<_> = plan.groups.iter().map(|it| &it.tally).collect();
        Self {
            topic: &plan.request.topic,
            to_topic: &plan.request.to_topic,
            from: plan.times.from,
            until: plan.times.to,
            dry_run,
            messages: groups.iter().map(|it| it.messages).sum(),
            bytes: groups.iter().map(|it| it.bytes).sum(),
            retries: groups.iter().map(|it| it.retries).sum(),
            groups,
            omitted_incarnations,
        }
    }

    fn text(&self) -> String {
        let rows = Table::of(&self.groups)
            .column("GROUP", |it| &it.group)
            .column("MESSAGES", |it| it.messages)
            .column("SIZE", |it| words::size(it.bytes))
            .column("GAPS", |it| it.gaps.len())
            .render();
        let mut text = format!(
            "{rows}\n{} {} messages of topic {} to topic {}",
            if self.dry_run { "would send" } else { "sent" },
            self.messages,
            self.topic,
            self.to_topic
        );
        if self.retries > 0 {
            let _ = write!(
                text,
                "; {} retries may have stored a second copy",
                self.retries
            );
        }
        if !self.omitted_incarnations.is_empty() {
            let ids = visible(&self.omitted_incarnations.join(", "));
            let _ = write!(text, "; not covered: incarnation {ids}");
        }
        text
    }
}

impl ReplayArgs {
    fn target(&self) -> &TopicName {
        self.to_topic.as_ref().unwrap_or(&self.topic)
    }

    fn times(&self) -> anyhow::Result<ArchiveWindow> {
        let from = words::read_time(&self.from)?;
        let until = self.until.as_deref().map(words::read_time).transpose()?;
        let now = SystemClock.now().millis();
        ensure!(
            from <= until.unwrap_or(now),
            "--from is {}, which is after {}: choose an earlier time",
            words::moment(from),
            until.map_or("now", |_| "--to")
        );
        // Without an end, the log offsets end the range, even if the brokers' clocks are ahead of this one.
        let to = until.unwrap_or(i64::MAX);
        Ok(ArchiveWindow { from, to })
    }
}

pub(super) async fn run(source: &Source, args: &ReplayArgs, out: Output) -> anyhow::Result<()> {
    let mut times = args.times()?;
    let cluster = source.cluster().await?;
    let request = Request {
        url: source.settings.url.clone(),
        cluster: cluster.name.clone(),
        topic: args.topic.to_string(),
        to_topic: args.target().to_string(),
        from: args.from.clone(),
        until: args.until.clone(),
    };
    let usual = PathBuf::from(format!("replay-{}.json", args.topic));
    let file = StateFile::at(args.state.as_ref().unwrap_or(&usual))?;
    let stored = if args.dry_run {
        None
    } else {
        file.load(&request)?
    };
    let named = source.incarnation.as_deref();
    let named = named.or(stored.as_ref().map(|plan| plan.incarnation.as_str()));
    let incarnation = cluster.choose(named, Some(times.to))?;
    let mut plan = if let Some(plan) = stored {
        let path = file.0.display();
        ensure!(
            plan.incarnation == incarnation.id,
            "{path} belongs to incarnation {}: name another file with --state",
            plan.incarnation
        );
        say!("resuming from {path}");
        plan
    } else {
        let heads = incarnation.groups.iter().map(|it| it.head.written_at);
        times.to = times
            .to
            .min(heads.fold(SystemClock.now().millis(), i64::max));
        note_ends(incarnation, times);
        note_absences(incarnation, times);
        Plan::new(&source.bucket, incarnation, request, times).await?
    };
    let omitted = name_omitted(&cluster.incarnations, incarnation, plan.times);
    let live = if args.dry_run {
        None
    } else {
        if !args.accept_gaps {
            name_gaps(&plan, false)?;
        }
        let replayer = prepare(args, &mut plan).await?;
        file.save(&plan)?;
        Some((replayer, &file))
    };
    let drive = Drive {
        bucket: &source.bucket,
        incarnation,
        live,
        rate: args.rate,
        accept_gaps: args.accept_gaps,
        meter: RefCell::new(Meter::new(plan.bytes_left())),
        plan: RefCell::new(plan),
        pacer: RefCell::default(),
        is_stopping: Cell::new(false),
    };
    let outcome = until_stopped(&drive).await;
    let plan = drive.plan.into_inner();
    let view = View::of(&plan, args.dry_run, omitted);
    match outcome {
        Err(error) if !args.dry_run => Err(anyhow!(
            "{}; {} messages are sent, and the same command resumes from {}",
            crate::one_line(&error),
            view.messages,
            file.0.display()
        )),
        outcome => outcome,
    }?;
    if args.state.is_none() && !args.dry_run {
        std::fs::remove_file(&file.0).with_context(|| {
            format!("the replay is complete; cannot remove {}", file.0.display())
        })?;
    }
    out.answer(&view, View::text)?;
    note_empty(incarnation, &view);
    name_gaps(&plan, args.accept_gaps)
}

/// Names the other incarnations that may hold messages of the range. They are not replayed along, because a restore
/// may have been meant to drop those messages, and a drill's are not the cluster's.
fn name_omitted<'a>(
    all: &'a [Incarnation],
    read: &'a Incarnation,
    times: ArchiveWindow,
) -> Vec<&'a str> {
    let others = all
        .iter()
        .filter(|it| it.id != read.id && plan::overlaps(it.lifetime(), times));
    let mut ids: Vec<_> = others.map(|it| it.id.as_str()).collect();
    let is_elsewhere = |id: &&str| all.iter().all(|it| it.id != *id);
    let spans_restore = times.from < read.lifetime().from;
    ids.extend(
        read.restored_from()
            .filter(|id| spans_restore && is_elsewhere(id)),
    );
    for id in &ids {
        let url = if is_elsewhere(id) {
            " and the --url of its archive"
        } else {
            ""
        };
        let (id, read) = (visible(id), visible(&read.id));
        say!(
            "warning: this replay reads only incarnation {read}, but {id} also ran in this range; \
             replay it with --incarnation {id}{url}. Messages that a restore copied are in both"
        );
    }
    ids
}

/// A misspelt topic or a wrong time must not look like a replay that worked.
fn note_empty(incarnation: &Incarnation, view: &View<'_>) {
    if view.messages == 0 {
        say!(
            "note: the archive has no message of topic {} in this range; check the name and the \
             times. It was begun at {}, with what the volumes held then",
            view.topic,
            words::moment(incarnation.lifetime().from)
        );
    }
}

/// Says which groups may still hold messages of the range that they have not uploaded.
fn note_ends(incarnation: &Incarnation, times: ArchiveWindow) {
    let open = incarnation.groups.iter().filter(|it| !it.head.is_sealed);
    let ends = open.map(|it| (it.head.line.complete_at, &it.place.group));
    if let Some((end, group)) = ends.min().filter(|(end, _)| *end < times.to) {
        say!(
            "note: the archive of {} is complete up to {}; `rocketmq admin archive flush` uploads \
             later messages",
            visible(group),
            words::moment(end)
        );
    }
}

/// Says which groups archived a part of the range elsewhere.
fn note_absences(incarnation: &Incarnation, times: ArchiveWindow) {
    for catalogue in &incarnation.groups {
        let head = &catalogue.head;
        for (before, line) in head.lines().zip(head.lines().skip(1)) {
            let absence = ArchiveWindow {
                from: before.complete_at,
                to: before.replaced_at.unwrap_or_default(),
            };
            if history::resumes(before, line) && plan::overlaps(absence, times) {
                say!(
                    "warning: {} archived elsewhere from {}; this archive may have only the retained \
                     topics of that time, so replay others with the --url of that archive",
                    visible(&catalogue.place.group),
                    words::span(absence)
                );
            }
        }
    }
}

fn name_gaps(plan: &Plan, is_accepted: bool) -> anyhow::Result<()> {
    let tallies = plan.groups.iter().map(|it| &it.tally);
    let gaps = tallies.flat_map(|it| it.gaps.iter().map(|gap| words::gap(&it.group, gap)));
    let gaps: Vec<_> = gaps.collect();
    for gap in &gaps {
        say!("{gap}");
    }
    ensure!(
        is_accepted || gaps.is_empty(),
        "the range has gaps, listed above: narrow it, or replay the rest with --accept-gaps"
    );
    Ok(())
}

/// Connects, and chooses the target queues unless an earlier run has.
async fn prepare(args: &ReplayArgs, plan: &mut Plan) -> anyhow::Result<Replayer> {
    let admin = args.connect.client().await?;
    let replayer = admin.replayer(args.target()).await.map_err(advise)?;
    if plan.groups.iter().any(|it| it.target.is_none()) {
        plan.aim(&replayer.targets().await.map_err(advise)?);
    }
    Ok(replayer)
}

/// The first signal lets the running steps end, so that a resumed replay repeats nothing.
async fn until_stopped(drive: &Drive<'_>) -> anyhow::Result<()> {
    let mut stop = StopSignal::listen(false)?;
    let mut work = pin!(drive.run());
    let reason = tokio::select! {
        outcome = &mut work => return outcome,
        reason = stop.wait() => reason,
    };
    drive.is_stopping.set(true);
    tokio::select! {
        outcome = work => outcome?,
        _ = stop.insist() => {}
    }
    Err(anyhow!("interrupted by {reason}"))
}
