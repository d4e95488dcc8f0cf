//! Collects the objects that manage something on a cluster's brokers, for its console.
//!
//! **Invariant:** an object that has lost a name conflict, or is being deleted, is no owner.

use super::declared::{Stored, in_force};
use super::objects::Parts;
use super::teams::guests;
use crate::build::owners::{ObjectNames, OwnersFile};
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

fn of_kind<K: Stored>(parts: Parts<'_>) -> ObjectNames {
    let entry = |it: &K, title: String| (it.stored_name().to_owned(), title);
    // The last entry for a name stays.
    let of_teams = guests::<K>(parts, |_| true).into_iter().rev();
    let own = in_force::<K>(parts, |_| true).into_iter();
    (of_teams.map(|it| entry(&it, format!("{}/{}", it.origin(), it.name_any()))))
        .chain(own.map(|it| entry(&it, it.name_any())))
        .collect()
}
