//! Limits on the topics and consumer groups that a user creates.
//!
//! **Invariant:** a creator is recorded only while it has such a limit, so a cluster without one stores nothing.
//! What the broker creates for itself, such as retry topics, counts against nobody.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use rmq_protocol::body::{QuotaKind, QuotaLimit, SubscriptionGroupConfig};
use rmq_types::system;

use crate::shared::{Call, Failure, Shared, Tables};

impl Tables {
    fn exists(&self, kind: QuotaKind, name: &str) -> bool {
        match kind {
            QuotaKind::Topic => self.topics().contains(name),
            _ => self.groups().contains(name),
        }
    }
}

impl Shared {
    /// Runs `put`, which creates or changes these topics or groups, unless the new ones exceed the caller's quota.
    /// Not on an io thread.
    pub(crate) fn create_within_quota<T>(
        &self,
        call: &Call<'_>,
        (kind, names): (QuotaKind, &[String]),
        put: impl FnOnce() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let limit = match kind {
            QuotaKind::Topic => QuotaLimit::Topics,
            _ => QuotaLimit::ConsumerGroups,
        };
        let user = self
            .access
            .limited_user(call)
            .and_then(|it| self.access.user_meter(it));
        let Some((most, user)) = user.and_then(|user| Some((user.allowed(limit)?, user))) else {
            return put();
        };
        let _one_at_a_time = self.access.limits.creating.lock();
        let is_new = |name: &&String| !self.tables.exists(kind, name);
        let new: BTreeSet<&String> = names.iter().filter(is_new).collect();
        let created = self.created(kind).get(&*user.name).copied().unwrap_or(0);
        if !new.is_empty() && created + new.len() as u64 > most {
            return Err(user.refuse(limit, "delete unused ones or raise the quota"));
        }
        // Recorded first, so that neither a crash nor a full table leaves a name uncounted.
        let record = |creator: Option<&str>, is_wanted: &dyn Fn(&str) -> bool| {
            let names = new.iter().filter(|name| is_wanted(name));
            let changes = names.map(|name| (kind, name.as_str(), creator));
            self.edit_quotas(changes, |record, creator| {
                record.creator = creator.map(str::to_owned);
            })
        };
        record(Some(&*user.name), &|_| true)?;
        put().inspect_err(|_| {
            // A record of a name that does not exist counts for nothing.
            let _ = record(None, &|name| !self.tables.exists(kind, name));
        })
    }

    /// Like [`Shared::find_group`], for a client whose quota a new group counts against.
    pub(crate) fn find_group_for(
        &self,
        call: &Call<'_>,
        group: &str,
    ) -> Result<Arc<SubscriptionGroupConfig>, Failure> {
        let may_be_new = matches!(self.group_of_reader(group), Ok(None));
        if !may_be_new || system::is_system_group(group) || !self.role.leads() {
            return self.find_group(call, group);
        }
        let new = [group.to_owned()];
        self.create_within_quota(call, (QuotaKind::ConsumerGroup, &new), || {
            self.find_group(call, group)
        })
    }

    /// How many existing topics or groups each user has created.
    pub(crate) fn created(&self, kind: QuotaKind) -> BTreeMap<String, u64> {
        let table = &self.access.limits.table;
        table.count_created(kind, |name| self.tables.exists(kind, name))
    }
}
