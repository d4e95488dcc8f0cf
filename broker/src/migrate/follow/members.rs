//! Waiting until the replicas have what this master has, while no record can be appended to say so.
//!
//! **Invariant:** the request only makes a replica ask its own master, and it succeeds once the result is on the
//! replica's disk.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::join_all;
use rmq_protocol::remoting::{Command, response_code};
use rmq_requests::peer::SYNC_MIGRATION;
use rmq_types::{BrokerId, MasterEpoch};
use tokio::time::{Instant, sleep};

use super::{Follower, Problem, TICK, tables};
use crate::{
    replication,
    shared::{Answer, Call, Failure, Replication, Shared, success},
};

const EPOCH_FIELD: &str = "masterEpoch";
/// The end of the master's log. With it, the tables are copied too.
const END_FIELD: &str = "logEnd";

const SPREAD_MAX: Duration = Duration::from_secs(20);
const CALL_MAX: Duration = Duration::from_secs(10);
/// A member that cannot be elected is not waited for any longer. It asks when it connects.
const OUTSIDER_MAX: Duration = Duration::from_millis(300);

/// Serves [`SYNC_MIGRATION`].
pub(crate) fn sync(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let field = |name: &str| call.header.ext.get(name);
    let epoch = field(EPOCH_FIELD).and_then(|text| text.parse().ok());
    let epoch = epoch.ok_or_else(|| Failure::parameter("masterEpoch is missing or is no epoch"))?;
    let end = field(END_FIELD).map(str::parse::<u64>).transpose();
    let end = end.map_err(|_| Failure::parameter("logEnd is not an offset"))?;
    let copying = replication::copy_migration(shared, MasterEpoch::new(epoch), end);
    let copied = shared.process.block_on(Box::pin(copying));
    copied.map_err(Failure::system)?;
    if end.is_some() {
        tables::save(shared).map_err(|problem| Failure::system(problem.message))?;
    }
    Ok(success())
}

/// The other members that can be elected.
fn in_sync(replication: &Replication) -> BTreeSet<BrokerId> {
    replication.successors().unwrap_or_default()
}

impl Follower {
    /// Waits until every member that can be elected has this master's record. With `end`, also its tables and its
    /// log up to there.
    pub(super) async fn spread(&self, term: u64, end: Option<u64>) -> Result<(), Problem> {
        let Some(replication) = self.shared.role.member() else {
            return Ok(());
        };
        let mut request =
            Command::request(SYNC_MIGRATION).with_ext(EPOCH_FIELD, replication.epoch().to_string());
        if let Some(end) = end {
            request = request.with_ext(END_FIELD, end.to_string());
        }
        let (began, mut done) = (Instant::now(), BTreeSet::from_iter(replication.id()));
        let mut failure = "no response".to_owned();
        loop {
            let needed = in_sync(replication);
            let members = replication.members();
            let mut calls = Vec::new();
            for (id, address) in members {
                if !done.contains(&id) {
                    calls.push(self.ask_member(id, address, request.clone(), needed.contains(&id)));
                }
            }
            for (id, outcome) in join_all(calls).await {
                match outcome {
                    Ok(()) => done.extend([id]),
                    Err(reason) if needed.contains(&id) => failure = reason,
                    Err(_) => {}
                }
            }
            let lacking = in_sync(replication).difference(&done).next().copied();
            self.leads_in(term)?;
            let Some(id) = lacking else {
                return Ok(());
            };
            if began.elapsed() >= SPREAD_MAX {
                let message = format!(
                    "replica {id} of this group has not confirmed the migration's state ({failure}); see \
                     `rocketmq admin status` and that broker's log"
                );
                return Err(Problem::new("ReplicaBehind", message));
            }
            sleep(TICK).await;
        }
    }

    async fn ask_member(
        &self,
        id: BrokerId,
        address: String,
        request: Command,
        is_needed: bool,
    ) -> (BrokerId, Result<(), String>) {
        let within = if is_needed { CALL_MAX } else { OUTSIDER_MAX };
        let outcome = match self.shared.peers.call(&address, request, within).await {
            Ok(response) if response.code == response_code::SUCCESS => Ok(()),
            Ok(response) => Err(response.remark.as_deref().unwrap_or_default().to_owned()),
            Err(error) => Err(error.to_string()),
        };
        (id, outcome)
    }
}
