//! Requests that wait until a new master has restored its in-flight messages.
//!
//! **Invariant:** they wait apart from their connection's other requests, so no send stands behind them.

use std::{sync::Arc, time::Duration};

use rmq_net::{Request, Service as _};
use rmq_protocol::{
    header,
    remoting::{request_code as code, response_code},
};
use tokio::{runtime::Handle, time::timeout};

use super::Server;
use crate::{
    features::Features,
    pop::recovery::Recovery,
    shared::{Call, Failure},
};

/// Whether a request has to wait for the recovery.
#[inline]
pub(super) fn must_wait(recovery: &Recovery, request: i32) -> bool {
    if request == header::FENCE_WRITES {
        // A switchover hands over only what is restored, so the next master would repeat ordered batches that are
        // still in flight. But a master whose revive topic is damaged must remain free to hand over.
        return recovery.is_advancing();
    }
    needs_pops(request) && recovery.is_running()
}

/// Whether a request changes what is in flight, or would wrongly report that nothing is.
fn needs_pops(request: i32) -> bool {
    matches!(
        request,
        code::POP_MESSAGE
            | code::NOTIFICATION
            | code::PEEK_MESSAGE
            | code::ACK_MESSAGE
            | code::BATCH_ACK_MESSAGE
            | code::CHANGE_MESSAGE_INVISIBLETIME
            | code::INVOKE_BROKER_TO_RESET_OFFSET
            | code::CLONE_GROUP_OFFSET
            | code::GET_CONSUME_STATS
            | code::GET_BROKER_CONSUME_STATS
            | code::QUERY_CONSUME_TIME_SPAN
            | header::GET_SUMMARY
            | header::GET_HOLDINGS
            | header::GET_DELIVERY
    )
}

/// Serves the request when the recovery ends, or refuses it after `forwardHoldMillis`.
#[cold]
pub(super) fn hold(features: &Arc<Features>, call: &Call<'_>, fast: bool) -> Result<(), Failure> {
    let shared = &features.shared;
    let kept = call.kept();
    let charge = shared.hold_request(call)?;
    let millis = shared.settings.get().forward_hold_millis.get();
    let limit = Duration::from_millis(millis.unsigned_abs());
    let server = Server::new(Arc::clone(features), fast);
    let serve = async move {
        let waited = timeout(limit, server.features.pops.recovery.ended()).await;
        drop(charge);
        let call = kept.call();
        if waited.is_err() {
            let failure = Failure::new(
                response_code::SYSTEM_BUSY,
                "this master is still restoring its in-flight messages; try again",
            );
            call.reply_later(&server.features.shared.stats, Err(failure));
        } else if call.conn.is_open() || call.header.is_oneway() {
            let request = Request {
                header: call.header.clone(),
                body: call.body,
            };
            // The client may have closed its connection.
            let _ = (call.conn).reply_with(|out| server.serve(call.conn, &[request], out));
        }
    };
    // A pop may wait for the disk, which the threads that send heartbeats must not.
    let workers = &shared.process.workers;
    let io_thread = Handle::try_current().unwrap_or_else(|_| workers.handle().clone());
    // The charge bounds these tasks. In the workers' slots they would crowd out replies and cold reads.
    io_thread.spawn(serve);
    Ok(())
}
