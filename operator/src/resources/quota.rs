//! The quota of a user, a topic or a consumer group, and the default for users, on one master.
//!
//! **Invariant:** a quota is deleted only if the status records that the spec had one. So a quota that was set
//! with the CLI stays while the object does not mention it.

use super::recent_tables::RecentTables;
use rmq_admin::{AdminClient, AskError, Quotas};
use rmq_operator_api::{
    ByteRate, ConsumerGroup, ManagedMode, ManagedSetting, Topic, User, UserQuota,
};
use rmq_protocol::body::{Quota, QuotaEntry, QuotaKind};

/// The quotas that masters reported a moment ago.
pub type QuotaTables = RecentTables<(QuotaKind, String), Quota>;

/// What a master should have.
#[derive(Clone, Debug)]
pub struct QuotaWish {
    entry: QuotaEntry,
    mode: ManagedMode,
}

impl QuotaWish {
    /// None if the brokers are to be left alone. The error says what is wrong with the limits.
    fn new(
        (kind, name): (QuotaKind, &str),
        quota: Option<Quota>,
        was_applied: bool,
        mode: ManagedMode,
    ) -> Result<Option<Self>, String> {
        let removes = was_applied && mode == ManagedMode::Full;
        let Some(quota) = quota.or_else(|| removes.then(Quota::default)) else {
            return Ok(None);
        };
        let name = name.to_owned();
        let entry = QuotaEntry { kind, name, quota };
        entry.check().map_err(|why| format!("quota: {why}"))?;
        Ok(Some(Self { entry, mode }))
    }

    pub(crate) fn of_topic(topic: &Topic) -> Result<Option<Self>, String> {
        let quota = topic.spec.quota.as_ref().map(|it| Quota {
            send_messages_per_second: count(it.send_messages_per_second),
            send_bytes_per_second: it.send_bytes_per_second.as_ref().map(ByteRate::bytes),
            read_messages_per_second: count(it.read_messages_per_second),
            read_bytes_per_second: it.read_bytes_per_second.as_ref().map(ByteRate::bytes),
            ..Quota::default()
        });
        let was_applied = (topic.status.as_ref()).is_some_and(|it| has_quota(&it.managed_settings));
        let key = (QuotaKind::Topic, topic.topic_name());
        Self::new(key, quota, was_applied, topic.spec.managed)
    }

    pub(crate) fn of_group(group: &ConsumerGroup) -> Result<Option<Self>, String> {
        let quota = group.spec.quota.as_ref().map(|it| Quota {
            read_messages_per_second: count(it.read_messages_per_second),
            read_bytes_per_second: it.read_bytes_per_second.as_ref().map(ByteRate::bytes),
            ..Quota::default()
        });
        let was_applied = (group.status.as_ref()).is_some_and(|it| has_quota(&it.managed_settings));
        let key = (QuotaKind::ConsumerGroup, group.group_name());
        Self::new(key, quota, was_applied, group.spec.managed)
    }

    /// A user's own quota; none if the brokers are to be left alone.
    pub fn of_user(user: &User) -> Result<Option<Self>, String> {
        let quota = user.spec.quota.as_ref().map(user_quota);
        let was_applied = (user.status.as_ref()).is_some_and(|it| has_quota(&it.managed_settings));
        let key = (QuotaKind::User, user.username());
        Self::new(key, quota, was_applied, ManagedMode::Full)
    }

    /// The default for users. One that `was_applied` is removed if the spec has none.
    pub fn of_default(
        quota: Option<&UserQuota>,
        was_applied: bool,
    ) -> Result<Option<Self>, String> {
        let key = (QuotaKind::DefaultUser, "");
        Self::new(key, quota.map(user_quota), was_applied, ManagedMode::Full)
    }

    /// Whether the master at `address` has the quota afterwards.
    pub async fn apply(
        &self,
        admin: &AdminClient,
        address: &str,
        tables: &QuotaTables,
    ) -> Result<bool, AskError> {
        if let Some(is_same) = self.compare(admin, address, tables).await? {
            return Ok(is_same);
        }
        // A quota that was set a moment ago must be left alone too.
        if self.mode == ManagedMode::AdoptOnly {
            let has = tables.anew(address, admin.quotas_at(address)).await?;
            if let Some(is_same) = self.settled(&has) {
                return Ok(is_same);
            }
        }
        let entry = self.entry.clone();
        admin.set_quotas_at(address, vec![entry.clone()]).await?;
        tables.note(address, (entry.kind, entry.name), entry.quota);
        Ok(true)
    }

    /// [`Self::settled`], by a recent table of the master at `address`.
    pub(crate) async fn compare(
        &self,
        admin: &AdminClient,
        address: &str,
        tables: &QuotaTables,
    ) -> Result<Option<bool>, AskError> {
        let quotas = tables.recent(address, admin.quotas_at(address)).await?;
        Ok(self.settled(&quotas))
    }

    /// Whether a master has the quota; none when it is to be sent there.
    fn settled(&self, quotas: &Quotas) -> Option<bool> {
        let has = quotas.get(&(self.entry.kind, self.entry.name.clone()));
        let is_same = has.copied().unwrap_or_default() == self.entry.quota;
        (is_same || (has.is_some_and(|it| !it.is_empty()) && self.mode == ManagedMode::AdoptOnly))
            .then_some(is_same)
    }
}

fn has_quota(settings: &[ManagedSetting]) -> bool {
    settings.contains(&ManagedSetting::Quota)
}

/// A negative number becomes one that the check refuses.
fn count(value: Option<i32>) -> Option<u64> {
    value.map(|it| u64::try_from(it).unwrap_or(u64::MAX))
}

pub(crate) fn user_quota(it: &UserQuota) -> Quota {
    Quota {
        send_messages_per_second: count(it.send_messages_per_second),
        send_bytes_per_second: it.send_bytes_per_second.as_ref().map(ByteRate::bytes),
        read_messages_per_second: count(it.read_messages_per_second),
        read_bytes_per_second: it.read_bytes_per_second.as_ref().map(ByteRate::bytes),
        connections: count(it.connections),
        topics: count(it.topics),
        consumer_groups: count(it.consumer_groups),
    }
}
