//! Transactions: each lane sends a half message and then commits it.
//!
//! Invariant: a transaction counts when the broker confirms its commit, which stock clients do not wait for.

use anyhow::Result;
use rmq_protocol::message::OffsetId;
use rmq_protocol::remoting::request_code::END_TRANSACTION;

use super::{fill_plan, send::Sends};
use crate::engine::{self, Measured, Plan, Traffic};
use crate::frames::Template;
use crate::reply::Reply;

/// What makes a message a half message, escaped for JSON.
pub(super) const PROPERTIES: &str = "TRAN_MSG\\u0001true\\u0002PGROUP\\u0001bench-producer\\u0002";

struct Transactions {
    halves: Sends,
    /// For each lane, the commit of its open transaction.
    commits: Vec<Option<Template>>,
}

impl Traffic for Transactions {
    fn request(&mut self, lane: usize, opaque: i32, out: &mut Vec<u8>) {
        match &self.commits[lane] {
            Some(commit) => commit.write(opaque, 0, out),
            None => self.halves.request(lane, opaque, out),
        }
    }

    fn answer(&mut self, lane: usize, reply: &Reply<'_>) -> Option<u64> {
        let was_commit = self.commits[lane].take().is_some();
        if reply.code == 0 && !was_commit {
            self.commits[lane] = Some(commit_of(reply)?);
        }
        (reply.code == 0).then_some(u64::from(was_commit))
    }
}

fn commit_of(stored: &Reply<'_>) -> Option<Template> {
    let log_offset = OffsetId::parse(stored.text(b"\"msgId\":\"")?)
        .ok()?
        .offset
        .to_string();
    let fields = [
        ("commitLogOffset", log_offset.as_str()),
        ("commitOrRollback", "8"),
        ("fromTransactionCheck", "false"),
        ("msgId", stored.text(b"\"transactionId\":\"")?),
        ("producerGroup", "bench-producer"),
        ("tranStateTableOffset", stored.text(b"\"queueOffset\":\"")?),
    ];
    Some(Template::new(END_TRANSACTION, &fields, 0))
}

/// The commits that were still to be sent when the time was up.
struct Remaining(Vec<Template>);

impl Traffic for Remaining {
    fn request(&mut self, _lane: usize, opaque: i32, out: &mut Vec<u8>) {
        if let Some(commit) = self.0.pop() {
            commit.write(opaque, 0, out);
        }
    }
}

/// Runs the plan, and leaves no transaction open.
pub(super) fn run(plan: &Plan, halves: Sends) -> Result<Measured> {
    let mut traffic = Transactions {
        halves,
        commits: vec![None; plan.connections * plan.inflight],
    };
    let mut measured = engine::run(plan, &mut traffic)?;
    let mut remaining = Remaining(traffic.commits.into_iter().flatten().collect());
    if measured.lost == 0 && !remaining.0.is_empty() {
        let plan = fill_plan(plan.addr, remaining.0.len() as u64);
        measured.acknowledged += engine::run(&plan, &mut remaining)?.acknowledged;
    }
    Ok(measured)
}
