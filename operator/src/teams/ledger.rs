//! What teams hold, against their ceilings.
//!
//! **Invariant:** it counts what the brokers have and what was admitted since, not objects. So deleting or spoiling
//! an object frees nothing that stays on the brokers. Only growth is refused, so no object evicts another.

use super::Declared;
use rmq_operator_api::{ByteRate, TeamGrant, UserQuota};
use rmq_protocol::body::{Quota, QuotaKind};
use std::array::from_fn;
use std::collections::BTreeMap;

/// The fields of a grant that limit a sum.
pub const MEASURES: [&str; 9] = [
    "maxTopics",
    "maxQueues",
    "maxConsumerGroups",
    "maxUsers",
    "maxConnections",
    "quota.sendMessagesPerSecond",
    "quota.sendBytesPerSecond",
    "quota.readMessagesPerSecond",
    "quota.readBytesPerSecond",
];

/// In the order of [`MEASURES`].
type Amounts = [u64; MEASURES.len()];

/// The values of [`MEASURES`] in a grant.
#[must_use]
pub fn ceilings(grant: &TeamGrant) -> [Option<u64>; MEASURES.len()] {
    let quota = grant.quota.clone().unwrap_or_default();
    [
        grant.max_topics.map(count),
        grant.max_queues.map(count),
        grant.max_consumer_groups.map(count),
        Some(count(grant.max_users)),
        grant.max_connections.map(count),
        quota.send_messages_per_second.map(count),
        quota.send_bytes_per_second.as_ref().map(ByteRate::bytes),
        quota.read_messages_per_second.map(count),
        quota.read_bytes_per_second.as_ref().map(ByteRate::bytes),
    ]
}

fn count(value: i32) -> u64 {
    u64::try_from(value).unwrap_or(0)
}

/// Gives a user every limit that its team has, and keeps its clients from creating what the ledger would miss.
pub(super) fn share_out(grant: &TeamGrant, it: &mut UserQuota) {
    let share = |most: Option<u64>| Some((most? / count(grant.max_users).max(1)).max(1));
    let [.., connections, sent, sent_bytes, read, read_bytes] = ceilings(grant).map(share);
    let number = |share: Option<u64>| i32::try_from(share?).ok();
    let rate = |share: Option<u64>| ByteRate::try_from(serde_json::Value::from(share?)).ok();
    it.connections = it.connections.or(number(connections));
    it.send_messages_per_second = it.send_messages_per_second.or(number(sent));
    it.read_messages_per_second = it.read_messages_per_second.or(number(read));
    it.send_bytes_per_second = it.send_bytes_per_second.take().or(rate(sent_bytes));
    it.read_bytes_per_second = it.read_bytes_per_second.take().or(rate(read_bytes));
    it.topics = Some(0);
    it.consumer_groups = grant
        .max_consumer_groups
        .and(Some(0))
        .or(it.consumer_groups);
}

/// What one topic, consumer group or user takes.
#[derive(Debug)]
pub struct Claim((String, QuotaKind), Amounts);

impl Claim {
    pub(crate) fn topic(name: &str, queues: i32) -> Self {
        Self::new(name, QuotaKind::Topic, &[1, count(queues)])
    }

    pub(crate) fn group(name: &str, retry_queues: i32) -> Self {
        let queues = count(retry_queues).saturating_sub(1);
        Self::new(name, QuotaKind::ConsumerGroup, &[0, queues, 1])
    }

    pub(crate) fn user(name: &str, quota: Option<&Quota>) -> Self {
        let it = quota.copied().unwrap_or_default();
        let limits = [
            it.connections,
            it.send_messages_per_second,
            it.send_bytes_per_second,
            it.read_messages_per_second,
            it.read_bytes_per_second,
        ];
        let mut claim = Self::new(name, QuotaKind::User, &[0, 0, 0, 1]);
        claim.1[4..].copy_from_slice(&limits.map(Option::unwrap_or_default));
        claim
    }

    /// `first` has the amounts of the first few measures.
    fn new(name: &str, kind: QuotaKind, first: &[u64]) -> Self {
        Self(
            (name.to_owned(), kind),
            from_fn(|at| first.get(at).copied().unwrap_or(0)),
        )
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Entry {
    read: Amounts,
    admitted: Amounts,
    /// A claim outlives one reading, which may have overtaken its way to the brokers.
    admitted_before: Amounts,
}

impl Entry {
    fn held(&self) -> Amounts {
        larger(&self.read, &larger(&self.admitted, &self.admitted_before))
    }
}

fn larger(one: &Amounts, other: &Amounts) -> Amounts {
    from_fn(|at| one[at].max(other[at]))
}

/// The holdings of one cluster, by name.
#[derive(Debug, Default)]
pub struct Ledger(BTreeMap<(String, QuotaKind), Entry>);

impl Ledger {
    /// [`Declared::confined`], if that fits the ceilings. It then counts against them.
    pub fn admit<K: Declared>(&mut self, grant: &TeamGrant, object: &K) -> Result<K, String> {
        let object = object.confined(grant)?;
        let Some(Claim(key, wanted)) = object.claim() else {
            return Ok(object);
        };
        let mut entry = self.0.get(&key).copied().unwrap_or_default();
        if larger(&entry.read, &wanted) == entry.read {
            return Ok(object);
        }
        let (held, used) = (entry.held(), self.sum(grant, Entry::held));
        for (at, most) in ceilings(grant).into_iter().enumerate() {
            let needed = used[at].saturating_add(wanted[at].saturating_sub(held[at]));
            if let Some(most) = most.filter(|most| needed > used[at].max(*most)) {
                let field = MEASURES[at];
                return Err(format!(
                    "it does not fit the grant: ask the cluster's owner to raise {field} from {most} to {needed}"
                ));
            }
        }
        entry.admitted = larger(&entry.admitted, &wanted);
        self.0.insert(key, entry);
        Ok(object)
    }

    /// Takes in what the masters have. Only a reading of all of them frees anything.
    pub(crate) fn read(&mut self, found: Vec<Claim>, is_complete: bool) {
        if is_complete {
            self.0.retain(|_, entry| {
                entry.read = Amounts::default();
                entry.admitted_before = std::mem::take(&mut entry.admitted);
                *entry != Entry::default()
            });
        }
        for Claim(key, amounts) in found {
            let entry = self.0.entry(key).or_default();
            entry.read = larger(&entry.read, &amounts);
        }
    }

    /// Whether the brokers have all that an object asks for.
    pub(crate) fn covers(&self, Claim(key, wanted): &Claim) -> bool {
        self.0
            .get(key)
            .is_some_and(|it| larger(&it.read, wanted) == it.read)
    }

    /// What the last reading found under a team's prefix.
    pub(crate) fn used(&self, grant: &TeamGrant) -> BTreeMap<String, i64> {
        let sums = self
            .sum(grant, |it| it.read)
            .map(|sum| i64::try_from(sum).unwrap_or(i64::MAX));
        MEASURES
            .map(str::to_owned)
            .into_iter()
            .zip(sums)
            .filter(|it| it.1 > 0)
            .collect()
    }

    fn sum(&self, TeamGrant { prefix, .. }: &TeamGrant, of: fn(&Entry) -> Amounts) -> Amounts {
        let after = self.0.range((prefix.clone(), QuotaKind::DefaultUser)..);
        let all = after
            .take_while(|(key, _)| key.0.starts_with(prefix))
            .map(|(_, it)| of(it));
        all.fold(Amounts::default(), |sum, it| {
            from_fn(|at| sum[at].saturating_add(it[at]))
        })
    }
}
