//! Questions of brokers to one client, on their way to it and back.
//!
//! **Invariant:** at most [`QUESTIONS_MAX`] questions of a client's connections are open at a time;
//! one more is refused, or dropped if nobody waits for its answer.

use std::sync::Arc;

use bytes::Bytes;
use rmq_net::{Connection, Outbox, Request, Service};
use rmq_protocol::remoting::{Command, FLAG_RESPONSE, response_code};

use super::Peer;
use crate::tasks::Tasks;

const QUESTIONS_MAX: usize = 64;

/// See the module.
pub(super) struct Questions {
    peer: Arc<dyn Peer>,
    open: Tasks,
}

impl Questions {
    pub(super) fn new(peer: Arc<dyn Peer>) -> Self {
        Self {
            peer,
            open: Tasks::default(),
        }
    }
}

impl Service for Questions {
    fn serve(&self, conn: &Arc<Connection>, requests: &[Request<'_>], out: &mut Outbox) {
        for request in requests {
            let (opaque, wanted) = (request.header.opaque, request.wants_reply());
            if self.open.len() >= QUESTIONS_MAX {
                if wanted {
                    let busy = Command::response(opaque, response_code::SYSTEM_BUSY);
                    out.send(&busy.with_remark("too many requests to this client are pending"));
                }
                continue;
            }
            let body = Bytes::copy_from_slice(request.body);
            let reply = self
                .peer
                .asked(Command::from_parts(request.header.clone(), body));
            let conn = Arc::clone(conn);
            self.open.spawn(async move {
                let Some(mut answer) = reply.await.filter(|_| wanted) else {
                    return;
                };
                answer.opaque = opaque;
                answer.flag |= FLAG_RESPONSE;
                if let Err(error) = conn.send(&answer) {
                    tracing::debug!(%error, "cannot forward a client's response to the broker");
                }
            });
        }
    }
}
