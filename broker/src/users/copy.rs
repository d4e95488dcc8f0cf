//! Copies newer users, policies and deletions from the other broker groups of the cluster.
//!
//! Every master polls the groups that the NameServers list, so a group that was away catches up by itself. So
//! does a member that follows no master, which applies the changes in memory until it can store them.
//!
//! **Invariant:** nothing is taken from a broker that does not hold a key of `authKeyFile`, because some NameServers
//! let anybody register.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use ring::rand::SystemRandom;
use rmq_auth::{Revision, Sealer, StoredUser};
use rmq_locks::Mutex;
use rmq_net::CallError;
use rmq_protocol::{
    body::{ClusterInfo, DataVersion, QuotaKind},
    remoting::{Command, request_code, response_code},
};
use rmq_requests::peer::GET_USER_TABLE;
use rustc_hash::FxHashMap;
use tokio::{
    sync::Notify,
    task::{JoinError, JoinSet},
};

use super::{Users, invalid};
use crate::{
    config::Identity,
    metadata::ConfigTable,
    replication::standing,
    shared::{Answer, Failure, Needs, OptionalTable as _, Scheduler, Shared, change_log, success},
};

/// In a request, the version of the table that the sender has read; in a response, the current one.
pub(super) const VERSION: &str = "tableVersion";
const PROOF: &str = "proof";

const PAUSE: Duration = Duration::from_secs(1);
/// Keeps the requests of a large cluster in proportion to its size.
const PAUSE_PER_GROUP: Duration = Duration::from_millis(100);
/// The pause of a new master that may not write yet.
const SOON: Duration = Duration::from_millis(50);
const RESPONSE_MAX: Duration = Duration::from_secs(2);

/// What this broker knows about the users of the other groups.
#[derive(Debug, Default)]
pub(super) struct OtherGroups {
    groups: Mutex<BTreeMap<String, Other>>,
    pub(super) scheduler: Scheduler,
    stopped: Notify,
}

#[derive(Debug, Default)]
struct Other {
    /// The version of its table that was merged last.
    version: String,
    revisions: FxHashMap<String, Revision>,
    /// A version of this broker's table, and whether the group has every change in it.
    compared: Option<(DataVersion, bool)>,
    /// Why its last response was of no use.
    problem: Option<String>,
}

impl OtherGroups {
    pub(super) fn stop(&self) {
        self.scheduler.stop();
        self.stopped.notify_one();
    }

    /// `None` at the end of a round, or when the broker stops.
    async fn next(&self, calls: &mut JoinSet<Event>) -> Option<Result<Event, JoinError>> {
        tokio::select! {
            event = calls.join_next() => event,
            () = self.stopped.notified() => None,
        }
    }

    fn version_of(&self, group: &str) -> String {
        let groups = self.groups.lock();
        groups
            .get(group)
            .map(|other| other.version.clone())
            .unwrap_or_default()
    }

    /// This broker's table may have lost what it had merged.
    pub(super) fn read_again(&self) {
        for other in self.groups.lock().values_mut() {
            other.version.clear();
        }
    }
}

fn purpose(identity: &Identity) -> String {
    format!("the users of {}", identity.cluster)
}

/// The response to another group, which has read the version `known`.
pub(super) fn offer(shared: &Shared, known: &str) -> Answer {
    let (table, keys) = (&shared.access.table, &shared.access.directory().keys);
    let DataVersion {
        counter,
        state_version,
        timestamp,
    } = table.version();
    let version = format!("{state_version}.{counter}.{timestamp}");
    if version == known {
        return Ok(success().with_ext(VERSION, version));
    }
    let (whole, random) = (table.whole(), &SystemRandom::new());
    let proof = Sealer { keys, random }
        .prove(&purpose(&shared.identity), &whole)
        .map_err(invalid)?;
    Ok(success()
        .with_ext(VERSION, version)
        .with_ext(PROOF, proof)
        .with_body(whole))
}

