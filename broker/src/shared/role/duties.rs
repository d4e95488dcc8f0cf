//! Which requests only a master takes, and what others answer.
//!
//! **Invariant:** a replica changes nothing by itself: what it holds comes from its master. Whoever is
//! refused is told who the master is, with a code on which stock clients try again.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU8, Ordering},
    },
    time::Duration,
};

use rmq_protocol::remoting::response_code;
use rmq_replica::NotWritable;
use rmq_store::AppendError;
use rmq_types::CommitLogOffset;

use super::{MigrationState, Stage};
use crate::shared::{
    Answer, Capabilities, Capability, Failure, Gate, Replication, Shared,
    change_log::{self, ChangeLog},
};

/// Why a member serves nobody.
pub(crate) const EXCLUDED: &str =
    "this broker's log differs from its group's; `rocketmq admin status` shows what to do";

const SEALED: u8 = 1;
const MIGRATING: u8 = 2;

/// The role that a request needs of the broker that serves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Needs {
    /// Every member serves it.
    Any,
    /// A member whose log is the group's: a wrong response would make readers skip messages.
    Log,
    /// The master, even with too few replicas for writes: it only says where readers are, or who reads.
    Progress,
    /// The master with the right to write.
    Master,
    /// The same, even while it follows a Java master: clients need their users from the moment of the promotion.
    Users,
    /// The same as `Master`, and it changes offsets or a replicated table, which must reach the log before the response.
    Tables,
    /// The same as `Master`, refused with the code on which producers try another broker.
    Sender,
}

/// What this broker may do now, with or without a group.
pub(crate) struct RoleState {
    replication: Option<Arc<Replication>>,
    /// Of a single broker with an archive.
    own_changes: Option<ChangeLog>,
    capabilities: Capabilities,
    gate: Arc<Gate>,
    stopping: AtomicBool,
    /// Why nothing may change, as bits, so that a request pays one load for all reasons.
    closed: AtomicU8,
    migration: MigrationState,
}

impl RoleState {
    pub(crate) fn new(
        replication: Option<Arc<Replication>>,
        own_changes: Option<ChangeLog>,
        migration: MigrationState,
        gate: Arc<Gate>,
    ) -> Self {
        let follows = migration.stage() == Stage::Following;
        Self {
            replication,
            own_changes,
            capabilities: Capabilities::default(),
            gate,
            stopping: AtomicBool::new(false),
            closed: AtomicU8::new(if follows { MIGRATING } else { 0 }),
            migration,
        }
    }

    /// This broker in its group; none without controllers.
    pub(crate) fn member(&self) -> Option<&Arc<Replication>> {
        self.replication.as_ref()
    }

    /// Where changes of the tables go; none on a single broker without an archive.
    pub(crate) fn change_log(&self) -> Option<&ChangeLog> {
        let of_group = self.member().map(|one| one.change_log());
        of_group.or(self.own_changes.as_ref())
    }

    /// Whether it runs with controllers, and so may have replicas.
    pub(crate) fn is_member(&self) -> bool {
        self.replication.is_some()
    }

    /// The member, if it is the elected master.
    pub(crate) fn elected(&self) -> Option<&Arc<Replication>> {
        self.member().filter(|one| one.is_master())
    }

    /// The member, unless it is the elected master.
    pub(crate) fn follower(&self) -> Option<&Arc<Replication>> {
        self.member().filter(|one| !one.is_master())
    }

    /// Features that another member of the group lacks.
    pub(crate) fn capabilities(&self) -> &Capabilities {
        &self.capabilities
    }

    /// Fails while another member lacks a capability that `feature` needs.
    pub(crate) fn require(&self, capability: Capability, feature: &str) -> Result<(), Failure> {
        self.capabilities.require(capability, feature)
    }

    /// Whether another member has responded as a Java broker.
    pub(crate) fn has_java_member(&self) -> bool {
        self.capabilities.is_missing(Capability::Native)
    }

    /// Lets a fence or a stop begin between two requests.
    pub(crate) fn gate(&self) -> &Gate {
        &self.gate
    }

    /// The first step of a stop: from now on, sends are refused with a code that clients retry elsewhere.
    pub(crate) fn begin_stop(&self) {
        let stopping = || self.stopping.store(true, Ordering::Release);
        self.gate.between_requests(stopping);
    }

    /// Whether the broker is going down.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Stops, or resumes, everything that changes the group's messages, offsets or tables.
    pub(crate) fn set_sealed(&self, sealed: bool) {
        self.set_closed(SEALED, sealed);
    }

    pub(crate) fn is_sealed(&self) -> bool {
        self.closed() & SEALED != 0
    }

