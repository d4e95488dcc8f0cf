//! `migrate convert`: runs the store's conversion of a DLedger folder, and reports its progress.
//!
//! **Invariant:** succeeds only if the new folder was written.

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::ensure;
use rmq_admin::text::size;
use rmq_broker::{
    config::{Settings, parse_levels},
    dledger::{self, Conversion, ConvertOptions, Progress, Step},
};
use serde_json::json;
use tokio::time::timeout;

use crate::{
    admin::output::Output,
    say::{say, visible},
};

const PROGRESS_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
pub(super) struct ConvertArgs {
    /// Store directory (storePathRootDir) of the group's last leader, which is only read
    #[arg(long, value_name = "DIR")]
    from: PathBuf,
    /// Store directory to fill. It must be empty, or hold an interrupted conversion
    #[arg(long, value_name = "DIR")]
    to: PathBuf,
    /// Directory of DLedger's log files, if storePathDLedgerCommitLog moved them
    #[arg(long, value_name = "DIR")]
    dledger_data: Option<PathBuf>,
    /// Directory of the log from before DLedger, if storePathCommitLog moved it
    #[arg(long, value_name = "DIR")]
    commit_log: Option<PathBuf>,
    /// Write the store although something cannot be carried
    #[arg(long)]
    accept_losses: bool,
}

pub(super) async fn run(args: &ConvertArgs, out: Output) -> anyhow::Result<()> {
    let defaults = Settings::default();
    let options = ConvertOptions {
        from: args.from.clone(),
        to: args.to.clone(),
        dledger_data: args.dledger_data.clone(),
        commit_log: args.commit_log.clone(),
        delay_levels: parse_levels(&defaults.message_delay_level).map_err(anyhow::Error::msg)?,
        accept_losses: args.accept_losses,
    };
    let progress = Arc::new(Progress::default());
    let shared = Arc::clone(&progress);
    let mut job = tokio::task::spawn_blocking(move || dledger::convert(&options, &shared));
    let conversion = loop {
        match timeout(PROGRESS_EVERY, &mut job).await {
            Ok(outcome) => break outcome??,
            Err(_) => say!("{}", progress_line(progress.get())),
        }
    };
    let losses = conversion.losses.iter();
    let losses: Vec<_> = losses
        .map(|it| json!({"id": it.id, "message": it.message}))
        .collect();
    let view = json!({
        "written": conversion.is_written,
        "messages": conversion.messages,
        "bytes": conversion.bytes,
        "fileBytes": conversion.file_bytes,
        "queueFileBytes": conversion.queue_file_bytes,
        "losses": losses,
        "notes": conversion.notes,
    });
    out.answer(&view, |_| text(args, &conversion, &defaults))?;
    ensure!(
        conversion.is_written,
        "nothing was written, because something cannot be carried; remove the cause, or pass --accept-losses"
    );
    Ok(())
}

fn progress_line((step, done, total): (Step, u64, u64)) -> String {
    let step = match step {
        Step::Copying => "reading the log",
        Step::Rebuilding => "building the queues",
    };
    format!("{step}: {} of at most {}", size(done), size(total))
}

fn text(args: &ConvertArgs, conversion: &Conversion, defaults: &Settings) -> String {
    let losses = conversion
        .losses
        .iter()
        .map(|it| format!("loss: {}", it.message));
    let notes = conversion.notes.iter().map(|it| format!("note: {it}"));
    let mut lines: Vec<_> = losses.chain(notes).map(|line| visible(&line)).collect();
    if conversion.is_written {
        let mut keys = format!("mappedFileSizeCommitLog={}", conversion.file_bytes);
        let usual = defaults.mapped_file_size_consume_queue.get() as u64;
        if let Some(bytes) = conversion.queue_file_bytes.filter(|bytes| *bytes != usual) {
            keys = format!("{keys}, mappedFileSizeConsumeQueue={bytes}");
        }
        lines.push(format!(
            "converted {} messages ({}) into {}\n\
             start a broker on it with {keys}, and the old brokerClusterName and brokerName\n\
             old offset ids find nothing in the new log; look messages up by their id or key",
            conversion.messages,
            size(conversion.bytes),
            args.to.display()
        ));
    }
    lines.join("\n")
}
