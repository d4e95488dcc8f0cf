//! The follower's loop: while this broker is master, it finds the source, keeps a link to it and watches it.
//!
//! **Invariant:** the source is checked before every connection, because it may have restarted with other settings
//! or another log.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::time::{Instant, sleep};

use super::{Follower, Live, Problem, SourceLog, Stage, TICK, link::Link, source};

/// Between two attempts to follow, and two checks of a member that does not migrate.
const RETRY: Duration = Duration::from_secs(1);
const SURVEY_EVERY: Duration = Duration::from_millis(500);
const TABLES_EVERY: Duration = Duration::from_secs(3);

/// Ends when its task is cancelled.
pub(crate) async fn run(follower: Arc<Follower>) {
    let role = &follower.shared.role;
    // A replica can learn from its master that the group migrates.
    while role.is_migrating() || role.is_member() {
        let term = role.term();
        if !role.is_migrating() {
            rmq_net::next_tick(RETRY).await;
        } else if !follower.is_leading() {
            sleep(TICK).await;
        } else if follower.stage() == Stage::Following {
            let is_over = async {
                while role.term() == term && follower.stage() == Stage::Following {
                    sleep(TICK).await;
                }
            };
            tokio::select! {
                () = is_over => {}
                () = Box::pin(follower.keep_following(term)) => {}
            }
            *follower.live.lock() = Live::default();
        } else {
            // The caller of the promotion may be gone.
            sleep(RETRY).await;
            let outcome = Box::pin(follower.finish_promotion(term)).await;
            follower.report(|live| &mut live.link_problem, outcome.err());
        }
    }
}

impl Follower {
    /// Records a problem or its end, and logs a new one.
    fn report(&self, slot: fn(&mut Live) -> &mut Option<(Problem, i64)>, problem: Option<Problem>) {
        let mut live = self.live.lock();
        let slot = slot(&mut live);
        let before = slot.take();
        let Some(problem) = problem else {
            return;
        };
        if before
            .as_ref()
            .is_none_or(|(old, _)| old.reason != problem.reason)
        {
            tracing::warn!(reason = problem.reason, %problem, "the migration is held up; will retry");
        }
        let since = before.map_or_else(|| self.shared.now().millis(), |(_, since)| since);
        *slot = Some((problem, since));
    }

    async fn keep_following(self: &Arc<Self>, term: u64) {
        loop {
            let outcome = self.follow_once(term).await;
            {
                let mut live = self.live.lock();
                (live.is_verified, live.keeps_up, live.detail) = (false, false, "");
            }
            if let Err(problem) = outcome {
                self.report(|live| &mut live.link_problem, Some(problem));
                sleep(RETRY).await;
            }
        }
    }

    /// `Ok`: another connection is needed.
    async fn follow_once(self: &Arc<Self>, term: u64) -> Result<(), Problem> {
        let address = self.find_source().await?;
        let config = self.old.config(&address).await?;
        let source = source::check(&address, &config, &self.shared.settings.get())?;
        let own = self.shared.store.log_bounds();
        let log = self.old.log(&address).await?;
        self.live.lock().source_offset = log.end;
        let start = source::start(own.min.get()..own.end.get(), log)?;
        let next = AtomicU64::new(start);
        let link = Link {
            follower: self,
            term,
            master: &address,
            address: &source.ha_address,
            next: &next,
        };
        if self.shared.role.migration().get().source.is_empty() {
            self.remember(term, &address, log).await?;
        }
        let copying = async {
            self.live.lock().detail =
                "waiting until no send of the old master waits for the offset to resume at";
            sleep(source::pause(&source, log, start)).await;
            self.live.lock().detail = "";
            // The lowest report, 1, would lie beyond an empty log.
            while self.live.lock().source_offset == 0 {
                {
                    let mut live = self.live.lock();
                    (live.is_verified, live.link_problem) = (true, None);
                }
                sleep(TICK).await;
            }
            link.copy(start).await
        };
        tokio::select! {
            ended = copying => ended.map(drop),
            ended = self.watch(term, &address, &next) => ended,
        }
    }

    /// Id 0 of this group in the old routes. A cut-over frees that id, so the last address counts without one.
    async fn find_source(&self) -> Result<String, Problem> {
        let (identity, mut failure) = (&self.shared.identity, None);
        for server in self.configured_name_servers()? {
            match self.old.group(&server).await {
                Ok(group) => {
                    let master = group.and_then(|mut it| it.broker_addrs.remove(&0));
                    if let Some(master) = master.filter(|it| *it != identity.advertised()) {
                        return Ok(master);
                    }
                }
                Err(problem) => failure = Some(problem),
            }
        }
        let known = self.shared.role.migration().get().source;
        if !known.is_empty() {
            return Ok(known);
        }
        Err(failure.unwrap_or_else(|| {
            let message = format!(
                "the old NameServers list no master named {}; start it, or correct brokerName or migrateNamesrvAddr",
                identity.name
            );
            Problem::new("SourceNotFound", message)
        }))
    }

    fn configured_name_servers(&self) -> Result<Vec<String>, Problem> {
        let checked = self.shared.settings.get().check_may_follow();
        checked.map_err(|message| Problem::new("NotConfigured", message))?;
        Ok(self.old.name_servers())
    }

    async fn remember(
        self: &Arc<Self>,
        term: u64,
        address: &str,
        log: SourceLog,
    ) -> Result<(), Problem> {
        let known = self.shared.role.migration().get();
        if known.source == address && known.source_min == log.min {
            return Ok(());
        }
        let address = address.to_owned();
        self.change_record(term, move |_, record| {
            (record.source, record.source_min) = (address, log.min);
            Ok(())
        })
        .await
    }

    /// Tracks the source's log and copies its tables. A request that fails does not end the link.
    async fn watch(
        self: &Arc<Self>,
        term: u64,
        address: &str,
        next: &AtomicU64,
    ) -> Result<(), Problem> {
        let mut tables_at: Option<Instant> = None;
        loop {
            self.configured_name_servers()?;
            let copied = self.copied();
            let outcome = match self.old.log(address).await {
                // The port would send only signs of life. The next connection finds out whether anything is lost.
                Ok(log) if next.load(Ordering::Acquire) < log.min => return Ok(()),
                Ok(log) => {
                    source::check_end(copied, log)?;
                    self.survey(term, (address, log), &mut tables_at).await
                }
                Err(problem) => Err(problem),
            };
            self.report(|live| &mut live.request_problem, outcome.err());
            sleep(SURVEY_EVERY).await;
        }
    }

    async fn survey(
        self: &Arc<Self>,
        term: u64,
        (address, log): (&str, SourceLog),
        tables_at: &mut Option<Instant>,
    ) -> Result<(), Problem> {
        let (is_verified, earlier_end) = {
            let mut live = self.live.lock();
            let earlier_end = std::mem::replace(&mut live.source_offset, log.end);
            (live.is_verified, earlier_end)
        };
        if !is_verified {
            return Ok(());
        }
        self.remember(term, address, log).await?;
        let keeps_up = self.copied() >= earlier_end;
        if tables_at.is_none_or(|at| at.elapsed() >= TABLES_EVERY) {
            self.copy_tables(term, address, log).await?;
            *tables_at = Some(Instant::now());
        }
        if keeps_up {
            self.copy_queue_ends(term, address).await?;
        }
        let mut live = self.live.lock();
        live.keeps_up = keeps_up;
        if keeps_up {
            live.link_problem = None;
        }
        Ok(())
    }
}