    pub(crate) fn migration(&self) -> &MigrationState {
        &self.migration
    }

    /// Whether the log is still a Java master's: this broker serves no client, appends nothing of its own and is in
    /// no route.
    pub(crate) fn is_migrating(&self) -> bool {
        self.closed() & MIGRATING != 0
    }

    pub(crate) fn set_migrating(&self, migrating: bool) {
        self.set_closed(MIGRATING, migrating);
    }

    fn closed(&self) -> u8 {
        self.closed.load(Ordering::Acquire)
    }

    fn set_closed(&self, reason: u8, holds: bool) {
        if holds {
            self.closed.fetch_or(reason, Ordering::AcqRel);
        } else {
            self.closed.fetch_and(!reason, Ordering::AcqRel);
        }
    }

    /// The role generation, which rises with every change of role. What was appended in an earlier generation may have
    /// been truncated since.
    pub(crate) fn term(&self) -> u64 {
        self.member().map_or(0, |one| one.term())
    }

    /// Whether replicas will still acknowledge the log up to `end`. With too few replicas nothing is acknowledged,
    /// and consumers must still be able to go on.
    pub(crate) fn awaits(&self, end: CommitLogOffset) -> bool {
        self.member()
            .is_some_and(|one| one.waits() && one.admits() && one.acknowledged() < end)
    }

    /// Why a message that was just stored may not be answered with success, if it may not.
    pub(crate) fn may_not_answer(&self) -> Option<Failure> {
        let replication = self.member()?;
        (!replication.may_answer()).then(|| {
            Failure::new(
                response_code::SERVICE_NOT_AVAILABLE,
                "this broker is no longer confirmed as master by a controller; send the message \
                 again",
            )
        })
    }

    /// Why a request is not taken by this broker in its present role, if it is not.
    pub(crate) fn refuses(&self, needs: Needs) -> Option<Failure> {
        let closed = self.closed();
        if closed != 0 && needs != Needs::Any && !self.is_for_follower(closed, needs) {
            if closed & MIGRATING != 0 {
                return Some(migrating());
            }
            if needs != Needs::Log {
                return Some((&AppendError::Sealed).into());
            }
        }
        self.role_refuses(needs)
    }

    /// Whether this is a change of users while the broker still follows a Java master. A migration refuses such a change
    /// only later: from the promotion until this master serves, its replicas would not get it.
    fn is_for_follower(&self, closed: u8, needs: Needs) -> bool {
        (closed, needs) == (MIGRATING, Needs::Users) && self.migration.stage() == Stage::Following
    }

    /// Fails if the role alone refuses a request, whether or not the group is sealed.
    pub(crate) fn check_role(&self, needs: Needs) -> Result<(), Failure> {
        if self.is_migrating() && !matches!(needs, Needs::Any | Needs::Users) {
            return Err(migrating());
        }
        self.role_refuses(needs).map_or(Ok(()), Err)
    }

    fn role_refuses(&self, needs: Needs) -> Option<Failure> {
        let replication = self.member()?;
        match needs {
            Needs::Log if !replication.is_somebody() => Some(nobody_yet()),
            Needs::Log if replication.is_excluded() => Some(excluded()),
            Needs::Any | Needs::Log => None,
            _ if replication.admits() => None,
            Needs::Progress if replication.admits_progress() => None,
            Needs::Sender => not_writable(replication, response_code::SERVICE_NOT_AVAILABLE),
            _ => not_writable(replication, response_code::SYSTEM_ERROR),
        }
    }

    /// Fails where this broker may not change anything by itself.
    pub(crate) fn check_leads(&self) -> Result<(), Failure> {
        self.refuses(Needs::Sender).map_or(Ok(()), Err)
    }

    /// Fails where a group may have committed offsets that this broker has not heard of: only a master
    /// says that a group is new. On a replica's word its readers would skip messages.
    pub(crate) fn check_knows_groups(&self) -> Result<(), Failure> {
        let refusal = self.member().and_then(|it| it.refusal());
        match refusal {
            None
            | Some(
                NotWritable::Fenced
                | NotWritable::InSyncReplicas { .. }
                | NotWritable::EpochNotStored
                | NotWritable::Stalled,
            ) => Ok(()),
            Some(NotWritable::NoLease | NotWritable::Deposed) => self.check_leads(),
        }
    }

    /// Whether this broker does what only a master does: delays, pops, deletions.
    pub(crate) fn leads(&self) -> bool {
        self.closed() == 0 && self.member().is_none_or(|one| one.admits())
    }

    /// Whether this broker leads and is not stopping. A master that stops begins no more background work: it has
    /// written its progress to the log, and its successor would repeat whatever it did after that.
    pub(crate) fn is_in_office(&self) -> bool {
        self.leads() && !self.is_stopping()
    }

