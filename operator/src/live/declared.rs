//! The Topics, ConsumerGroups, Users and AclPolicies that name a cluster.
//!
//! **Invariant:** of the objects with one name on the brokers, the one with the lowest [`rank`] manages it.

use super::objects::ClusterHandle;
use crate::build::Kind;
use crate::runtime::scope::{Guarded, Stores, Watched};
use crate::runtime::store::Store;
use crate::teams::Declared;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::ResourceExt as _;
use rmq_operator_api::{AclPolicy, ConsumerGroup, Topic, User};
use std::collections::HashSet;

/// A [`Declared`] kind, as the operator caches it.
pub(crate) trait Stored: Watched + Declared {
    const KIND: Kind;

    fn store(stores: &Stores) -> &Store<Guarded<Self>>;

    fn conditions(&self) -> &[Condition];
}

impl Stored for Topic {
    const KIND: Kind = Kind::Topic;

    fn store(stores: &Stores) -> &Store<Guarded<Self>> {
        &stores.topics
    }

    fn conditions(&self) -> &[Condition] {
        self.status
            .as_ref()
            .map_or(&[], |status| &status.conditions)
    }
}

impl Stored for ConsumerGroup {
    const KIND: Kind = Kind::ConsumerGroup;

    fn store(stores: &Stores) -> &Store<Guarded<Self>> {
        &stores.consumer_groups
    }

    fn conditions(&self) -> &[Condition] {
        self.status
            .as_ref()
            .map_or(&[], |status| &status.conditions)
    }
}

impl Stored for User {
    const KIND: Kind = Kind::User;

    fn store(stores: &Stores) -> &Store<Guarded<Self>> {
        &stores.users
    }

    fn conditions(&self) -> &[Condition] {
        self.status
            .as_ref()
            .map_or(&[], |status| &status.conditions)
    }
}

impl Stored for AclPolicy {
    const KIND: Kind = Kind::AclPolicy;

    fn store(stores: &Stores) -> &Store<Guarded<Self>> {
        &stores.acl_policies
    }

    fn conditions(&self) -> &[Condition] {
        self.status
            .as_ref()
            .map_or(&[], |status| &status.conditions)
    }
}

/// Of the objects with one name, the lowest manages it.
pub(crate) fn rank<K: Declared>(object: &K) -> (bool, Option<Time>, Option<String>) {
    (
        object.needs_grant(),
        object.creation_timestamp(),
        object.uid(),
    )
}

/// The cluster owner's `selected` objects, without those that are being deleted or have lost a name conflict.
pub(crate) fn in_force<K: Stored>(
    handle: ClusterHandle<'_>,
    selected: impl Fn(&K) -> bool,
) -> Vec<K> {
    let mut all = objects(handle, None, |object: &K| !object.needs_grant());
    let mut names = HashSet::new();
    all.retain(|object| {
        K::KIND == Kind::AclPolicy || names.insert(object.stored_name().to_owned())
    });
    all.retain(|object| object.meta().deletion_timestamp.is_none() && selected(object));
    all
}

/// The `selected` objects in any namespace that name the cluster, and `name` on its brokers, by [`rank`].
pub(crate) fn objects<K: Stored>(
    handle: ClusterHandle<'_>,
    name: Option<&str>,
    selected: impl Fn(&K) -> bool,
) -> Vec<K> {
    let mut key = vec![handle.namespace(), handle.build().names().cluster()];
    key.extend(name);
    let all = K::store(&handle.context.stores).under(&key);
    let all = all.iter().filter_map(|object| object.0.as_ref().ok());
    let mut all: Vec<K> = all.filter(|object| selected(object)).cloned().collect();
    all.sort_by_cached_key(rank);
    all
}
