//! What teams hold, against their ceilings.
//!
//! **Invariant:** it counts what the brokers have and what was admitted since, not objects. So deleting or spoiling
//! an object frees nothing that stays on the brokers. Only growth is refused, so no object evicts another.

use super::Declared;
use crate::resources::quota::user_quota;
use rmq_operator_api::TeamGrant;
use rmq_protocol::body::Quota;
use std::collections::BTreeMap;

/// Amounts, by the name of their ceiling.
pub(crate) type Amounts = BTreeMap<&'static str, u64>;

/// The sums that a grant limits.
pub fn ceilings(grant: &TeamGrant) -> Amounts {
    let mut all = limits(&user_quota(&grant.quota));
    all.insert("maxUsers", count(grant.max_users));
    all.extend(grant.max_queues.map(|most| ("maxQueues", count(most))));
    all
}

pub(crate) fn of_topic(read_queues: i32, write_queues: i32) -> Amounts {
    let queues = count(read_queues.max(write_queues));
    [("topics", 1), ("maxQueues", queues)].into()
}

pub(crate) fn of_group() -> Amounts {
    [("consumerGroups", 1)].into()
}

pub(crate) fn of_user(mut quota: Quota) -> Amounts {
    (quota.topics, quota.consumer_groups) = (None, None);
    let rates = limits(&quota).into_iter();
    rates.chain([("maxUsers", 1)]).collect()
}

fn limits(quota: &Quota) -> Amounts {
    quota.values().map(|(it, most)| (it.name(), most)).collect()
}

pub(super) fn count(value: i32) -> u64 {
    u64::try_from(value).unwrap_or(0)
}

/// For each ceiling and name: what was read last, what was admitted since, and what was admitted before. A claim
/// outlives one reading, which may have overtaken it on its way to the brokers.
#[derive(Debug, Default)]
pub struct Ledger(BTreeMap<(&'static str, String), [u64; 3]>);

impl Ledger {
    /// [`Declared::confined`], if that fits the ceilings. It then counts against them.
    pub fn admit<K: Declared>(&mut self, grant: &TeamGrant, object: &K) -> Result<K, String> {
        let (object, mut wanted) = object.confined(grant)?;
        let key = |ceiling: &'static str| (ceiling, object.stored_name().to_owned());
        let held = |it: &[u64; 3]| it[0].max(it[1]).max(it[2]);
        wanted.retain(|name, amount| self.0.get(&key(name)).is_none_or(|it| it[0] < *amount));
        for (name, most) in ceilings(grant) {
            let has = self.0.get(&key(name)).map_or(0, held);
            if let Some(amount) = wanted.get(name).filter(|it| **it > has)
                && let needed = self.under(grant, name).map(held).sum::<u64>() + amount - has
                && needed > most
            {
                return Err(format!(
                    "ask the cluster's owner to raise {name} in the grant from {most} to {needed}"
                ));
            }
        }
        self.raise(object.stored_name(), wanted, 1);
        Ok(object)
    }

    /// Takes in what the masters have. Only a reading of all of them frees anything.
    pub(crate) fn read(
        &mut self,
        found: impl IntoIterator<Item = (String, Amounts)>,
        is_complete: bool,
    ) {
        if is_complete {
            self.0.retain(|_, it| it[1] > 0);
            self.0.values_mut().for_each(|it| *it = [0, 0, it[1]]);
        }
        for (name, amounts) in found {
            self.raise(&name, amounts, 0);
        }
    }

    /// What the last reading found under a team's prefix.
    pub(crate) fn used(&self, grant: &TeamGrant) -> BTreeMap<String, i64> {
        let sum = |name| self.under(grant, name).map(|it| it[0] as i64).sum::<i64>();
        let names = ceilings(grant).into_keys();
        names.map(|name| (name.to_owned(), sum(name))).collect()
    }

    fn raise(&mut self, name: &str, amounts: Amounts, column: usize) {
        for (ceiling, amount) in amounts {
            let entry = self.0.entry((ceiling, name.to_owned())).or_default();
            entry[column] = entry[column].max(amount);
        }
    }

    fn under(&self, grant: &TeamGrant, ceiling: &'static str) -> impl Iterator<Item = &[u64; 3]> {
        let end = format!("{}{}", grant.prefix, char::MAX);
        let names = (ceiling, grant.prefix.clone())..(ceiling, end);
        self.0.range(names).map(|(_, entry)| entry)
    }
}
