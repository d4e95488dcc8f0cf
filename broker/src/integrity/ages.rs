//! Gives the log files that a member has copied the age of their originals, so that they expire on time.
//!
//! Store times alone would not do: only the member that wrote them knows whether its clock was behind.
//!
//! **Invariant:** a file whose age no member reports keeps the time at which it was copied.

use std::{sync::Arc, time::Duration};

use rmq_protocol::{
    header::{FETCH_LOG_RANGE, FetchLogRange},
    remoting::Command,
};
use rmq_store::MessageStore;
use rmq_types::{Backoff, CommitLogOffset};
use tokio::task::spawn_blocking;

use crate::shared::{Answer, Failure, Replication, Shared, success};

/// In [`FETCH_LOG_RANGE`]: the age of the file is wanted instead of the records. In the response: that age in
/// milliseconds.
pub(super) const AGE_FIELD: &str = "fileAge";
const ASK_MAX: Duration = Duration::from_secs(3);
/// Between two checks for newly filled files. It grows while no member reports an age.
const PAUSE: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(16));

pub(super) fn answer(store: &MessageStore, offset: CommitLogOffset) -> Answer {
    let age = store.file_age(offset);
    let age =
        age.ok_or_else(|| Failure::system(format!("no full log file holds offset {offset}")))?;
    Ok(success().with_ext(AGE_FIELD, age.as_millis().to_string()))
}

/// The task; ends when it is cancelled.
pub(super) async fn run(shared: &Arc<Shared>, replication: &Replication) {
    let file_bytes = shared.settings.get().mapped_file_size_commit_log.get() as u64;
    // The full files that may be copies, and have not been dated. A member that is promoted finishes them.
    let mut undated = CommitLogOffset::default()..shared.store.log_bounds().last_file;
    let mut pause = PAUSE;
    let mut was_replica = true;
    loop {
        let is_replica = !replication.is_master();
        let log = shared.store.log_bounds();
        undated.start = undated.start.max(log.min).min(log.last_file);
        if is_replica || was_replica {
            undated.end = log.last_file;
        }
        was_replica = is_replica;
        let mut peers = None;
        while !undated.is_empty() {
            let base = undated.start;
            let peers = peers.get_or_insert_with(|| replication.peer_addresses());
            let Some(age) = ask(shared, peers, base).await else {
                pause.fail();
                break;
            };
            let store = shared.store.clone();
            if let Ok(Err(error)) = spawn_blocking(move || store.backdate_file(base, age)).await {
                tracing::warn!(%base, %error, "cannot set the time of a copied log file, so it will expire late");
            }
            undated.start = base.advance(file_bytes);
            pause = PAUSE;
        }
        rmq_net::next_tick(pause.pause()).await;
    }
}

/// The age of a file on the first of `peers` that reports it. Removes those before it, to spare the next file the wait.
async fn ask(shared: &Shared, peers: &mut Vec<String>, base: CommitLogOffset) -> Option<Duration> {
    let header = FetchLogRange {
        cluster_name: shared.identity.cluster.as_str().into(),
        broker_name: shared.identity.name.as_str().into(),
        // An age does not depend on the epoch.
        epoch: -1,
        start: base.get() as i64,
        end: base.get() as i64,
    };
    let request = Command::request(FETCH_LOG_RANGE).with_header(&header);
    let request = request.with_ext(AGE_FIELD, "true");
    while let Some(peer) = peers.first() {
        let response = shared.peers.call(peer, request.clone(), ASK_MAX).await;
        let age = response
            .ok()
            .and_then(|it| it.ext.get(AGE_FIELD)?.parse().ok());
        if let Some(millis) = age {
            return Some(Duration::from_millis(millis));
        }
        peers.remove(0);
    }
    None
}
