//! Quotas and their use. Each broker group stores and enforces its own.
//!
//! **Invariant:** a change touches one quota, and of that only the limits that it names.

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::{
    body::{Quota, QuotaEntry, QuotaKind, QuotaLimit, QuotaList, QuotaUsageList},
    header::{GET_QUOTA_USAGE, LIST_QUOTAS, SET_QUOTAS},
    remoting::Command,
};

use crate::{AdminClient, Answers, AskError, Scope, TargetError};

/// The quotas of one broker group, by kind and name.
pub type Quotas = BTreeMap<(QuotaKind, String), Quota>;

/// Copied quotas go in requests of this many, so that no frame grows with the table.
const ENTRIES_PER_REQUEST: usize = 1000;

/// A change of one quota. A quota that is left without limits is deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaChange {
    /// What the quota applies to.
    pub kind: QuotaKind,
    /// Its name; empty for the default for users.
    pub name: String,
    /// Limits to set, or to remove. The others stay.
    pub limits: Vec<(QuotaLimit, Option<u64>)>,
}

impl QuotaChange {
    /// The change that leaves exactly `quota`. An empty one deletes.
    #[must_use]
    pub fn replace(kind: QuotaKind, name: &str, quota: Quota) -> Self {
        Self {
            kind,
            name: name.to_owned(),
            limits: QuotaLimit::ALL.map(|it| (it, quota.get(it))).into(),
        }
    }

    /// Checks what a broker would refuse. The error is a sentence for the user.
    pub fn check(&self) -> Result<(), String> {
        self.applied_to(Quota::default()).check()
    }

    fn applied_to(&self, before: Quota) -> QuotaEntry {
        let limits = self.limits.iter();
        QuotaEntry {
            kind: self.kind,
            name: self.name.clone(),
            quota: limits.fold(before, |quota, (limit, value)| quota.with(*limit, *value)),
        }
    }
}

/// What a change came to on one broker group. If both are equal, nothing was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaOutcome {
    /// The quota before; empty if there was none.
    pub before: Quota,
    /// The quota now.
    pub after: Quota,
}

/// A quota, and the broker groups that have exactly it.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct ListedQuota {
    /// The quota.
    #[serde(flatten)]
    pub entry: QuotaEntry,
    /// The groups.
    pub brokers: Vec<String>,
    /// Whether another group of the same cluster has other limits, or none.
    pub differs: bool,
}

impl Answers<Quotas> {
    /// One entry for each distinct quota of the groups that responded, by kind and name.
    #[must_use]
    pub fn listed(&self) -> Vec<ListedQuota> {
        let keys: BTreeSet<_> = self.successes().flat_map(|(_, all)| all.keys()).collect();
        let mut listed = Vec::new();
        for key in keys {
            let mut variants = Vec::<ListedQuota>::new();
            for (target, all) in self.successes() {
                let Some(quota) = all.get(key) else { continue };
                let broker = target.label().to_owned();
                let mut peers = self.successes().filter(|it| it.0.cluster == target.cluster);
                let differs = peers.any(|(_, theirs)| theirs.get(key) != Some(quota));
                match variants.iter_mut().find(|it| it.entry.quota == *quota) {
                    Some(same) => {
                        same.brokers.push(broker);
                        same.differs |= differs;
                    }
                    None => variants.push(ListedQuota {
                        entry: entry(key.clone(), *quota),
                        brokers: vec![broker],
                        differs,
                    }),
                }
            }
            listed.append(&mut variants);
        }
        listed
    }
}

fn entry((kind, name): (QuotaKind, String), quota: Quota) -> QuotaEntry {
    QuotaEntry { kind, name, quota }
}

impl AdminClient {
    /// The quotas that the caller may see, from the masters of `scope`.
    pub async fn quotas(&self, scope: &Scope) -> Result<Answers<Quotas>, TargetError> {
        self.ask_scope(scope, |addr| async move { self.quotas_at(&addr).await })
            .await
    }

    /// The same from the broker at `addr` (code 10995).
    pub async fn quotas_at(&self, addr: &str) -> Result<Quotas, AskError> {
        let request = Command::request(LIST_QUOTAS);
        let list = self.fetch(addr, request, QuotaList::from_json).await?;
        let entries = list.quotas.into_iter();
        Ok(entries.map(|it| ((it.kind, it.name), it.quota)).collect())
    }

    /// The names that a quota of this kind can apply to now; `None` unless all of them could be listed.
    pub async fn quota_subjects(&self, kind: QuotaKind, scope: &Scope) -> Option<BTreeSet<String>> {
        match kind {
            QuotaKind::DefaultUser => None,
            QuotaKind::Topic => self.topics().await.ok(),
            QuotaKind::User => {
                let all = self.users(scope).await.ok().filter(Answers::is_complete)?;
                let users = all.successes().flat_map(|(_, users)| users);
                Some(users.map(|it| it.username.clone()).collect())
            }
            QuotaKind::ConsumerGroup => {
                let all = self.groups(scope).await.ok().filter(Answers::is_complete)?;
                let groups = all.successes().flat_map(|(_, groups)| groups.keys());
                Some(groups.cloned().collect())
            }
        }
    }

    /// Changes a quota on the masters of `scope`.
    pub async fn change_quota(
        &self,
        change: &QuotaChange,
        scope: &Scope,
    ) -> Result<Answers<QuotaOutcome>, TargetError> {
        let work = |addr: String| async move {
            let key = (change.kind, change.name.clone());
            let before = self.quotas_at(&addr).await?.remove(&key);
            let before = before.unwrap_or_default();
            let entry = change.applied_to(before);
            let after = entry.quota;
            if after != before {
                self.set_quotas_at(&addr, vec![entry]).await?;
            }
            Ok(QuotaOutcome { before, after })
        };
        self.ask_scope(scope, work).await
    }

    /// Replaces these quotas on the master at `addr`, and deletes those without limits (code 10994).
    pub async fn set_quotas_at(&self, addr: &str, quotas: Vec<QuotaEntry>) -> Result<(), AskError> {
        let request = Command::request(SET_QUOTAS).with_body(QuotaList { quotas }.to_json());
        self.tell(addr, request).await
    }

    /// Gives the master at `to` those quotas of the one at `from` that it lacks, and returns their number. A source
    /// that does not know quotas has none.
    pub async fn copy_quotas(&self, from: &str, to: &str) -> Result<usize, AskError> {
        let mut missing = match self.quotas_at(from).await {
            Err(error) if error.is_unsupported() => return Ok(0),
            other => other?,
        };
        if !missing.is_empty() {
            let has = self.quotas_at(to).await?;
            missing.retain(|key, _| !has.contains_key(key));
        }
        let missing = missing.into_iter().map(|(key, quota)| entry(key, quota));
        let missing: Vec<_> = missing.collect();
        for part in missing.chunks(ENTRIES_PER_REQUEST) {
            self.set_quotas_at(to, part.to_vec()).await?;
        }
        Ok(missing.len())
    }

    /// Who uses how much, from the masters of `scope` (code 10996). A limit holds for each group, so the responses
    /// are not added up.
    pub async fn quota_usage(&self, scope: &Scope) -> Result<Answers<QuotaUsageList>, TargetError> {
        let work = |addr: String| async move {
            let request = Command::request(GET_QUOTA_USAGE);
            self.fetch(&addr, request, QuotaUsageList::from_json).await
        };
        self.ask_scope(scope, work).await
    }
}