/// The other groups of this cluster, each with its master or else a replica.
async fn groups_at(shared: Arc<Shared>, server: String) -> Option<Vec<(String, String)>> {
    let request = Command::request(request_code::GET_BROKER_CLUSTER_INFO);
    let response = shared
        .peers
        .call(&server, request, RESPONSE_MAX)
        .await
        .ok()?;
    let all = ClusterInfo::from_json(&response.body)
        .ok()?
        .broker_addr_table;
    let others = all.into_values().filter(|group| {
        group.cluster == shared.identity.cluster.as_str()
            && group.broker_name != shared.identity.name.as_str()
    });
    let with_address = others
        .filter_map(|group| Some((group.broker_name, group.broker_addrs.into_iter().min()?.1)));
    Some(with_address.collect())
}

/// The outcome of one request of a round.
enum Event {
    Listed(Vec<(String, String)>),
    Offered(String, Result<Command, CallError>),
}

impl Users {
    /// The feature's thread.
    pub(super) fn keep_copying(&self) {
        let scheduler = &self.others.scheduler;
        scheduler.wake();
        let mut due = Instant::now();
        while scheduler.wait() {
            let role = &self.shared.role;
            let leads = role.leads();
            if leads || (Instant::now() >= due && self.lacks_master()) {
                let pause = PAUSE.max(PAUSE_PER_GROUP * self.catch_up() as u32);
                due = Instant::now() + pause;
            }
            if leads {
                scheduler.wake_at(due);
            } else {
                let is_elected = role.elected().is_some();
                scheduler.wake_in(if is_elected { SOON } else { PAUSE });
            }
        }
    }

    /// Whether this is a member to which no other brings the changes of users.
    fn lacks_master(&self) -> bool {
        let role = &self.shared.role;
        let is_alone =
            role.elected().is_some() || standing(&self.shared).is_some_and(|it| !it.linked);
        is_alone && !role.is_migrating()
    }

    /// Before a member's ports open. A single broker has caught up at its promotion.
    pub(crate) async fn before_serving(self: &Arc<Self>) {
        if self.has_keys() && self.lacks_master() {
            let users = Arc::clone(self);
            if let Err(error) = tokio::task::spawn_blocking(move || users.catch_up()).await {
                tracing::error!(%error, "reading the users of the other broker groups panicked");
            }
        }
    }

    /// Asks every other group once, and returns their number. A server that hangs delays no other's response.
    pub(super) fn catch_up(&self) -> usize {
        let (shared, runtime) = (&self.shared, self.shared.process.workers.handle());
        let (mut asked, mut calls) = (Vec::new(), JoinSet::new());
        for server in shared.name_servers() {
            let listed = groups_at(Arc::clone(shared), server);
            calls.spawn_on(
                async { Event::Listed(listed.await.unwrap_or_default()) },
                runtime,
            );
        }
        while let Some(Ok(event)) = runtime.block_on(self.others.next(&mut calls)) {
            match event {
                Event::Offered(group, response) => self.note_offer(&group, response),
                Event::Listed(groups) => {
                    for (group, address) in groups {
                        if asked.contains(&group) {
                            continue;
                        }
                        asked.push(group.clone());
                        let request = Command::request(GET_USER_TABLE)
                            .with_ext(VERSION, self.others.version_of(&group));
                        let shared = Arc::clone(shared);
                        let offer = async move {
                            Event::Offered(
                                group,
                                shared.peers.call(&address, request, RESPONSE_MAX).await,
                            )
                        };
                        calls.spawn_on(offer, runtime);
                    }
                }
            }
        }
        asked.len()
    }

    fn note_offer(&self, group: &str, response: Result<Command, CallError>) {
        let known = self.others.version_of(group);
        let problem = match response {
            Err(error) => Some(error.to_string()),
            Ok(response) if response.ext.get(VERSION) == Some(known.as_str()) => None,
            Ok(response) => self.take_response(group, &response).err(),
        };
        let mut groups = self.others.groups.lock();
        let other = groups.entry(group.to_owned()).or_default();
        if let Some(problem) = problem.as_deref().filter(|_| other.problem.is_none()) {
            tracing::warn!(
                group,
                problem,
                "cannot copy users from another broker group; will retry"
            );
        }
        other.problem = problem;
    }

