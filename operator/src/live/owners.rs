//! Collects the objects that manage something on a cluster's brokers, for its console.
//!
//! **Invariant:** an object that has lost a name conflict, or is being deleted, is no owner.

use super::declared::{Stored, in_force};
use super::objects::ClusterHandle;
use super::teams::granted_objects;
use crate::build::owners::{ObjectNames, OwnersFile};
use kube::ResourceExt as _;
use rmq_operator_api::{ConsumerGroup, Topic, User};

pub(crate) fn collect(handle: ClusterHandle<'_>) -> OwnersFile {
    OwnersFile {
        namespace: handle.namespace().to_owned(),
        topics: of_kind::<Topic>(handle),
        groups: of_kind::<ConsumerGroup>(handle),
        users: of_kind::<User>(handle),
        omitted: 0,
    }
}

fn of_kind<K: Stored>(handle: ClusterHandle<'_>) -> ObjectNames {
    let mut names = ObjectNames::new();
    for object in granted_objects::<K>(handle, |_| true) {
        let title = format!("{}/{}", object.own_namespace(), object.name_any());
        names.insert(object.stored_name().to_owned(), title);
    }
    for object in in_force::<K>(handle, |_| true) {
        names.insert(object.stored_name().to_owned(), object.name_any());
    }
    names
}
