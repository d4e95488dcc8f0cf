//! Asking the other members what they can do.
//!
//! **Invariant:** replicas ask too, so a new master knows from its first request on. A master asks again whenever
//! a replica connects, which every member does after a restart.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use rmq_protocol::{
    body::KvTable,
    remoting::{Command, request_code},
};
use rmq_types::member::HistoryId;
use tokio::task::JoinSet;

use crate::shared::{Capability, Replication, Shared};

const PAUSE: Duration = Duration::from_secs(1);
const RESPONSE_MAX: Duration = Duration::from_secs(5);
/// A member that lacks nothing is asked again after so many rounds at the latest.
const ROUNDS_TRUSTED: u64 = 60;

/// Ends when its task is cancelled.
pub(super) async fn run(shared: Arc<Shared>, replication: Arc<Replication>) {
    let mut missing: BTreeMap<String, Vec<Capability>> = BTreeMap::new();
    // Those that lack nothing and have said so since they were last doubted.
    let mut trusted: BTreeSet<String> = BTreeSet::new();
    let mut reported: BTreeSet<String> = BTreeSet::new();
    for round in (0..ROUNDS_TRUSTED).cycle() {
        let members = replication.other_addresses();
        missing.retain(|address, _| members.contains(address));
        reported.retain(|address| members.contains(address));
        trusted.retain(|address| round > 0 && members.contains(address));
        publish(&shared, &missing);
        // All at once, so that a member that does not respond delays no other.
        let mut asked = JoinSet::new();
        for address in members.into_iter().filter(|it| !trusted.contains(it)) {
            asked.spawn(ask(Arc::clone(&shared), address));
        }
        let collect = async {
            while let Some(response) = asked.join_next().await {
                if let Ok(Some((address, lacks, is_member))) = response {
                    if is_member {
                        reported.insert(address.clone());
                        trusted.extend(lacks.is_empty().then(|| address.clone()));
                    }
                    // A stranger must not lift what the member itself has said that it lacks.
                    if is_member || !reported.contains(&address) {
                        missing.insert(address, lacks);
                    }
                    publish(&shared, &missing);
                }
            }
            rmq_net::next_tick(PAUSE).await;
        };
        let is_outdated = tokio::select! {
            () = collect => false,
            () = shared.role.capabilities().outdated.notified() => true,
        };
        if is_outdated {
            trusted.clear();
        }
    }
}

fn publish(shared: &Shared, missing: &BTreeMap<String, Vec<Capability>>) {
    let all = missing.values().flatten().copied();
    if shared.role.capabilities().set_missing(all) {
        shared.each_subsystem(|it| it.members_changed());
    }
}

/// What the broker at `address` lacks, and whether it may be a member of this group.
async fn ask(shared: Arc<Shared>, address: String) -> Option<(String, Vec<Capability>, bool)> {
    let request = Command::request(request_code::GET_BROKER_RUNTIME_INFO);
    let response = shared.peers.call(&address, request, RESPONSE_MAX).await;
    let runtime = KvTable::from_json(&response.ok()?.body).ok()?;
    let theirs = runtime.table.get(Capability::KEY).map(String::as_str);
    let missing = Capability::missing_in(theirs, &Capability::list_of(&shared.settings.get()));
    let member = shared.role.member()?;
    let history = member.history();
    Some((address, missing, !is_stranger(&runtime, history)))
}

/// Whether this is a broker without replicas or of another group, which was given the address of an absent member.
fn is_stranger(runtime: &KvTable, history: Option<HistoryId>) -> bool {
    let table = &runtime.table;
    let histories = table.get(Capability::HISTORY_KEY).zip(history);
    histories.is_some_and(|(theirs, own)| *theirs != own.to_string())
        || (table.contains_key(Capability::KEY) && !table.contains_key("replicationRole"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_broker_that_is_known_to_be_of_no_group_or_of_another_is_a_stranger() {
        let (role, listed) = (("replicationRole", "replica"), (Capability::KEY, ""));
        let history = |id| (Capability::HISTORY_KEY, id);
        for (rows, expected) in [
            (vec![role, listed, history("0000000000000007")], false),
            (vec![role, listed], false),
            (vec![("brokerVersion", "479")], false),
            (vec![role, listed, history("0000000000000008")], true),
            (vec![listed], true),
        ] {
            let table = rows.iter().map(|(key, it)| ((*key).into(), (*it).into()));
            let runtime = KvTable {
                table: table.collect(),
            };
            assert_eq!(
                is_stranger(&runtime, Some(HistoryId(7))),
                expected,
                "{rows:?}"
            );
        }
    }
}
