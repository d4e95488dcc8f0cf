//! Holds sends that exceed a quota, and changes, replicates and reports the quotas in `shared::limits`.
//!
//! | module | job |
//! |---|---|
//! | `toll` | charges the sends of a batch, and decides which wait |
//! | `lines`, `queue` | the held sends of each connection, in order |
//! | `sharing` | reads from replicas count against the same quota |
//! | `requests`, `usage` | administration and metrics |
//!
//! **Invariant:** a group that has never had a quota writes nothing about quotas to its log.

mod lines;
mod queue;
pub(crate) mod requests;
pub(crate) mod sharing;
mod toll;
mod usage;

use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use rmq_protocol::{body::QuotaKind, remoting::response_code};
use rmq_requests::peer::GET_QUOTA_TABLE;
use rmq_types::CommitLogOffset;
use tokio::task::AbortHandle;

use crate::{
    files::{LoadError, PersistError},
    metadata::{Changes, ConfigTable, StoredQuota, TakeOverError},
    metrics::Page,
    shared::{Promotion, ReplicatedTable, Shared, Stamp, Subsystem},
};
use lines::Lines;

pub(crate) use lines::HeldServer;
pub(crate) use toll::{Halt, Toll};

/// The feature's state.
#[derive(Debug)]
pub(crate) struct Quotas {
    shared: Arc<Shared>,
    this: Weak<Self>,
    lines: Lines,
    /// A master's exchange with its replicas.
    sharing: Mutex<Option<AbortHandle>>,
    /// The replicas whose last exchange failed.
    unreached: Mutex<BTreeSet<String>>,
}

impl Quotas {
    pub(crate) fn new(shared: Arc<Shared>) -> Arc<Self> {
        let table = &shared.limits.table;
        table.report_to(shared.tables.health());
        if let Some(replication) = shared.role.member() {
            table.note_changes(&replication.metadata.changes);
            // A file that is older than its journal then falls behind its stamp, and is rebuilt from the log.
            table.rewind();
        } else if let Some(log) = shared.role.change_log() {
            table.note_own_changes(&log.changes);
        }
        shared.refresh_all_quotas();
        Arc::new_cyclic(|this| Self {
            shared,
            this: this.clone(),
            lines: Lines::default(),
            sharing: Mutex::default(),
            unreached: Mutex::default(),
        })
    }

    fn table(&self) -> &ConfigTable<StoredQuota> {
        &self.shared.limits.table
    }

    fn replace_sharing(&self, next: Option<AbortHandle>) {
        if let Some(old) = std::mem::replace(&mut *self.sharing.lock(), next) {
            old.abort();
        }
        self.unreached.lock().clear();
    }
}

impl Subsystem for Quotas {
    fn promote(&self, _promotion: &Promotion) -> Result<(), LoadError> {
        if self.shared.role.is_member() {
            let exchange = sharing::run(self.this.clone());
            let task = self.shared.workers.handle().spawn(exchange);
            self.replace_sharing(Some(task.abort_handle()));
        }
        Ok(())
    }

    fn demote(&self) {
        self.replace_sharing(None);
    }

    fn wake(&self) {
        self.shared.limits.wake();
    }

    fn stop(&self) {
        self.replace_sharing(None);
        self.shared.limits.wake();
    }

    fn checkpoint(&self) -> Result<(), PersistError> {
        self.shared.refresh_user_quotas();
        self.table().compact()
    }

    fn topic_deleted(&self, topic: &str) {
        self.shared.forget_quota(QuotaKind::Topic, topic);
    }

    fn group_deleted(&self, group: &str) {
        self.shared.forget_quota(QuotaKind::ConsumerGroup, group);
    }

    fn metrics(&self, page: &mut Page) {
        self.write_metrics(page);
    }
}

impl ReplicatedTable for Quotas {
    fn name(&self) -> &'static str {
        ConfigTable::<StoredQuota>::FILE
    }

    fn apply(&self, change: &[u8], _at: CommitLogOffset) -> Result<(), TakeOverError> {
        self.table().follow_record(change)?;
        match ConfigTable::<StoredQuota>::keys_in(change) {
            Some(keys) => self.shared.refresh_quotas(keys.iter().map(String::as_str)),
            None => self.shared.refresh_all_quotas(),
        }
        Ok(())
    }

    fn snapshot(&self, out: &Changes) {
        if self.table().version().counter > 0 {
            self.table().queue_whole(self.name(), out);
        }
    }

    fn request_code(&self) -> Option<i32> {
        Some(GET_QUOTA_TABLE)
    }

    fn is_absent(&self, code: i32) -> bool {
        code == response_code::REQUEST_CODE_NOT_SUPPORTED
    }

    fn restore(&self, whole: &[u8]) -> Result<(), TakeOverError> {
        self.table().take_over(whole)?;
        self.shared.refresh_all_quotas();
        Ok(())
    }

    /// Takes the newer table whole, because a union would bring deleted quotas back.
    fn merge(&self, whole: &[u8], _is_complete: bool) -> Result<(), TakeOverError> {
        self.table().follow_whole(whole)?;
        self.shared.refresh_all_quotas();
        Ok(())
    }

    fn forget(&self) {
        self.table().forget_version();
    }

    fn stamp(&self) -> Option<(&'static str, Stamp)> {
        Some(("quotas", Stamp::Number(self.table().version().counter)))
    }
}
