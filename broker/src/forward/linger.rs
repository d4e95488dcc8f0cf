//! Forwarding by a broker that is stopping, for as long as clients may hold its address.
//!
//! **Invariant:** it needs neither the store nor the controllers. The store is closed first, so a process that
//! is killed at the end of its grace period has already stopped cleanly.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::time::sleep;

use super::{Forwarding, search::Search};
use crate::{
    config::LiveSettings,
    register,
    shared::{Shared, session::Sessions},
};

const CHECK_EVERY: Duration = Duration::from_millis(50);
/// Without a master for this long the whole group is taken to be stopping.
const MASTERLESS_MAX: Duration = Duration::from_secs(5);
/// A client whose last request is this old has moved, once its routes are due to have been refreshed.
const QUIET: Duration = Duration::from_secs(1);

/// When clients last used this broker while it was not their master.
#[derive(Debug, Default)]
pub(super) struct LastUse {
    /// A pull was served from this replica's log.
    pub(super) read: Option<Instant>,
    /// A request went into a relay.
    pub(super) relayed: Option<Instant>,
}

/// Whether connected clients may still take this broker for the master, although it is not any more.
pub(crate) fn has_clients_with_old_routes(forwarding: &Forwarding, shared: &Shared) -> bool {
    let led_until = shared.role.member().and_then(|one| one.led_until());
    let is_master = shared.role.elected().is_some();
    !is_master
        && is_recent(led_until, route_lifetime(&shared.settings))
        && has_clients(forwarding, &shared.sessions)
}

fn route_lifetime(settings: &LiveSettings) -> Duration {
    let settings = settings.get();
    let millis = settings.client_route_lifetime_millis.get().unsigned_abs();
    Duration::from_millis(if settings.forward_to_master {
        millis
    } else {
        0
    })
}

fn is_recent(moment: Option<Instant>, within: Duration) -> bool {
    moment.is_some_and(|moment| moment.elapsed() < within)
}

fn has_clients(forwarding: &Forwarding, sessions: &Sessions) -> bool {
    forwarding.relay_count() > 0 || !sessions.is_empty()
}

/// The routes that name a stopping broker, and the search for the master that serves them in its place.
#[derive(Debug)]
pub(crate) struct OldRoutes {
    shared: Arc<Shared>,
    forwarding: Arc<Forwarding>,
    was_master: bool,
    search: Search,
}

impl OldRoutes {
    /// Starts the search; `None` for a broker that has no other member to forward to. To be called before the
    /// broker is marked as stopping.
    pub(crate) fn follow(forwarding: &Arc<Forwarding>, shared: &Arc<Shared>) -> Option<Self> {
        let replication = shared.role.member()?;
        let members = replication.other_addresses();
        if members.is_empty() || !shared.settings.get().forward_to_master {
            return None;
        }
        *forwarding.successor.lock() = replication.elected_address();
        Some(Self {
            shared: Arc::clone(shared),
            forwarding: Arc::clone(forwarding),
            was_master: replication.is_master(),
            search: Search::start(forwarding, members),
        })
    }

    /// Waits until another member is master, if clients are connected. Routes that name this broker serve
    /// them better than routes without a master.
    pub(crate) async fn await_successor(&self) {
        while self.was_master
            && has_clients(&self.forwarding, &self.shared.sessions)
            && !self.is_hopeless()
        {
            if self.search.masterless_since().is_none() {
                return sleep(register::HAND_OVER).await;
            }
            sleep(CHECK_EVERY).await;
        }
    }

    /// Waits until clients have moved. To be called when the NameServers no longer list this broker.
    pub(crate) async fn await_clients(&self) {
        let (began, lifetime) = (Instant::now(), route_lifetime(&self.shared.settings));
        let mut announced = false;
        while began.elapsed() < lifetime && self.is_in_use(lifetime) && !self.is_hopeless() {
            if !std::mem::replace(&mut announced, true) {
                tracing::info!(
                    seconds_max = lifetime.as_secs(),
                    "the store is closed; forwarding requests until clients have refreshed their routes"
                );
            }
            sleep(CHECK_EVERY).await;
        }
    }

    fn is_in_use(&self, lifetime: Duration) -> bool {
        let (shared, forwarding) = (&self.shared, &self.forwarding);
        let (read, relayed) = {
            let last = forwarding.last_use.lock();
            (last.read, last.relayed)
        };
        let is_busy = is_recent(relayed, QUIET) || forwarding.pending_bytes() > 0;
        let led_until = shared.role.member().and_then(|one| one.led_until());
        let is_in_routes = self.was_master || is_recent(led_until.max(read), lifetime);
        has_clients(forwarding, &shared.sessions) && (is_busy || is_in_routes)
    }

    fn is_hopeless(&self) -> bool {
        let since = self.search.masterless_since();
        since.is_some_and(|since| since.elapsed() > MASTERLESS_MAX)
    }
}
