//! What the other members hold of the log, and how full their volumes are.
//!
//! **Invariant:** asks only for the runtime info and the settings, which Java gives too.

use std::{sync::Arc, time::Duration};

use rmq_net::Client;
use rmq_protocol::{
    body::KvTable,
    remoting::{Command, request_code},
};
use rmq_replica::PeerLog;
use rmq_types::CommitLogOffset;
use tokio::task::JoinSet;

use crate::shared::{Peers, Shared};

const ASK_MAX: Duration = Duration::from_secs(3);

/// `None` if the member does not answer.
pub(super) async fn ask(peers: &Peers, address: &str) -> Option<PeerLog> {
    let request = Command::request(request_code::GET_BROKER_RUNTIME_INFO);
    let answer = peers.call(address, request, ASK_MAX).await.ok()?;
    let info = KvTable::from_json(&answer.body).ok()?.table;
    let offset = |key: &str| Some(CommitLogOffset::new(info.get(key)?.parse().ok()?));
    let ratio: Option<f64> = info.get("commitLogDiskRatio").and_then(|r| r.parse().ok());
    let used = (ratio.unwrap_or(1.0) * 100.0).round() as u8;
    Some(PeerLog {
        log: offset("commitLogMinOffset")?..offset("commitLogMaxOffset")?,
        room: limit_of(&peers.client, address).await?.saturating_sub(used),
    })
}

/// The member's `diskSpaceCleanForciblyRatio`; 0 if it does not say.
async fn limit_of(peers: &Client, address: &str) -> Option<u8> {
    let request = Command::request(request_code::GET_BROKER_CONFIG);
    let answer = peers.call(address, request, ASK_MAX).await.ok()?;
    let text = String::from_utf8_lossy(&answer.body);
    let mut lines = text.lines();
    let limit = lines.find_map(|line| line.strip_prefix("diskSpaceCleanForciblyRatio="));
    Some(limit.and_then(|limit| limit.parse().ok()).unwrap_or(0))
}

/// Asks all of these members at once; the answers are in the order of the addresses.
pub(super) async fn ask_all(shared: &Arc<Shared>, addresses: &[String]) -> Vec<Option<PeerLog>> {
    let asks = addresses.iter().cloned().enumerate().map(|(at, address)| {
        let shared = Arc::clone(shared);
        async move { (at, ask(&shared.peers, &address).await) }
    });
    let mut answers = asks.collect::<JoinSet<_>>().join_all().await;
    answers.sort_by_key(|(at, _)| *at);
    answers.into_iter().map(|(_, peer)| peer).collect()
}
