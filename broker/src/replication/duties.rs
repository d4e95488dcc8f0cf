//! Which requests only a master takes, and what others answer.
//!
//! **Invariant:** a replica changes nothing by itself: what it holds comes from its master. Whoever is
//! refused is told who the master is, with a code on which stock clients try again.

use std::time::{Duration, Instant};

use rmq_protocol::remoting::{request_code as code, response_code};
use rmq_replica::NotWritable;

use super::Replication;
use crate::{
    answer::{Answer, Failure},
    config::FlushDiskType,
    core::Core,
};

/// Whether a request changes what the group keeps, or what only its master knows.
const fn needs_master(request: i32) -> bool {
    matches!(
        request,
        code::CONSUMER_SEND_MSG_BACK
            | code::SEND_REPLY_MESSAGE
            | code::SEND_REPLY_MESSAGE_V2
            | code::END_TRANSACTION
            | code::RECALL_MESSAGE
            | code::UPDATE_CONSUMER_OFFSET
            | code::LOCK_BATCH_MQ
            | code::UNLOCK_BATCH_MQ
            | code::POP_MESSAGE
            | code::PEEK_MESSAGE
            | code::NOTIFICATION
            | code::ACK_MESSAGE
            | code::BATCH_ACK_MESSAGE
            | code::CHANGE_MESSAGE_INVISIBLETIME
            | code::POP_ROLLBACK
            | code::UPDATE_AND_CREATE_TOPIC
            | code::UPDATE_AND_CREATE_TOPIC_LIST
            | code::DELETE_TOPIC_IN_BROKER
            | code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP
            | code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST
            | code::DELETE_SUBSCRIPTIONGROUP
            | code::UPDATE_AND_GET_GROUP_FORBIDDEN
            | code::INVOKE_BROKER_TO_RESET_OFFSET
            | code::CLONE_GROUP_OFFSET
            | code::SET_MESSAGE_REQUEST_MODE
            | code::CLEAN_UNUSED_TOPIC
    )
}

/// Whether a request only says where readers are, or who reads.
const fn is_progress(request: i32) -> bool {
    matches!(
        request,
        code::UPDATE_CONSUMER_OFFSET | code::LOCK_BATCH_MQ | code::UNLOCK_BATCH_MQ
    )
}

/// Whether an administrator's request changes where readers are.
const fn moves_offsets(request: i32) -> bool {
    matches!(
        request,
        code::INVOKE_BROKER_TO_RESET_OFFSET
            | code::CLONE_GROUP_OFFSET
            | code::DELETE_TOPIC_IN_BROKER
            | code::DELETE_SUBSCRIPTIONGROUP
    )
}

/// Whether a request asks where readers go on: wrong answers make them skip messages.
const fn tells_readers(request: i32) -> bool {
    matches!(
        request,
        code::QUERY_CONSUMER_OFFSET
            | code::SEARCH_OFFSET_BY_TIMESTAMP
            | code::GET_MAX_OFFSET
            | code::GET_MIN_OFFSET
            | code::GET_EARLIEST_MSG_STORETIME
    )
}

/// How often a change looks whether it is kept.
const LOOK_EVERY: Duration = Duration::from_millis(1);

impl Core {
    /// Carries a request out, and waits until what it changed cannot be lost with this broker. Not on an io
    /// thread.
    pub(crate) fn keep(&self, request: i32, change: impl FnOnce() -> Answer) -> Answer {
        // The role may be another one than when the request came, and again when it is done.
        let term = self.term();
        self.refuses(request).map_or(Ok(()), Err)?;
        let answer = change()?;
        self.flush_handed_back(request)?;
        if moves_offsets(request) {
            super::note_progress(self);
        }
        if needs_master(request) {
            self.wait_until_kept(term)?;
        }
        Ok(answer)
    }

