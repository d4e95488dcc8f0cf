//! The broker's ports: every request of a connection's buffer goes to its handler from here.

use std::{sync::Arc, time::Instant};

use parking_lot::RwLockReadGuard;
use rmq_net::{Connection, Gathered, Outbox, Request, Service};
use rmq_protocol::remoting::{Command, request_code, response_code};

use crate::{
    answer::{Answer, Failure},
    core::{Core, lock},
    forward,
    handler::{self, Call, KeptCall, Kind, handler_of, pop, pull, queue_lock, send},
    metrics::Outcome,
};

/// What listens on the main port, or (`fast`) on the port two below, which serves all but pulls.
#[derive(Debug)]
pub(crate) struct Server {
    core: Arc<Core>,
    fast: bool,
}

impl Server {
    /// A service for one port.
    #[must_use]
    pub(crate) fn new(core: Arc<Core>, fast: bool) -> Self {
        Self { core, fast }
    }

    /// Serves a request that a relay has held. The caller has entered [`forward::Forwarding`].
    pub(crate) fn serve_kept(&self, kept: &KeptCall) {
        let call = kept.call();
        let request = Request {
            header: call.header.clone(),
            body: call.body,
        };
        // The client may have closed its connection.
        let _ = (call.conn).reply_with(|out| self.serve_here(call.conn, &request, out));
    }

