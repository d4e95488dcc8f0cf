//! The quotas in force, as sends, reads and administrative requests meet them. The feature `quota` holds sends back,
//! and replicates and reports this state.
//!
//! | module | job |
//! |---|---|
//! | `bucket`, `account`, `debtors` | the limiter (pure) |
//! | `meter` | an account that threads share, and a user's connections |
//! | `held` | the bound on the bytes of waiting requests |
//! | `reading` | pulls and pops |
//! | `creation` | the topics and groups that a user creates |
//!
//! **Invariant:** the meters follow every change of the table. Without quotas, a request pays one load.

mod account;
mod bucket;
mod creation;
mod debtors;
mod held;
mod meter;
mod reading;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use rmq_locks::{Mutex, RwLock, rank};
use rmq_protocol::body::{Quota, QuotaKind};
use rustc_hash::FxHashMap;
use tokio::sync::watch;

use super::{Call, Capability, Failure, Shared};
use crate::{
    config::Settings,
    files::LoadError,
    metadata::{ConfigTable, StoredQuota},
    shared::access::Access,
};

pub(crate) use account::{Amount, Share};
pub(crate) use held::HeldBytes;
pub(crate) use meter::{Cause, Meter, Meters};
pub(crate) use reading::{Reading, Turn};

type ByName = FxHashMap<Box<str>, Arc<Meter>>;

#[derive(Debug, Default)]
struct Index {
    default: Quota,
    /// Those with a quota of their own, and those that have used the default.
    users: ByName,
    topics: ByName,
    groups: ByName,
}

impl Index {
    fn of_kind(&mut self, kind: QuotaKind) -> &mut ByName {
        match kind {
            QuotaKind::DefaultUser | QuotaKind::User => &mut self.users,
            QuotaKind::Topic => &mut self.topics,
            QuotaKind::ConsumerGroup => &mut self.groups,
        }
    }
}

/// The table of quotas, and a meter for everything that one applies to.
#[derive(Debug)]
pub(crate) struct Limits {
    /// Call [`Access::refresh_quotas`] after changing it.
    pub(crate) table: ConfigTable<StoredQuota>,
    index: RwLock<Index, rank::Middle>,
    has_any: AtomicBool,
    has_users: AtomicBool,
    /// Held from reading a record until its change is stored.
    editing: Mutex<(), rank::Delivery>,
    /// Held from counting a user's topics or groups until the new ones exist.
    creating: Mutex<(), rank::Operation>,
    held_bytes: Arc<AtomicUsize>,
    /// Notified after every change of a quota. Its value counts the calls of [`Limits::wake`].
    pub(crate) events: watch::Sender<u64>,
}

impl Limits {
    /// Reads the table in `folder`. It takes effect with [`Access::refresh_all_quotas`].
    pub(crate) fn open(folder: &Path) -> Result<Self, LoadError> {
        Ok(Self {
            table: ConfigTable::open(folder)?,
            index: RwLock::default(),
            has_any: AtomicBool::new(false),
            has_users: AtomicBool::new(false),
            editing: Mutex::default(),
            creating: Mutex::default(),
            held_bytes: Arc::default(),
            events: watch::Sender::new(0),
        })
    }

    #[inline]
    pub(crate) fn has_any(&self) -> bool {
        self.has_any.load(Ordering::Relaxed)
    }

    /// The longest delay of a request that is no long poll.
    pub(crate) fn hold_time(settings: &Settings) -> Duration {
        Duration::from_millis(settings.quota_hold_millis.get().unsigned_abs())
    }

    /// The role has changed or the broker stops: ends the waits of reads.
    pub(crate) fn wake(&self) {
        self.events.send_modify(|wakes| *wakes += 1);
    }

    pub(crate) fn all_meters(&self) -> Vec<Arc<Meter>> {
        let index = self.index.read();
        let all = [&index.users, &index.topics, &index.groups];
        all.into_iter().flat_map(ByName::values).cloned().collect()
    }
}

