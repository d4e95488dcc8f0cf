//! `archive restore`: runs the broker's restore on one folder, and reports its progress.
//!
//! **Invariant:** keeps no state of its own. The folder holds it, so the same command resumes.

use std::{fmt::Write as _, path::PathBuf, pin::pin, sync::Arc};

use anyhow::bail;
use rmq_broker::restore::{Progress, RestoreError, RestoreOptions};
use rmq_protocol::body::{RestorePhase, RestoreStatus};
use tokio::time::timeout;

use super::{Source, words};
use crate::{
    admin::output::Output,
    say::{say, visible},
};

#[derive(Debug, clap::Args)]
pub(super) struct RestoreArgs {
    /// Broker group to restore [default: the only one]
    #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
    group: Option<String>,
    /// Store directory to fill. It must be empty, or hold an interrupted restore
    #[arg(long, value_name = "DIR")]
    store: PathBuf,
    /// Moment to restore: RFC 3339, milliseconds since the Unix epoch, or an age such as 2h
    /// [default: the latest]
    #[arg(long)]
    time: Option<String>,
    /// Restore although ranges are missing or damaged; their messages are lost
    #[arg(long)]
    accept_gaps: bool,
}

pub(super) async fn run(source: &Source, args: &RestoreArgs, out: Output) -> anyhow::Result<()> {
    let time =
        crate::admin::time::restore_point(args.time.as_deref())?.map(rmq_types::Timestamp::millis);
    let found = source.cluster().await?;
    // The restore itself says why there is no such choice, or resumes with that of an earlier run.
    let chosen = found.choose(source.incarnation.as_deref(), time).ok();
    let only = chosen.and_then(|it| it.groups.first());
    let group = args.group.as_deref();
    let group = group.or(only.map(|it| it.place.group.as_str()));
    let (group, cluster) = (group.unwrap_or("the group"), &found.name);
    let options = RestoreOptions {
        bucket: source.settings.clone(),
        cluster: cluster.clone(),
        group: args.group.clone(),
        incarnation: source.incarnation.clone(),
        time,
        accept_gaps: args.accept_gaps,
        folder: args.store.clone(),
        settings: None,
    };
    let progress = Arc::new(Progress::default());
    let mut restore = pin!(rmq_broker::restore_folder(options, Arc::clone(&progress)));
    let outcome = loop {
        match timeout(words::PROGRESS_EVERY, &mut restore).await {
            Ok(outcome) => break outcome,
            Err(_) => say!("{}", visible(&progress_line(&progress.status()))),
        }
    };
    let status = match outcome {
        Err(RestoreError::Gaps(gaps)) => {
            for gap in &gaps {
                say!("{}", words::gap(group, gap));
            }
            bail!(
                "the archive has gaps, listed above: restore to an earlier --time, or accept the loss with --accept-gaps"
            );
        }
        outcome => outcome?,
    };
    out.answer(&status, |status| {
        let mut text = visible(&format!(
            "restored {group} of cluster {cluster}, incarnation {}, to {} in {}",
            status.incarnation,
            words::moment(status.restored_to.unwrap_or_default()),
            args.store.display()
        ));
        let gaps = status.gaps.iter().map(|gap| words::gap(group, gap));
        for note in gaps.chain(status.notes.iter().map(|note| visible(note))) {
            let _ = write!(text, "\nnote: {note}");
        }
        text
    })
}

fn progress_line(status: &RestoreStatus) -> String {
    let share = words::share(status.done_bytes, status.total_bytes, status.seconds_left);
    match (&status.problem, status.phase) {
        (Some(problem), _) => format!("retrying: {}", problem.message),
        (None, RestorePhase::Planning) => "reading the catalogue".to_owned(),
        (None, RestorePhase::Rebuilding) => "rebuilding the queues and tables".to_owned(),
        (None, _) => format!("downloading: {share}"),
    }
}
