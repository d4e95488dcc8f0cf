//! Logs: text for people, JSON for machines, on standard error; `RUST_LOG` chooses the level.
//!
//! **Invariant:** set up once per process, before anything is logged. Bodies and secrets are never
//! logged anywhere.

use super::log_queue::{Counts, Kind, LogQueue};
use anyhow::{Context as _, anyhow};
use clap::ValueEnum;
use rmq_metrics::{Page, counter};
use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::IsTerminal as _;
use std::panic::PanicHookInfo;
use std::sync::{OnceLock, mpsc};
use std::time::Duration;
use tracing_subscriber::{
    EnvFilter,
    field::RecordFields,
    fmt::format::{DefaultFields, FormatFields, Writer},
};

/// The longest message, with its fields, in a line of text.
const FIELDS_BYTES_MAX: usize = 16 * 1024;
/// How long an exit waits for the reader of the log. A failed server must end, so that it is started again.
const EXIT_WAIT: Duration = Duration::from_secs(5);
/// The same for a panic, after which the process may abort, and for the report on standard output.
const SHORT_WAIT: Duration = Duration::from_secs(1);

static QUEUE: OnceLock<LogQueue> = OnceLock::new();

/// Form of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// Human-readable lines
    #[default]
    Text,
    /// One JSON object per line
    Json,
}

/// Starts logging. A wrong `RUST_LOG` is an error: silence would be the worse surprise.
pub(crate) fn init(format: LogFormat) -> anyhow::Result<()> {
    let filter = match std::env::var("RUST_LOG") {
        Ok(text) if !text.trim().is_empty() => EnvFilter::try_new(&text)
            .with_context(|| format!("RUST_LOG={text} is not a valid log filter"))?,
        _ => EnvFilter::new("info"),
    };
    let write = || {
        let queue = QUEUE.wait();
        loop {
            queue.write_next(&mut std::io::stderr());
        }
    };
    let writer = std::thread::Builder::new().name("log".to_owned());
    writer.spawn(write).context("cannot start logging")?;
    let queue = QUEUE.get_or_init(LogQueue::default);
    std::panic::set_hook(Box::new(move |panic| log_panic(queue, panic)));
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        // These would go to standard error directly, which may be blocked or closed.
        .log_internal_errors(false)
        .with_writer(queue)
        .with_ansi(std::io::stderr().is_terminal());
    let done = match format {
        LogFormat::Text => builder
            .with_target(false)
            .fmt_fields(EscapedFields)
            .try_init(),
        LogFormat::Json => builder.json().flatten_event(true).try_init(),
    };
    done.map_err(|error| anyhow!("cannot start logging: {error}"))
}

/// The default hook would wait for the reader of standard error.
fn log_panic(queue: &LogQueue, panic: &PanicHookInfo<'_>) {
    let thread = std::thread::current();
    let name = thread.name().unwrap_or("<unnamed>");
    let backtrace = Backtrace::capture();
    let text = if backtrace.status() == BacktraceStatus::Captured {
        format!("thread '{name}' {panic}\n{backtrace}")
    } else {
        format!("thread '{name}' {panic}\n")
    };
    rmq_up::record_crash(format_args!("{text}"));
    queue.push(Kind::Error, text.as_bytes());
    let _ = queue.flush(SHORT_WAIT);
}

/// Writes the last lines before the process exits, and then the error that ends it, if any.
pub(crate) fn finish(error: Option<&str>) {
    let Some(queue) = QUEUE.get() else {
        if let Some(error) = error {
            crate::say::say!("{error}");
        }
        return;
    };
    let last = error.map(|text| crate::say::visible_lines(text) + "\n");
    if let Some(last) = &last {
        queue.push(Kind::Essential, last.as_bytes());
    }
    if let Err(Counts {
        other,
        errors,
        audit,
    }) = queue.flush(EXIT_WAIT)
        && errors + audit > 0
    {
        let last = last.unwrap_or_default();
        report_on_stdout(format!(
            "warning: standard error is blocked; log lines lost: other={other} errors={errors} audit={audit}\n{last}"
        ));
    }
}

/// Standard output may be blocked too, so another thread writes.
fn report_on_stdout(text: String) {
    let (sender, written) = mpsc::sync_channel(1);
    let write = move || sender.send(crate::say::answer(text.as_bytes()));
    if std::thread::Builder::new().spawn(write).is_ok() {
        let _ = written.recv_timeout(SHORT_WAIT);
    }
}

pub(super) fn metrics(page: &mut Page<'_>) {
    let dropped = QUEUE.get().map(LogQueue::dropped).unwrap_or_default();
    let about = counter(
        "rocketmq_log_dropped_lines_total",
        "Number of log lines dropped because standard error did not accept them.",
    );
    let kinds = [
        ("audit", dropped.audit),
        ("error", dropped.errors),
        ("other", dropped.other),
    ];
    page.by(about, "kind", kinds);
}

/// Keeps text from clients from forging a log line or controlling a terminal.
struct EscapedFields;

impl<'w> FormatFields<'w> for EscapedFields {
    fn format_fields<R: RecordFields>(
        &self,
        mut writer: Writer<'w>,
        fields: R,
    ) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        if text.len() > FIELDS_BYTES_MAX {
            text.truncate(text.floor_char_boundary(FIELDS_BYTES_MAX));
            text.push_str(" [truncated]");
        }
        writer.write_str(&crate::say::visible(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_one_bounded_line_without_control_characters() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let subscriber = tracing_subscriber::fmt()
            .with_ansi(false)
            .with_writer(file.reopen().unwrap())
            .fmt_fields(EscapedFields)
            .finish();
        let (key, long) = ("a\nERROR \x1b[31m", "x".repeat(1 << 20));
        tracing::subscriber::with_default(subscriber, || tracing::warn!(%key, long, "no {key}"));
        let text = std::fs::read_to_string(file.path()).unwrap();
        assert!(text.contains(r"key=a\nERROR") && text.len() < 2 * FIELDS_BYTES_MAX);
        assert!(!text.trim_end().contains(char::is_control));
    }
}
