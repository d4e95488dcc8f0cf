//! Whether two logs hold the same records. Their epochs cannot tell: a broker that runs without controllers,
//! be it Java or any release of this one, appends under the last epoch that its folder knows.
//!
//! **Invariant:** only two checksums of sound records make a difference; damage and old peers make none.

use std::{ops::Range, time::Duration};

use rmq_net::CallError;
use rmq_protocol::{
    header::{FETCH_LOG_RANGE, FetchLogRange},
    remoting::{Command, response_code},
};
use rmq_store::MessageStore;
use rmq_types::CommitLogOffset;
use tokio::{task::spawn_blocking, time::sleep};

use crate::shared::{Answer, Failure, Shared, success};

/// In [`FETCH_LOG_RANGE`]: a checksum is wanted instead of the records. In the response: that checksum, or
/// `none`.
pub(crate) const DIGEST_FIELD: &str = "rmqDigest";
/// The longest range of one checksum.
pub(crate) const RANGE_BYTES_MAX: u64 = 8 * 1024 * 1024;
const ASK_MAX: Duration = Duration::from_secs(5);
const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// How a range of two logs compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Likeness {
    Same,
    Different,
    /// One of them lacks the range, or is damaged there.
    Unknown,
    /// The peer computes no checksums.
    Unsupported,
}

/// Answers a peer's request for a checksum. Waits for the disk.
pub(crate) fn answer(store: &MessageStore, range: Range<CommitLogOffset>) -> Answer {
    if range.end > range.start.advance(RANGE_BYTES_MAX) {
        let reason = format!("a checksum covers at most {RANGE_BYTES_MAX} bytes");
        return Err(Failure::parameter(reason));
    }
    let digest = store.digest(range);
    let digest = digest.map_or_else(|| "none".to_owned(), |digest| digest.to_string());
    Ok(success().with_ext(DIGEST_FIELD, digest))
}

/// Compares the records of `range` here and at `peer`.
pub(crate) async fn range(
    shared: &Shared,
    peer: &str,
    range: Range<CommitLogOffset>,
) -> Result<Likeness, CallError> {
    let header = FetchLogRange {
        cluster_name: shared.identity.cluster.as_str().into(),
        broker_name: shared.identity.name.as_str().into(),
        // A checksum does not depend on the epoch.
        epoch: -1,
        start: range.start.get() as i64,
        end: range.end.get() as i64,
    };
    let request = Command::request(FETCH_LOG_RANGE).with_header(&header);
    let request = request.with_ext(DIGEST_FIELD, "true");
    let store = shared.store.clone();
    let own = spawn_blocking(move || store.digest(range));
    let answer = loop {
        let answer = shared.peers.call(peer, request.clone(), ASK_MAX).await?;
        if answer.code != response_code::SYSTEM_BUSY {
            break answer;
        }
        sleep(BUSY_PAUSE).await;
    };
    let Some(theirs) = answer.ext.get(DIGEST_FIELD) else {
        return Ok(Likeness::Unsupported);
    };
    let both = own.await.ok().flatten().zip(theirs.parse::<u32>().ok());
    Ok(match both {
        Some((own, theirs)) if own == theirs => Likeness::Same,
        Some(_) => Likeness::Different,
        None => Likeness::Unknown,
    })
}

/// Where this log and the master's part, if the last record of `common` differs. Their epochs call the log
/// common up to its end, and the master's begins at its start.
pub(super) async fn fork(
    shared: &Shared,
    master: &str,
    common: Range<CommitLogOffset>,
) -> Result<Option<CommitLogOffset>, CallError> {
    let own = shared.store.min_offset();
    let start = common.start.max(own).get();
    let end = common.end.min(shared.store.max_offset()).get();
    let likeness = async |at: u64| {
        let at = CommitLogOffset::new(at);
        range(shared, master, at..at.advance(1)).await
    };
    if end <= start || likeness(end - 1).await? != Likeness::Different {
        return Ok(None);
    }
    // Logs that have parted do not meet again. What cannot be compared is not taken for common.
    let (mut low, mut high) = (start, end - 1);
    while low < high {
        let middle = u64::midpoint(low, high);
        if likeness(middle).await? == Likeness::Same {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    let fork = if low == start {
        own
    } else {
        CommitLogOffset::new(low)
    };
    tracing::warn!(%fork, master,
        "this log and the master's hold different records in one epoch: one of the two has run \
         with enableControllerMode=false");
    Ok(Some(fork))
}

/// Where the first record of a range that differs starts, or the start of the range if it starts earlier.
pub(crate) async fn first_difference(
    shared: &Shared,
    peer: &str,
    different: Range<CommitLogOffset>,
) -> Result<CommitLogOffset, CallError> {
    let (mut low, mut high) = (different.start.get(), different.end.get() - 1);
    while low < high {
        let middle = u64::midpoint(low, high);
        let part = CommitLogOffset::new(low)..CommitLogOffset::new(middle + 1);
        if range(shared, peer, part).await? == Likeness::Different {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    Ok(CommitLogOffset::new(low))
}
