//! The controllers: those of earlier runs start with their data, then one after the other comes or goes until
//! they are those of the manifest.
//!
//! **Invariant:** who belongs to them is what their leader says; folders only tell whom to start. Data is
//! deleted after the others have decided to go on without it, and brokers start after that: they hear only of
//! controllers that stay.

use super::{LocalCluster, ROUTES_POLL, STOP_PATIENCE, StartError};
use crate::crew::Crew;
use crate::folder;
use crate::plan::{Others, ProcessPlan};
use crate::reserve::{self, Reserved};
use crate::state::Phase;
use rmq_admin::{ControllerError, Controllers};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long the controllers may refuse one change: a new one copies what they have first.
const CHANGE_MAX: Duration = Duration::from_mins(1);

impl LocalCluster {
    /// Starts the controllers, each with the addresses of all, makes them those of the manifest, and gives
    /// their addresses.
    pub(super) async fn start_controllers(
        &mut self,
        others: &Others,
        waiting: &mut dyn FnMut(&str),
    ) -> Result<Vec<SocketAddr>, StartError> {
        let staying = self.plan.controllers.len();
        if staying == 0 {
            return Ok(Vec::new());
        }
        let stay = self.plan.controllers.iter();
        let plans = stay.chain(&self.plan.former_controllers).cloned();
        let places = plans.map(|plan| {
            let reserved = reserve::reserve(&plan).ok().flatten();
            (plan, reserved)
        });
        let places: Vec<_> = places.collect();
        let address = |(plan, reserved): &(ProcessPlan, Option<Reserved>)| {
            reserved.as_ref().map_or(plan.listen, |r| r.listen)
        };
        let others = Others {
            controllers: places.iter().map(address).collect(),
            ..others.clone()
        };
        for (number, (plan, reserved)) in places.into_iter().enumerate() {
            let crew = if number < staying {
                &mut self.controllers
            } else {
                &mut self.former_controllers
            };
            crew.start_at(&self.hiring, plan, others.clone(), reserved);
        }
        let mut addresses = others.controllers;
        Box::pin(self.settle(&addresses, waiting)).await?;
        self.dismiss_former().await?;
        addresses.truncate(staying);
        self.until(waiting, |state| state.phase == Phase::Ready)
            .await?;
        self.share_settings(&addresses).await?;
        Ok(addresses)
    }

    /// Has the controllers let in who is missing, then let go who is too many, one at a time.
    async fn settle(
        &mut self,
        addresses: &[SocketAddr],
        waiting: &mut dyn FnMut(&str),
    ) -> Result<(), StartError> {
        let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        let controllers = self.admin().controllers_at(&addresses);
        let members = self.members_ruled(&controllers, waiting).await?;
        let staying = self.plan.controllers.len();
        for (number, address) in addresses.iter().enumerate().take(staying) {
            if !members.contains(&number) {
                waiting(&format!("controller-{number} to join the quorum"));
            }
            let id = format!("n{number}");
            // Those that are there are asked for too: a run that ended early may have left one without a
            // vote. What is so already is done at once.
            let add = async || controllers.add(&id, address, Duration::ZERO).await;
            self.insist(waiting, add).await?;
        }
        for number in members.range(staying..).rev() {
            waiting(&format!(
                "controller-{number} to be removed from the quorum"
            ));
            let id = format!("n{number}");
            let remove = async || controllers.remove(&id, Duration::ZERO).await;
            self.insist(waiting, remove).await?;
        }
        Ok(())
    }

    /// The numbers of all controllers, as the one that leads has them. Waits until one does.
    async fn members_ruled(
        &mut self,
        controllers: &Controllers,
        waiting: &mut dyn FnMut(&str),
    ) -> Result<BTreeSet<usize>, StartError> {
        let mut said = Instant::now();
        loop {
            self.until(waiting, |state| state.address.is_some()).await?;
            let sights = controllers.look().await;
            let mut beliefs = sights.iter().filter_map(|sight| sight.belief.as_ref().ok());
            if let Some(leader) = beliefs.find(|belief| belief.leads) {
                let ids = leader.peers.iter().map(|(id, _)| id);
                return Ok(ids.filter_map(|id| number_of(id)).collect());
            }
            if said.elapsed() >= Duration::from_secs(1) {
                waiting(
                    "the controllers to elect a leader: a majority of them must still have their \
                     data",
                );
                said = Instant::now();
            }
            sleep(ROUTES_POLL).await;
        }
    }

    /// Asks until it is done: controllers that have just started refuse what they do a moment later.
    pub(super) async fn insist(
        &mut self,
        waiting: &mut dyn FnMut(&str),
        ask: impl AsyncFn() -> Result<(), ControllerError>,
    ) -> Result<(), StartError> {
        let deadline = Instant::now() + CHANGE_MAX;
        while let Err(error) = ask().await {
            // If a process ended for good, that is the better reason.
            self.until(waiting, |state| state.address.is_some()).await?;
            if Instant::now() >= deadline {
                return Err(error.into());
            }
            sleep(ROUTES_POLL).await;
        }
        Ok(())
    }

    /// Stops the controllers that were let go, and deletes their data: it says that they belong to the others.
    async fn dismiss_former(&mut self) -> Result<(), StartError> {
        let deadline = Instant::now() + STOP_PATIENCE;
        self.former_controllers.stop(deadline).await;
        self.former_controllers = Crew::new();
        for former in &self.plan.former_controllers {
            folder::delete_data(former)?;
        }
        Ok(())
    }
}

/// Controllers are called `n` and their number.
fn number_of(id: &str) -> Option<usize> {
    id.strip_prefix('n')?.parse().ok()
}
