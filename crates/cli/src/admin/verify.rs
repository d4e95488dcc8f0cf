//! `admin verify`: brokers check every record of their logs now, or a store folder is checked offline.
//!
//! **Invariant:** the exit code is 0 only if every log was read to its end, no damage remains, and none is
//! shorter than another or differs from its master's.

use std::{
    fmt::Write as _,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context as _, bail};
use rmq_admin::{AdminClient, BrokerRef, Verified, VerifyError, VerifyOptions};
use rmq_protocol::body::LogDamage;
use serde::Serialize;

use super::{
    advice::advise,
    output::{Output, Table, visible},
};
use crate::say::say;

const MIB: u64 = 1024 * 1024;
const PROGRESS_EVERY: Duration = Duration::from_secs(2);

/// `--broker-group` and `--broker`: which members a command is for.
#[derive(Debug, clap::Args)]
pub(super) struct MemberArgs {
    /// Use only the members of this broker group, by name or index
    #[arg(
        long = "broker-group",
        visible_alias = "group",
        value_name = "NAME",
        conflicts_with = "broker"
    )]
    group: Option<String>,
    /// Use only the broker at this address, even if it is not registered
    #[arg(short = 'b', long, value_name = "HOST:PORT", value_parser = address)]
    broker: Option<String>,
}

fn address(text: &str) -> Result<String, &'static str> {
    let text = text.contains(':').then(|| text.to_owned());
    text.ok_or("expected HOST:PORT; to select a broker group, use --broker-group")
}

impl MemberArgs {
    pub(super) async fn find(&self, admin: &AdminClient) -> anyhow::Result<Vec<rmq_admin::Target>> {
        let group = match &self.group {
            Some(given) => Some(super::broker_group::resolve(admin, given).await?),
            None => None,
        };
        let group = group.map(|name| BrokerRef::Name(name.to_string()));
        let only = group.or_else(|| self.broker.clone().map(BrokerRef::Addr));
        admin.group_members(only.as_ref()).await.map_err(advise)
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct VerifyArgs {
    #[command(flatten)]
    members: MemberArgs,
    /// Verify this store directory offline and read-only, instead of running brokers
    #[arg(long, value_name = "DIR", conflicts_with_all = ["group", "broker", "rate", "discard_damaged"])]
    store: Option<PathBuf>,
    /// Read rate limit for each broker, in MiB per second
    #[arg(
        long,
        value_name = "MIB",
        default_value_t = 128,
        value_parser = clap::value_parser!(u64).range(1..=65_536)
    )]
    rate: u64,
    /// Discard damaged ranges for which no member has a good copy, so that replicas can copy past
    /// them
    #[arg(long, requires = "acknowledge_data_loss")]
    discard_damaged: bool,
    /// Confirm that the messages in discarded ranges are permanently lost
    #[arg(long, requires = "discard_damaged")]
    acknowledge_data_loss: bool,
}