    /// Whether this broker is the one that keeps the offsets of readers now.
    pub(crate) fn keeps_progress(&self) -> bool {
        self.closed() == 0 && self.member().is_none_or(|one| one.admits_progress())
    }

    /// Fails on a master that cannot tell a new topic, group or reader from one that it has lost.
    pub(crate) fn check_tables_complete(&self) -> Result<(), Failure> {
        match self.member() {
            Some(one) if one.change_log().is_incomplete() && one.is_master() => Err(Failure::new(
                response_code::SERVICE_NOT_AVAILABLE,
                "this master has lost topics, groups or offsets and is waiting for the \
                 tables of the other members: start them, then try again",
            )),
            _ => Ok(()),
        }
    }
}

impl Shared {
    /// Carries a request out, and waits until what it changed cannot be lost with this broker. Not on an io
    /// thread.
    pub(crate) fn keep(&self, needs: Needs, change: impl FnOnce() -> Answer) -> Answer {
        // The role may be another one than when the request came, and again when it is done.
        let term = self.role.term();
        self.role.refuses(needs).map_or(Ok(()), Err)?;
        let answer = change()?;

        if needs == Needs::Tables {
            change_log::note_progress(self);
        }
        // The replicas of a follower copy whole tables, at the latest before its promotion.
        let is_copied = needs == Needs::Users && self.role.is_migrating();
        if !is_copied && !matches!(needs, Needs::Any | Needs::Log) {
            self.wait_until_kept(term)?;
        }
        Ok(answer)
    }

    /// Waits until enough brokers of the group have what was changed since [`RoleState::term`] was `term`. Not on
    /// an io thread.
    pub(crate) fn wait_until_kept(&self, term: u64) -> Result<(), Failure> {
        let in_log = change_log::replicate(self);
        // A single broker has the change in its files, and its log gets it later if need be.
        let Some(replication) = self.role.member() else {
            return Ok(());
        };
        let end = self.store.max_offset();
        let longest = Duration::from_millis(self.settings.get().slave_timeout.get().unsigned_abs());
        let lost = || {
            Failure::system(
                "the change was applied on this broker, but too few members of the group \
                 confirmed it, so it may be lost; try again",
            )
        };
        if !in_log {
            return Err(lost());
        }
        let settled = replication.wait_for(longest, || {
            !replication.waits() || replication.acknowledged() >= end || replication.term() != term
        });
        (settled && replication.term() == term)
            .then_some(())
            .ok_or_else(lost)
    }

    /// Why a reader is not served by this broker in its present role, if it is not.
    pub(crate) fn refuses_reads(&self) -> Option<Failure> {
        if self.role.is_migrating() {
            return Some(migrating());
        }
        let replication = self.role.member()?;
        if replication.is_master() {
            return None;
        }
        if !replication.is_somebody() {
            return Some(nobody_yet());
        }
        if replication.is_excluded() {
            return Some(excluded());
        }
        let open = self.settings.get().slave_read_enable || replication.led_lately();
        if open {
            return None;
        }
        Some(Failure::new(
            response_code::SLAVE_NOT_AVAILABLE,
            "this broker is a replica and does not serve reads (slaveReadEnable=false)",
        ))
    }
}

#[cold]
fn migrating() -> Failure {
    Failure::new(
        response_code::SERVICE_NOT_AVAILABLE,
        "this broker group copies a Java master and serves nobody until `rocketmq migrate cutover`",
    )
}

fn excluded() -> Failure {
    Failure::new(response_code::SLAVE_NOT_AVAILABLE, EXCLUDED)
}

fn nobody_yet() -> Failure {
    Failure::new(
        response_code::SLAVE_NOT_AVAILABLE,
        "the controllers have not assigned a role to this broker yet; try again",
    )
}

fn not_writable(replication: &Replication, code: i32) -> Option<Failure> {
    // It may have got the right a moment ago.
    let reason = replication.refusal()?;
    let remark = if replication.is_master() {
        reason.to_string()
    } else {
        replication.master_address().map_or_else(
            || "the group has no master at the moment; try again".to_owned(),
            |master| format!("this broker is a replica; the master is {master}"),
        )
    };
    let code = match reason {
        // As Java has it.
        NotWritable::InSyncReplicas { .. } => response_code::SYSTEM_ERROR,
        NotWritable::NoLease
        | NotWritable::Fenced
        | NotWritable::EpochNotStored
        | NotWritable::Stalled
        | NotWritable::Deposed => code,
    };
    Some(Failure::new(code, remark))
}
