//! Collects the objects that manage something on a cluster's brokers, for its console.
//!
//! **Invariant:** an object that has lost a name conflict, or is being deleted, is no owner.

use super::lifecycle::{BrokerResource, in_force, rank};
use super::teams::guests;
use crate::owners::{ObjectNames, OwnersFile};
use crate::run::cluster::objects::Parts;
use crate::run::runtime::context::key;
use kube::ResourceExt as _;
use rmq_operator_api::{ConsumerGroup, Topic, User};

pub(crate) fn collect(parts: Parts<'_>) -> OwnersFile {
    OwnersFile {
        namespace: parts.namespace().to_owned(),
        topics: of_kind::<Topic>(parts),
        groups: of_kind::<ConsumerGroup>(parts),
        users: of_kind::<User>(parts),
        omitted: 0,
    }
}

fn of_kind<K: BrokerResource>(parts: Parts<'_>) -> ObjectNames {
    let (mut of_teams, own) = (guests::<K>(parts, |_| true), in_force::<K>(parts, |_| true));
    // The last entry for a name stays.
    of_teams.sort_by_cached_key(|it| std::cmp::Reverse(rank(it)));
    let title = |it: &K| {
        if it.is_guest() {
            key(it)
        } else {
            it.name_any()
        }
    };
    of_teams
        .iter()
        .chain(&own)
        .map(|it| (it.common().name.to_owned(), title(it)))
        .collect()
}