#[derive(Debug, Serialize)]
struct View {
    logs: Vec<LogView>,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct LogView {
    group: Option<String>,
    /// The broker's address, or the folder.
    location: String,
    /// `intact`, `repaired`, `discarded`, `short`, `damaged`, `diverged` or `failed`.
    result: &'static str,
    checked_bytes: u64,
    records: u64,
    repaired_ranges: u64,
    discarded_ranges: u64,
    damaged_ranges: u64,
    damaged: Vec<LogDamage>,
    /// Unexpired log that another member holds from before this log's start.
    #[serde(skip_serializing_if = "Option::is_none")]
    missing: Option<LogDamage>,
    /// The master that a replica's log was compared with, where they differ, or why it was not compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    compared_with: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    differs_at: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_compared: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl LogView {
    fn of(verified: Verified) -> Self {
        let named = Self {
            group: verified.target.broker,
            location: verified.target.addr.unwrap_or_default(),
            ..Self::default()
        };
        match verified.outcome {
            Ok(report) => Self {
                checked_bytes: report.checked_bytes,
                records: report.records,
                repaired_ranges: report.repaired,
                discarded_ranges: report.discarded,
                damaged_ranges: report.damaged_ranges,
                damaged: report.damaged,
                missing: report.missing,
                compared_with: report.compared_with,
                differs_at: report.differs_at,
                not_compared: report.not_compared,
                ..named
            },
            Err(error) => Self {
                error: Some(explain(&error)),
                ..named
            },
        }
        .judged()
    }

    fn judged(self) -> Self {
        let result = match (&self.error, self.damaged_ranges, self.repaired_ranges) {
            (Some(_), ..) => "failed",
            _ if self.differs_at.is_some() => "diverged",
            (None, 0, _) if self.missing.is_some() => "short",
            (None, 0, _) if self.discarded_ranges > 0 => "discarded",
            (None, 0, 0) => "intact",
            (None, 0, _) => "repaired",
            (None, ..) => "damaged",
        };
        Self { result, ..self }
    }

    /// What the comparison with the other members has found.
    fn remarks(&self) -> Vec<String> {
        let missing = self.missing.map(|range| {
            let remedy = if range.repairable {
                "the broker is copying them"
            } else {
                "free space on its volume, and the broker copies them"
            };
            format!(
                "the log lacks offsets {} to {}, which another member holds; {remedy}",
                range.start, range.end
            )
        });
        let differs = self.differs_at.map(|offset| {
            let master = self.compared_with.as_deref().unwrap_or_default();
            format!("the record at offset {offset} differs from that of the master {master}")
        });
        let reason = self.not_compared.as_ref();
        let skipped = reason.map(|reason| format!("not compared with the master: {reason}"));
        [missing, differs, skipped].into_iter().flatten().collect()
    }
}

fn explain(error: &VerifyError) -> String {
    match error {
        VerifyError::Ask(cause) if cause.is_unsupported() => {
            "this broker cannot verify its log; verify its store directory with --store".into()
        }
        other => other.to_string(),
    }
}

impl View {
    fn text(&self) -> String {
        let mut text = Table::of(&self.logs)
            .column("GROUP", |it| it.group.as_deref().unwrap_or_default())
            .column("LOCATION", |it| &it.location)
            .column("BYTES", |it| it.checked_bytes)
            .column("RECORDS", |it| it.records)
            .column("REPAIRED", |it| it.repaired_ranges)
            .column("DAMAGED", |it| it.damaged_ranges)
            .column("RESULT", |it| it.result)
            .render();
        for log in &self.logs {
            // A missing group has no location.
            let group = log.group.as_ref().filter(|_| log.location.is_empty());
            let place = visible(group.unwrap_or(&log.location));
            if let Some(error) = &log.error {
                let _ = write!(text, "\n{place}: {}", visible(error));
            }
            for remark in log.remarks() {
                let _ = write!(text, "\n{place}: {}", visible(&remark));
            }
            for range in &log.damaged {
                let _ = write!(
                    text,
                    "\n{place}: offsets {} to {} are damaged or missing",
                    range.start, range.end
                );
                if range.repairable {
                    text.push_str("; an unreachable member may have a good copy");
                }
            }
        }
        text
    }

