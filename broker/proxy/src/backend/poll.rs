//! Long polls at a master that is lost.
//!
//! A frozen host still acknowledges packets, and a waiting poll sends none, so TCP reports nothing. The election does:
//! while polls wait, the masters are read every second.
//!
//! **Invariant:** a poll is given up only if its broker is no longer master and is silent too. A former master that runs
//! forwards the poll, and messages that it pops for a poll that was given up would stay invisible.

use std::sync::Arc;
use std::time::Duration;

use rmq_net::CallError;
use rmq_protocol::remoting::{Command, request_code};
use tokio::time::{sleep, timeout};

use super::{Cluster, LATE_AFTER, Upstream};

/// How long a former master has to show that it runs.
const SIGN_OF_LIFE_WITHIN: Duration = Duration::from_secs(1);

impl Cluster {
    /// Makes a pull or pop on the proxy's own connections.
    pub(crate) async fn poll(
        &self,
        addr: &str,
        cmd: Command,
        within: Duration,
    ) -> Result<Command, CallError> {
        self.poll_on(&*self.upstream, addr, cmd, within).await
    }

    /// Makes a pull or pop on this way to the brokers.
    pub(crate) async fn poll_on(
        &self,
        way: &dyn Upstream,
        addr: &str,
        cmd: Command,
        within: Duration,
    ) -> Result<Command, CallError> {
        let mut call = way.call(addr, cmd, within);
        // Under load, polls end at once, and cost no more than this timer.
        if let Ok(outcome) = timeout(LATE_AFTER, &mut call).await {
            return outcome;
        }
        let _counted = Arc::clone(&self.waiting_polls);
        tokio::select! {
            biased;
            outcome = call => outcome,
            () = Box::pin(self.until_lost(way, addr)) => {
                tracing::debug!(addr, "giving up a poll at a former master that does not respond");
                Err(CallError::StillSilent { addr: addr.to_owned() })
            }
        }
    }

    async fn until_lost(&self, way: &dyn Upstream, addr: &str) {
        let mut masters = self.watch_masters();
        loop {
            let replaced =
                masters.wait_for(|all| !all.is_empty() && all.values().all(|it| it != addr));
            // The sender is a part of this cluster.
            drop(replaced.await);
            // On the poll's own connection, because a new one may lead to a stand-in. Brokers refuse this request of
            // NameServers before they check any right.
            let probe = Command::request(request_code::GET_KV_CONFIG);
            let probe = way.call(addr, probe, 2 * SIGN_OF_LIFE_WITHIN);
            if timeout(SIGN_OF_LIFE_WITHIN, probe).await.is_err() {
                return;
            }
            sleep(SIGN_OF_LIFE_WITHIN).await;
        }
    }
}
