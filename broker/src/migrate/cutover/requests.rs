//! What tools ask about a migration, and its metrics.
//!
//! **Invariant:** a successful response to a cut-over or an abort means that the group has saved it.

use std::{
    sync::{Arc, mpsc::sync_channel},
    time::Duration,
};

use rmq_protocol::body::{ArchiveProblem, CutOver, MigrationPhase, MigrationStatus};

use super::{CutOvers, Wish, not_yet, record::Record};
use crate::{
    metrics::{Page, gauge},
    migrate::follow::Stage,
    shared::{Answer, Call, Failure, Subsystem, success},
};

/// Below the time for which tools wait.
const WAIT_MAX: Duration = Duration::from_secs(4);

#[expect(clippy::unnecessary_wraps, reason = "the signature of a handler")]
pub(crate) fn status(cut_overs: &Arc<CutOvers>, _call: &Call<'_>) -> Answer {
    Ok(success().with_body(cut_overs.status().to_json()))
}

pub(crate) fn cut_over(cut_overs: &Arc<CutOvers>, call: &Call<'_>) -> Answer {
    let wanted = CutOver::from_json(call.body_of("orderedTopics")?)?;
    tracing::info!(peer = %call.conn.peer_addr(), "received a request to cut over");
    cut_overs.submit(Wish::CutOver(wanted))
}

pub(crate) fn abort(cut_overs: &Arc<CutOvers>, call: &Call<'_>) -> Answer {
    tracing::info!(peer = %call.conn.peer_addr(), "received a request to abort the cut-over");
    cut_overs.submit(Wish::Abort)
}

impl CutOvers {
    fn submit(&self, wish: Wish) -> Answer {
        if self.follower.stage() == Stage::None {
            return Err(Failure::system(
                "this broker does not migrate; start it on an empty volume with migrateNamesrvAddr, or with spec.migrateFrom",
            ));
        }
        self.record()
            .map_err(|problem| Failure::system(problem.message))?;
        let late = self.late_refusal.lock().take();
        if let Some((_, refusal)) = late.filter(|(refused, _)| *refused == wish) {
            return Err(refusal);
        }
        let (reply, outcome) = sync_channel(1);
        let _ = self.wishes.try_send((wish, reply));
        let busy = |_| not_yet("the cut-over is busy with a step; repeat the request");
        outcome.recv_timeout(WAIT_MAX).map_err(busy)??;
        Ok(success().with_body(self.status().to_json()))
    }

    fn status(&self) -> MigrationStatus {
        let follower = &self.follower;
        if follower.stage() == Stage::None {
            return MigrationStatus::default();
        }
        let (copy, promoted) = (follower.progress(), follower.promoted());
        let mut live = self.live.lock().clone();
        let record = self.record().unwrap_or_else(|problem| {
            live.problem = Some(ArchiveProblem {
                message: problem.message,
                reason: problem.reason.to_owned(),
                since: self.shared.process.started_at.millis(),
            });
            Record::default()
        });
        let phase = match record.phase {
            MigrationPhase::None if promoted.is_some() => MigrationPhase::Completed,
            MigrationPhase::None if copy.keeps_up => MigrationPhase::Following,
            MigrationPhase::None => MigrationPhase::Copying,
            phase => phase,
        };
        let mut status = MigrationStatus {
            detail: live.detail,
            is_leading: follower.is_leading(),
            notes: record.all_notes(),
            phase,
            problem: live.problem,
            source: copy.source,
            stray_bytes: record.stray_bytes,
            stray_messages: record.stray_messages,
            ..MigrationStatus::default()
        };
        if let Some(promoted) = promoted {
            (status.copied_offset, status.promoted_at) = (promoted.offset, Some(promoted.at));
        } else {
            status.behind_bytes = copy.source_offset.saturating_sub(copy.copied_offset);
            status.copied_offset = copy.copied_offset;
            status.problem = status.problem.or(copy.problem);
            if status.detail.is_empty() {
                status.detail = copy.detail;
            }
        }
        status
    }
}

impl Subsystem for CutOvers {
    fn metrics(&self, page: &mut Page) {
        let status = self.status();
        if !status.is_leading {
            return;
        }
        let phase = gauge(
            "rocketmq_migration_phase",
            "1 for the phase that the group's migration is in.",
        );
        page.by(phase, "phase", [(format!("{:?}", status.phase), true)]);
        page.gauge(
            "rocketmq_migration_behind_bytes",
            "Bytes of the old master's log that are not copied yet.",
            status.behind_bytes,
        );
        page.gauge(
            "rocketmq_migration_failing",
            "1 while the migration's status names a problem.",
            status.problem.is_some(),
        );
        page.gauge(
            "rocketmq_migration_stray_bytes",
            "Bytes that the old master has stored since the promotion, which this group lacks.",
            status.stray_bytes,
        );
    }
}