    fn take_response(&self, group: &str, response: &Command) -> Result<(), String> {
        let (version, proof) = match (
            response.code,
            response.ext.get(VERSION).zip(response.ext.get(PROOF)),
        ) {
            (response_code::SUCCESS, Some(fields)) => fields,
            (response_code::SUCCESS | response_code::REQUEST_CODE_NOT_SUPPORTED, _) => {
                return Err("it runs Java's broker; change its users separately".to_owned());
            }
            (response_code::NO_PERMISSION, _) => {
                return Err("it does not accept this broker as a server; set peerTlsMode or innerClientAuthenticationCredentials".to_owned());
            }
            _ => return Err(response.remark.as_deref().unwrap_or_default().to_owned()),
        };
        let keys = &self.shared.access.directory().keys;
        if !keys.verifies(&purpose(&self.shared.identity), &response.body, proof) {
            return Err("it has another key; give all groups the same authKeyFile".to_owned());
        }
        let records =
            ConfigTable::records_in(&response.body).map_err(|_| "its users cannot be parsed")?;
        let access = &self.shared.access;
        if self.shared.role.is_member() && self.shared.role.refuses(Needs::Users).is_some() {
            if access.newer.note(&access.table, &records) {
                access.refresh();
            }
            // The version stays unread, so that the table is merged as soon as this member can write.
            return Ok(());
        }
        self.merge_records(group, &records)
            .map_err(|failure| failure.remark)?;
        let revisions = records
            .iter()
            .map(|user| (user.username.clone(), user.revision()));
        let mut groups = self.others.groups.lock();
        let other = groups.entry(group.to_owned()).or_default();
        version.clone_into(&mut other.version);
        (other.revisions, other.compared) = (revisions.collect(), None);
        Ok(())
    }

    fn merge_records(&self, group: &str, records: &[StoredUser]) -> Result<(), Failure> {
        self.shared.role.check_tables_complete()?;
        let _editing = self.editing.lock();
        let (directory, now) = (self.shared.access.directory(), self.shared.now());
        let sealer = Sealer {
            keys: &directory.keys,
            random: &SystemRandom::new(),
        };
        let (mut newer, mut outcome) = (Vec::new(), Ok(()));
        for theirs in records {
            let merged = match self.table().get(&theirs.username) {
                Some(own) if !own.revision().covers(theirs.revision()) => own.merged(theirs),
                None if theirs.revision().spreads(now) => theirs.clone(),
                _ => continue,
            };
            // A full table must not keep a revocation out.
            match self.table().check_fits(&merged) {
                Ok(()) => newer.push(merged.resealed(sealer).map_err(invalid)?),
                Err(limit) => outcome = Err(Failure::parameter(limit)),
            }
        }
        if newer.is_empty() {
            return outcome;
        }
        if self.shared.role.is_stopping() {
            return Err(Failure::stopping());
        }
        let users = newer.len();
        self.begin_change()?;
        let deleted = newer
            .iter()
            .filter(|user| user.revision().is_deleted() && directory.get(&user.username).is_some());
        let deleted: Vec<_> = deleted.map(|user| user.username.clone()).collect();
        self.table().store(newer, self.shared.agreed())?;
        for name in deleted {
            self.shared.forget_quota(QuotaKind::User, &name);
        }
        self.shared.access.refresh();
        change_log::replicate(&self.shared);
        tracing::info!(group, users, "copied newer users from another broker group");
        outcome
    }

    /// For a master's runtime table: which groups are known to have all its changes, and what keeps it from reading others.
    pub(crate) fn runtime(&self) -> Vec<(&'static str, String)> {
        let ((version, own), now) = (self.table().snapshot(), self.shared.now());
        if !self.shared.role.leads() || own.iter().all(|user| user.revision().latest() == 0) {
            return Vec::new();
        }
        let (mut copied, mut problems) = (Vec::new(), BTreeMap::new());
        let mut groups = self.others.groups.lock();
        for (group, other) in groups.iter_mut() {
            let has = |user: &Arc<StoredUser>| match other.revisions.get(&user.username) {
                Some(theirs) => theirs.covers(user.revision()),
                None => !user.revision().spreads(now),
            };
            let has_all = match other.compared {
                Some((compared, has_all)) if compared == version => has_all,
                _ => own.iter().all(has),
            };
            other.compared = Some((version, has_all));
            copied.extend(has_all.then_some(group.as_str()));
            problems.extend(other.problem.as_deref().map(|text| (group, text)));
        }
        let problems = serde_json::to_string(&problems).unwrap_or_default();
        vec![
            (rmq_auth::USERS_COPIED_TO, copied.join(",")),
            (rmq_auth::USERS_COPY_PROBLEM, problems),
        ]
    }
}