    /// Waits until enough brokers of the group have what was changed since [`Core::term`] was `term`. Not on
    /// an io thread.
    pub(crate) fn wait_until_kept(&self, term: u64) -> Result<(), Failure> {
        let Some(replication) = &self.replication else {
            return Ok(());
        };
        let in_log = super::replicate(self);
        let end = self.store.max_offset();
        let longest = Duration::from_millis(self.settings.get().slave_timeout.get().unsigned_abs());
        let until = Instant::now() + longest;
        let lost = || {
            Failure::system(
                "the change was applied on this broker, but too few members of the group \
                 confirmed it, so it may be lost; try again",
            )
        };
        if !in_log {
            return Err(lost());
        }
        while replication.waits() && replication.acknowledged() < end {
            if Instant::now() > until || replication.term() != term {
                return Err(lost());
            }
            std::thread::park_timeout(LOOK_EVERY);
        }
        (replication.term() == term).then_some(()).ok_or_else(lost)
    }

    /// With sync flush, a message that is handed back is on the disk before its consumer forgets it.
    fn flush_handed_back(&self, request: i32) -> Result<(), Failure> {
        let sync = self.settings.get().flush_disk_type == FlushDiskType::Sync;
        if !sync || request != code::CONSUMER_SEND_MSG_BACK {
            return Ok(());
        }
        self.store.flush().map_err(|error| {
            Failure::system(format!(
                "the message was stored, but flushing it to disk failed: {error}"
            ))
        })
    }

    /// Why a request is not taken by this broker in its present role, if it is not.
    pub(crate) fn refuses(&self, request: i32) -> Option<Failure> {
        let replication = self.replication.as_ref()?;
        if tells_readers(request) && !replication.is_somebody() {
            return Some(nobody_yet());
        }
        if tells_readers(request) && replication.is_excluded() {
            return Some(excluded());
        }
        if !needs_master(request) || replication.admits() {
            return None;
        }
        if is_progress(request) && replication.admits_progress() {
            return None;
        }
        not_writable(replication, response_code::SYSTEM_ERROR)
    }

    /// Why no message is taken, if none is.
    pub(crate) fn refuses_sends(&self) -> Option<Failure> {
        let replication = self.replication.as_ref()?;
        if replication.admits() {
            return None;
        }
        not_writable(replication, response_code::SERVICE_NOT_AVAILABLE)
    }

    /// Fails where this broker may not change anything by itself.
    pub(crate) fn check_leads(&self) -> Result<(), Failure> {
        self.refuses_sends().map_or(Ok(()), Err)
    }

    /// Fails where a group may have committed offsets that this broker has not heard of: only a master
    /// says that a group is new. On a replica's word its readers would skip messages.
    pub(crate) fn check_knows_groups(&self) -> Result<(), Failure> {
        let refusal = self.replication.as_ref().and_then(|it| it.refusal());
        match refusal {
            None | Some(NotWritable::Fenced | NotWritable::InSyncReplicas { .. }) => Ok(()),
            Some(NotWritable::NoLease | NotWritable::Deposed) => self.check_leads(),
        }
    }

    /// Whether this broker does what only a master does: delays, pops, deletions.
    pub(crate) fn leads(&self) -> bool {
        self.replication
            .as_ref()
            .is_none_or(|replication| replication.admits())
    }

    /// Whether this broker is the one that keeps the offsets of readers now.
    pub(crate) fn keeps_progress(&self) -> bool {
        self.replication
            .as_ref()
            .is_none_or(|replication| replication.admits_progress())
    }

    /// Why a reader is not served by this broker in its present role, if it is not.
    pub(crate) fn refuses_reads(&self) -> Option<Failure> {
        let replication = self.replication.as_ref()?;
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

fn excluded() -> Failure {
    Failure::new(response_code::SLAVE_NOT_AVAILABLE, super::status::EXCLUDED)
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
        NotWritable::NoLease | NotWritable::Fenced | NotWritable::Deposed => code,
    };
    Some(Failure::new(code, remark))
}