    fn require_intact(&self) -> anyhow::Result<()> {
        let count = |result| self.logs.iter().filter(|log| log.result == result).count();
        let (diverged, short) = (count("diverged"), count("short"));
        match (count("damaged"), count("failed"), self.logs.len()) {
            (.., all) if diverged > 0 => bail!(
                "{diverged} of {all} logs hold other records than their master's. Decide which log \
                 counts and make its member master; then back up the others, and replace their \
                 volumes with empty ones"
            ),
            (0, 0, all) if short > 0 => {
                bail!("{short} of {all} logs lack unexpired messages that another member holds")
            }
            (0, 0, _) => Ok(()),
            (0, failed, all) => bail!("{failed} of {all} logs could not be verified"),
            (damaged, _, all) => bail!(
                "damage remains in {damaged} of {all} logs; a running broker repairs it from \
                 another member of its group. If no member has a good copy, see --discard-damaged"
            ),
        }
    }
}

/// Says how far the work is, at most every few seconds.
struct Progress(Instant);

impl Progress {
    fn show(&mut self, done: u64, total: u64) {
        if self.0.elapsed() >= PROGRESS_EVERY {
            self.0 = Instant::now();
            let percent = done.saturating_mul(100) / total.max(1);
            say!(
                "verified {} of {} MiB ({percent} %)",
                done / MIB,
                total / MIB
            );
        }
    }
}

pub(super) async fn run(admin: &AdminClient, args: &VerifyArgs, out: Output) -> anyhow::Result<()> {
    let mut progress = Progress(Instant::now());
    let logs = if let Some(folder) = &args.store {
        vec![offline(folder, &mut progress)?]
    } else {
        let members = args.members.find(admin).await?;
        let options = VerifyOptions {
            bytes_per_second: args.rate * MIB,
            discard_lost: args.discard_damaged,
        };
        let verified = admin.verify_logs(members, options, |all| {
            let reports = all.iter().filter_map(|one| one.outcome.as_ref().ok());
            let (done, total) = reports.fold((0_u64, 0_u64), |(done, total), report| {
                let done = done.saturating_add(report.checked_bytes);
                (done, total.saturating_add(report.total_bytes))
            });
            progress.show(done, total);
        });
        verified.await.into_iter().map(LogView::of).collect()
    };
    let view = View { logs };
    let gaps = view.logs.iter().filter_map(|log| {
        let (broker, reason) = log.group.clone().zip(log.error.clone())?;
        Some(rmq_admin::Gap {
            broker,
            reason: reason.into(),
        })
    });
    out.answer_with_gaps(&view, &gaps.collect::<Vec<_>>(), View::text)?;
    view.require_intact()
}

fn offline(folder: &Path, progress: &mut Progress) -> anyhow::Result<LogView> {
    let report = rmq_broker::verify_folder(folder, |done, total| progress.show(done, total))
        .with_context(|| format!("cannot verify the store in {}", folder.display()))?;
    let damaged = report
        .damaged
        .iter()
        .chain(&report.lost)
        .map(|range| LogDamage {
            start: range.start.get(),
            end: range.end.get(),
            repairable: false,
        });
    let view = LogView {
        location: folder.display().to_string(),
        checked_bytes: report.bytes,
        records: report.records,
        damaged_ranges: (report.damaged.len() + report.lost.len()) as u64,
        damaged: damaged.collect(),
        ..LogView::default()
    };
    Ok(view.judged())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(log: LogView) -> View {
        let logs = vec![LogView::default().judged(), log.judged()];
        View { logs }
    }

    #[test]
    fn a_log_that_is_short_or_differs_from_its_masters_is_named_and_fails_the_command() {
        let missing = LogDamage {
            start: 0,
            end: 4096,
            repairable: false,
        };
        let short = LogView {
            missing: Some(missing),
            ..LogView::default()
        };
        let diverged = LogView {
            compared_with: Some("m:1".into()),
            differs_at: Some(77),
            ..LogView::default()
        };
        for (log, result, said) in [
            (short, "short", "lacks offsets 0 to 4096"),
            (
                diverged,
                "diverged",
                "77 differs from that of the master m:1",
            ),
        ] {
            let view = view(log);
            assert_eq!(view.logs[1].result, result);
            assert!(view.text().contains(said), "{}", view.text());
            let error = view.require_intact().unwrap_err().to_string();
            assert!(error.starts_with("1 of 2 logs"), "{error}");
        }
    }

    #[test]
    fn a_log_that_could_not_be_compared_says_so() {
        let view = view(LogView {
            not_compared: Some("the group has no master".into()),
            ..LogView::default()
        });
        assert!(view.text().contains("not compared with the master"));
        view.require_intact().unwrap();
    }
}