impl Access {
    /// The user of an admitted request, if any user has a quota.
    #[inline]
    pub(crate) fn limited_user<'a>(&self, call: &Call<'a>) -> Option<&'a str> {
        let has_users = self.limits.has_users.load(Ordering::Relaxed);
        has_users.then(|| self.user_name(call)).flatten()
    }

    pub(crate) fn meters(&self, user: Option<&str>, topic: &str, group: Option<&str>) -> Meters {
        let user = user.and_then(|name| self.user_meter(name));
        let index = self.limits.index.read();
        let group = group.and_then(|name| index.groups.get(name));
        Meters([user, index.topics.get(topic).cloned(), group.cloned()])
    }

    pub(crate) fn meter(&self, kind: QuotaKind, name: &str) -> Option<Arc<Meter>> {
        match kind {
            QuotaKind::DefaultUser => None,
            QuotaKind::User => self.user_meter(name),
            QuotaKind::Topic => self.limits.index.read().topics.get(name).cloned(),
            QuotaKind::ConsumerGroup => self.limits.index.read().groups.get(name).cloned(),
        }
    }

    /// A user under the default gets its meter when it first needs one.
    fn user_meter(&self, name: &str) -> Option<Arc<Meter>> {
        {
            let index = self.limits.index.read();
            if index.default.is_empty() || index.users.contains_key(name) {
                return index.users.get(name).cloned();
            }
        }
        if !self.takes_default(name) {
            return None;
        }
        let mut index = self.limits.index.write();
        self.refresh_meter(&mut index, QuotaKind::User, name);
        index.users.get(name).cloned()
    }

    /// Super users are left out, so that a default does not stop the administration of the cluster.
    pub(super) fn takes_default(&self, user: &str) -> bool {
        let directory = self.directory();
        directory.get(user).is_some_and(|user| !user.is_super())
    }

    fn refresh_meter(&self, index: &mut Index, kind: QuotaKind, name: &str) {
        let own = self.limits.table.record(kind, name).quota;
        // A user's own quota may be set before the user is created.
        let is_early = || !own.is_empty() && self.directory().get(name).is_none();
        let default = Some(index.default)
            .filter(|_| kind == QuotaKind::User && (self.takes_default(name) || is_early()))
            .unwrap_or_default();
        let meters = index.of_kind(kind);
        let meter = if own.is_empty() && default.is_empty() {
            meters.remove(name)
        } else {
            let new = || Arc::new(Meter::new(kind, name));
            Some(Arc::clone(meters.entry(name.into()).or_insert_with(new)))
        };
        if let Some(meter) = meter {
            meter.set(own, default);
        }
    }

    /// Puts the records with these keys into effect.
    pub(crate) fn refresh_quotas<'k>(&self, keys: impl IntoIterator<Item = &'k str>) {
        self.refresh_meters(keys.into_iter().filter_map(StoredQuota::subject_of));
    }

    /// Puts the whole table into effect.
    pub(crate) fn refresh_all_quotas(&self) {
        let (records, meters) = (self.limits.table.snapshot().1, self.limits.all_meters());
        let stored = records.iter().filter_map(|record| record.subject());
        let known = meters.iter().map(|meter| (meter.kind, &*meter.name));
        self.refresh_meters(stored.chain(known).chain([(QuotaKind::DefaultUser, "")]));
    }

    /// Follows the users that were created, deleted or made Super users, and forgets closed connections.
    pub(crate) fn refresh_user_quotas(&self) {
        if self.limits.has_users.load(Ordering::Relaxed) {
            for user in self.user_meters() {
                self.refresh_meter(&mut self.limits.index.write(), user.kind, &user.name);
                user.open_connections(Instant::now());
            }
        }
    }

    fn user_meters(&self) -> Vec<Arc<Meter>> {
        self.limits.index.read().users.values().cloned().collect()
    }

    /// Locks the index for one meter at a time, because every send reads it.
    fn refresh_meters<'n>(&self, subjects: impl Iterator<Item = (QuotaKind, &'n str)>) {
        let limits = &self.limits;
        for (kind, name) in subjects {
            let mut index = limits.index.write();
            if kind == QuotaKind::DefaultUser {
                index.default = limits.table.record(kind, "").quota;
            } else {
                self.refresh_meter(&mut index, kind, name);
            }
            drop(index);
            if kind == QuotaKind::DefaultUser {
                self.refresh_user_quotas();
            }
        }
        let index = limits.index.write();
        let has_users = !index.default.is_empty() || !index.users.is_empty();
        let has_any = has_users || !index.topics.is_empty() || !index.groups.is_empty();
        limits.has_users.store(has_users, Ordering::Relaxed);
        limits.has_any.store(has_any, Ordering::Relaxed);
        drop(index);
        limits.events.send_modify(|_| {});
    }
}

impl Shared {
    /// On a master: applies `edit` to the record of each kind and name, as one change. Waits for the disk.
    pub(crate) fn edit_quotas<'n, T>(
        &self,
        changes: impl IntoIterator<Item = (QuotaKind, &'n str, T)>,
        edit: impl Fn(&mut StoredQuota, T),
    ) -> Result<(), Failure> {
        let (_editing, table) = (self.access.limits.editing.lock(), &self.access.limits.table);
        let mut records = BTreeMap::new();
        for (kind, name, change) in changes {
            let stored = || table.record(kind, name);
            edit(records.entry((kind, name)).or_insert_with(stored), change);
        }
        let changed: Vec<_> = records
            .into_values()
            .filter(|it| table.differs(it))
            .collect();
        if changed.is_empty() {
            return Ok(());
        }
        self.role.check_tables_complete()?;
        if let Some(replication) = self.role.member() {
            self.role.check_leads()?;
            // A quota can always be deleted, even beside a Java member.
            if changed.iter().any(|record| !record.quota.is_empty()) {
                self.role.require(Capability::Native, "quotas")?;
            }
            table.lead(i64::from(replication.epoch().get()), self.now())?;
        }
        let keys: Vec<_> = changed.iter().map(|it| it.key().to_owned()).collect();
        table.store(changed, self.now())?;
        self.access.refresh_quotas(keys.iter().map(String::as_str));
        Ok(())
    }

    /// A user, topic or group was deleted, and its quota goes with it. Waits for the disk.
    pub(crate) fn forget_quota(&self, kind: QuotaKind, name: &str) {
        let forgotten = self.edit_quotas([(kind, name, ())], |record, ()| {
            (record.quota, record.creator) = (Quota::default(), None);
        });
        if let Err(Failure { remark, .. }) = forgotten {
            tracing::warn!(
                %kind, name, error = remark,
                "cannot delete a quota; run `rocketmq admin quota delete`"
            );
        }
    }
}
