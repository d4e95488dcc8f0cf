//! The clients that tell what an event costs: official ones with default settings, and a probe that asks for the
//! route after every failure.
//!
//! **Invariant:** an event lasts until every client has refreshed its route, so the next one finds them at the master.

use super::{CLIENT_TOPICS, LIMIT, Large};
use crate::access::APPLICATION;
use crate::poll::until;
use crate::suite::fixtures::load::{Load, Pace, Shared};
use crate::suite::fixtures::pause::longest_pause;
use crate::suite::fixtures::verdict::verdict;
use crate::suite::unnoticed::{Applications, Endpoints, Login, ROUTE_REFRESH};
use anyhow::Context as _;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

#[derive(Debug)]
pub struct Witnesses {
    applications: Applications,
    probe: Load,
    seen: Arc<Shared>,
}

/// What one event cost.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    pub failed_sends: usize,
    /// The longest time in which an official producer had no acknowledgement.
    pub pause: Duration,
    pub probe_pause: Duration,
}

impl Witnesses {
    /// Also lets the group's consumers pull. With a proxy, Java's gRPC client runs beside the remoting client.
    pub fn start(large: &Large, proxy: Option<&str>) -> anyhow::Result<Self> {
        let group = &large.trio.group;
        let tally = &large.crowd.tally;
        let endpoints = Endpoints {
            name_servers: large.name_server(),
            proxy: proxy.unwrap_or_default().to_owned(),
            network_of: None,
        };
        let applications = if large.administrator.is_some() {
            let login = Login {
                user: APPLICATION.user.to_owned(),
                password: APPLICATION.password.to_owned(),
                tls: true,
            };
            Applications::start_signed(&endpoints, &login)?
        } else {
            Applications::start_on(&CLIENT_TOPICS[..=usize::from(proxy.is_some())], &endpoints)?
        };
        // Not earlier: a JVM that starts on a busy host times out on its first route query.
        tally.is_pulling.store(true, Relaxed);
        let seen = Arc::new(Shared::at(Pace::PROBE));
        let probe = Load::start(group.runtime.handle(), &seen, &group.wire);
        // By then the last consumer has begun.
        until(LIMIT, "a pull that has waited its time", || {
            Ok(tally.empty.load(Relaxed) > 0)
        })?;
        let refused = tally.refused.load(Relaxed);
        anyhow::ensure!(
            refused == 0 || large.is_java,
            "the master refused {refused} pulls"
        );
        Ok(Self {
            applications,
            probe,
            seen,
        })
    }

    /// Watches a change of master.
    pub fn through(
        &mut self,
        large: &mut Large,
        event: &'static str,
        act: impl FnOnce(&mut Large) -> anyhow::Result<()>,
    ) -> anyhow::Result<Cost> {
        self.applications.skip_to_now();
        let began = self.seen.now();
        large.crowd.tally.refused.store(0, Relaxed);
        // After a failure too, the clients get their time, and what they saw is printed.
        let mut acted = Ok(());
        self.applications.through(event, ROUTE_REFRESH, || {
            acted = act(large);
            Ok(None)
        })?;
        let probe_pause = longest_pause(&self.seen.history().acks, &(began..self.seen.now()));
        let report = self.applications.last_report().context("no report")?;
        let refused = large.crowd.tally.refused.load(Relaxed);
        eprintln!("{report}\nthe probe paused for {probe_pause:.0?}; {refused} pulls were refused");
        acted?;
        let pauses = report.clients.iter().map(|it| it.send_pause_millis);
        Ok(Cost {
            failed_sends: report.clients.iter().map(|it| it.failed).sum(),
            pause: Duration::from_millis(pauses.max().unwrap_or_default()),
            probe_pause,
        })
    }

    /// Stops the producers, and fails if anything that was acknowledged is lost.
    pub fn finish(mut self, large: &Large) -> anyhow::Result<String> {
        let group = &large.trio.group;
        if large.is_java {
            self.applications.discard_logs()?;
            return Ok("no verdict, because Java's master acknowledges alone".to_owned());
        }
        for report in self.applications.finish()? {
            report.nothing_lost_or_reordered()?;
        }
        self.applications.discard_logs()?;
        let misled = large.crowd.tally.misled.load(Relaxed);
        anyhow::ensure!(
            misled == 0,
            "{misled} pulls were given another end of their queue"
        );
        group.runtime.block_on(self.probe.stop(LIMIT))?;
        let master = large.trio.master()?;
        group
            .runtime
            .block_on(verdict(&self.seen, &group.admin, &group.wire, &master))
    }
}