    /// Keeps fences out while requests are admitted and served. A broker without replicas has none.
    fn enter(&self) -> Option<RwLockReadGuard<'_, ()>> {
        let is_member = self.core.replication.is_some();
        is_member.then(|| self.core.forwarding.enter())
    }

    /// Serves the requests of a connection of which some may belong to the master.
    fn serve_or_divert(&self, conn: &Arc<Connection>, requests: &[Request<'_>], out: &mut Outbox) {
        let since = Instant::now();
        for (served, request) in requests.iter().enumerate() {
            if out.is_full() {
                out.leave(requests.len() - served);
                return;
            }
            let call = Call::new(conn, request, since);
            match forward::divert(&self.core, &call, self.fast) {
                Ok(true) => {}
                Ok(false) => self.serve_here(conn, request, out),
                Err(failure) => reply(&self.core, &call, Err(failure), out),
            }
        }
    }

    fn serve_here(&self, conn: &Arc<Connection>, request: &Request<'_>, out: &mut Outbox) {
        if self.core.is_stopping() && !forward::is_served_while_stopping(request.header.code) {
            let call = Call::new(conn, request, Instant::now());
            reply(&self.core, &call, Err(Failure::stopping()), out);
            return;
        }
        self.serve_in_groups(conn, std::slice::from_ref(request), out);
    }

    fn serve_in_groups(&self, conn: &Arc<Connection>, requests: &[Request<'_>], out: &mut Outbox) {
        let since = Instant::now();
        let mut rest = requests;
        while let Some(first) = rest.first() {
            if out.is_full() {
                // Comes again once the peer has taken what is written so far.
                out.leave(rest.len());
                return;
            }
            let first_of = |wanted: fn(i32) -> bool| {
                let group = rest.iter().take_while(|one| wanted(one.header.code));
                rest.split_at(group.count())
            };
            let (sends, others) = first_of(send::is_send);
            if !sends.is_empty() {
                let calls = sends.iter().map(|send| (0, Call::new(conn, send, since)));
                send::serve(&self.core, since, calls, &mut [out.buffer()]);
                rest = others;
                continue;
            }
            let (acks, others) = first_of(pop::is_ack);
            if !acks.is_empty() {
                pop::acks(&self.core, (conn, since), acks, out.buffer());
                rest = others;
                continue;
            }
            self.serve_one((conn, since), first, out);
            rest = rest.get(1..).unwrap_or_default();
        }
    }

    fn serve_one(
        &self,
        (conn, since): (&Arc<Connection>, Instant),
        request: &Request<'_>,
        out: &mut Outbox,
    ) {
        let call = Call::new(conn, request, since);
        let code = request.header.code;
        if let Some(failure) = self.core.refuses(code) {
            reply(&self.core, &call, Err(failure), out);
            return;
        }
        if pull::is_pull(code) && !self.fast {
            if request.wants_reply() {
                pull::serve(&self.core, &call, out);
            }
            return;
        }
        if pop::is_direct(code) && !(self.fast && pop::is_pop(code)) {
            pop::serve_direct(&self.core, &call, out);
            return;
        }
        let begun = match handler_of(code) {
            Some(Kind::Quick(handler)) => {
                let answer = handler(&self.core, &call);
                reply(&self.core, &call, answer, out);
                return;
            }
            Some(Kind::Slow(handler)) => run_on_worker(&self.core, call.kept(), handler),
            Some(Kind::Reply) => pass_reply_on(&self.core, call.kept()),
            Some(Kind::Lock) => match queue_lock::lock_batch(&self.core, &call).transpose() {
                Some(answer) => {
                    reply(&self.core, &call, answer, out);
                    return;
                }
                None => Ok(()),
            },
            None => Err(Failure::new(
                response_code::REQUEST_CODE_NOT_SUPPORTED,
                format!(" request type {code} not supported"),
            )),
        };
        if let Err(failure) = begun {
            reply(&self.core, &call, Err(failure), out);
        }
    }
}

/// A worker answers, unless this fails.
fn run_on_worker(
    core: &Arc<Core>,
    kept: KeptCall,
    handler: impl FnOnce(&Arc<Core>, &Call<'_>) -> Answer + Send + 'static,
) -> Result<(), Failure> {
    let settings = core.settings.get();
    let code = kept.call().header.code;
    let longest = match code {
        request_code::HEART_BEAT => 31_000,
        _ => settings.wait_time_mills_in_admin_queue.get(),
    };
    let (workers, bounds) = (&core.workers, bounds(core, &kept));
    let (core, queued_at) = (Arc::clone(core), core.now());
    workers.run_holding(bounds, move || {
        let (call, waited) = (kept.call(), core.now().since(queued_at));
        let answer = if waited > longest {
            Err(Failure::waited_too_long(waited, core.workers.queued()))
        } else {
            core.keep(code, || handler(&core, &call))
        };
        reply_later(&core, &call, answer);
    })
}

/// A task waits for the requester of a reply, then a worker answers; unless this fails.
fn pass_reply_on(core: &Arc<Core>, kept: KeptCall) -> Result<(), Failure> {
    let reply = handler::reply::begin(core, &kept)?;
    let (workers, bounds) = (&core.workers, bounds(core, &kept));
    let core = Arc::clone(core);
    workers.wait_for_peer(bounds, async move {
        let pushed = reply.push().await;
        let begun = run_on_worker(&core, kept.clone(), |core, call| pushed.finish(core, call));
        if let Err(failure) = begun {
            reply_later(&core, &kept.call(), Err(failure));
        }
    })
}

/// How many requests may wait, and the bytes that this one holds meanwhile.
fn bounds(core: &Core, kept: &KeptCall) -> (usize, usize) {
    let max = core.settings.get().admin_queue_capacity.get() as usize;
    (max, kept.call().body.len())
}

fn code_of(answer: &Answer) -> i32 {
    match answer {
        Ok(command) => command.code,
        Err(failure) => failure.code,
    }
}

/// Answers at once.
fn reply(core: &Core, call: &Call<'_>, answer: Answer, out: &mut Outbox) {
    let answered = call.answered(code_of(&answer));
    if let Some(command) = finish(call, answer) {
        out.send(&command);
    }
    core.rpc.record(answered, call.since.elapsed(), 1);
}

/// Answers from another thread.
fn reply_later(core: &Core, call: &Call<'_>, answer: Answer) {
    let mut answered = call.answered(code_of(&answer));
    if let Some(command) = finish(call, answer) {
        answered.outcome = Outcome::written(&call.conn.send(&command));
    }
    core.rpc.record(answered, call.since.elapsed(), 1);
}

/// The command to send, if anybody waits for one.
fn finish(call: &Call<'_>, answer: Answer) -> Option<Command> {
    if call.header.is_oneway() {
        return None;
    }
    Some(match answer {
        Ok(mut command) => {
            command.opaque = call.header.opaque;
            command
        }
        Err(failure) => {
            Command::response(call.header.opaque, failure.code).with_remark(failure.remark)
        }
    })
}

impl Service for Server {
    fn serve(&self, conn: &Arc<Connection>, requests: &[Request<'_>], out: &mut Outbox) {
        let _admission = self.enter();
        if forward::are_direct(&self.core, [conn.id()]) {
            self.serve_in_groups(conn, requests, out);
        } else {
            self.serve_or_divert(conn, requests, out);
        }
    }

    fn gathers(&self, code: i32) -> bool {
        send::is_send(code)
    }

    fn serve_gathered(&self, all: &[Gathered<'_>], outs: &mut [Outbox]) {
        let _admission = self.enter();
        if !forward::are_direct(&self.core, all.iter().map(|one| one.conn.id())) {
            for (one, out) in all.iter().zip(outs) {
                self.serve_or_divert(one.conn, std::slice::from_ref(&one.request), out);
            }
            return;
        }
        let since = Instant::now();
        let calls = all
            .iter()
            .map(|one| Call::new(one.conn, &one.request, since));
        let mut outs: Vec<_> = outs.iter_mut().map(Outbox::buffer).collect();
        send::serve(&self.core, since, calls.enumerate(), &mut outs);
    }

    fn closed(&self, conn: &Arc<Connection>) {
        forget_connection(&self.core, conn.id().0);
    }
}

/// Takes a closed connection out of every table.
pub(crate) fn forget_connection(core: &Arc<Core>, connection: u64) {
    {
        let mut holds = lock(&core.holds);
        holds.forget(connection);
        core.arrivals.set_waiting(holds.len());
    }
    core.pops.waits.forget(connection);
    lock(&core.producers).leave_all(connection);
    let left = lock(&core.consumers).leave_all(connection);
    for group in left {
        core.notify_members(&group);
    }
}
