//! The cache of one watched kind, indexed by cluster and by the name on its brokers.
//!
//! **Invariant:** finding a cluster's objects does not depend on how many other clusters there are. Index and
//! objects change under one lock, because a reconcile takes a missing object for a deleted one.

use super::guarded::Guarded;
use crate::teams::Declared;
use itertools::Itertools as _;
use kube::runtime::reflector::{self, ObjectRef};
use kube::runtime::watcher::Event;
use kube::{Resource, ResourceExt as _};
use parking_lot::Mutex;
use rmq_operator_api::keys::LABEL_CLUSTER;
use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A kind that can be cached.
pub(crate) trait Cached: Resource<DynamicType = ()> + Clone + 'static {}

impl<K: Resource<DynamicType = ()> + Clone + 'static> Cached for K {}

/// Finds the namespace and name of an object's cluster, and the name that the object has on its brokers, if any.
pub(crate) type ClusterOf<K> = fn(&K) -> Option<[&str; 3]>;

/// The [`ClusterOf`] of objects that the operator creates.
pub(crate) fn by_label<K: Resource>(object: &K) -> Option<[&str; 3]> {
    let cluster = object.labels().get(LABEL_CLUSTER)?.as_str();
    Some([object.meta().namespace.as_deref()?, cluster, ""])
}

/// What [`ClusterOf`] finds, and then the object's own namespace and name.
type Entry = [String; 5];

/// A reflector's store with the index.
#[derive(Clone)]
pub(crate) struct Store<K: Cached> {
    objects: reflector::Store<K>,
    index: Arc<Mutex<BTreeSet<Entry>>>,
    cluster_of: ClusterOf<K>,
    is_missing: Arc<AtomicBool>,
}

impl<K: Cached> Store<K> {
    /// An empty store, and the function that applies a watch's events to it. That returns the objects which an event
    /// may have changed, as they were and as they are: an edit can move an object from one cluster to another.
    pub(crate) fn watched(
        cluster_of: ClusterOf<K>,
    ) -> (Self, impl FnMut(&Event<K>) -> Vec<Arc<K>>) {
        let (objects, mut writer) = reflector::store();
        let store = Self {
            objects,
            index: Arc::default(),
            cluster_of,
            is_missing: Arc::default(),
        };
        (store.clone(), move |event: &Event<K>| {
            let before = store.concerned_by(event);
            store.apply(&mut writer, event);
            changed_first(before, store.concerned_by(event))
        })
    }

    /// A store that never changes.
    pub(crate) fn fixed(objects: impl IntoIterator<Item = K>, cluster_of: ClusterOf<K>) -> Self {
        let (store, mut apply) = Self::watched(cluster_of);
        apply(&Event::Init);
        for object in objects {
            apply(&Event::InitApply(object));
        }
        apply(&Event::InitDone);
        store
    }

    /// Whether the store is empty only because its kind is not installed or may not be listed.
    pub(crate) fn is_missing(&self) -> bool {
        self.is_missing.load(Ordering::Acquire)
    }

    pub(crate) fn set_missing(&self, is_missing: bool) {
        self.is_missing.store(is_missing, Ordering::Release);
    }

    /// An object as it was last seen.
    pub(crate) fn named(&self, namespace: &str, name: &str) -> Option<Arc<K>> {
        self.get(&ObjectRef::new(name).within(namespace))
    }

    /// The objects of one cluster, in the order of their names.
    pub(crate) fn of_cluster(&self, namespace: &str, cluster: &str) -> Vec<Arc<K>> {
        self.under(&[namespace, cluster])
    }

    /// The objects whose [`ClusterOf`] begins with `key`.
    pub(crate) fn under(&self, key: &[&str]) -> Vec<Arc<K>> {
        let first: Entry = std::array::from_fn(|at| key.get(at).copied().unwrap_or("").to_owned());
        self.index
            .lock()
            .range(first..)
            .take_while(|entry| entry[..key.len()] == *key)
            .filter_map(|[.., namespace, name]| self.named(namespace, name))
            .collect()
    }

    /// The objects of a list reach the store together at its end, where those that it lacks vanish.
    fn concerned_by(&self, event: &Event<K>) -> Vec<Arc<K>> {
        match event {
            Event::Apply(object) | Event::Delete(object) => {
                Vec::from_iter(self.get(&ObjectRef::from_obj(object)))
            }
            Event::InitDone => self.state(),
            Event::Init | Event::InitApply(_) => Vec::new(),
        }
    }

    fn apply(&self, writer: &mut reflector::store::Writer<K>, event: &Event<K>) {
        let mut index = self.index.lock();
        if let Event::Apply(object) | Event::Delete(object) = event
            && let Some(old) = self.get(&ObjectRef::from_obj(object))
            && let Some(entry) = self.entry(&old)
        {
            index.remove(&entry);
        }
        writer.apply_watcher_event(event);
        match event {
            Event::Apply(object) => index.extend(self.entry(object)),
            Event::InitDone => {
                *index = self
                    .state()
                    .iter()
                    .filter_map(|object| self.entry(object))
                    .collect();
            }
            Event::Init | Event::InitApply(_) | Event::Delete(_) => {}
        }
    }

    fn entry(&self, object: &K) -> Option<Entry> {
        let [home, cluster, stored] = (self.cluster_of)(object)?.map(str::to_owned);
        let (namespace, name) = (object.namespace()?, object.name_any());
        Some([home, cluster, stored, namespace, name])
    }
}

/// After a list, the few objects that have changed must not wait behind thousands that have not.
fn changed_first<K: Cached>(before: Vec<Arc<K>>, after: Vec<Arc<K>>) -> Vec<Arc<K>> {
    let version = |object: &Arc<K>| {
        (
            object.namespace(),
            object.name_any(),
            object.resource_version(),
        )
    };
    let counts = before.iter().chain(&after).map(version).counts();
    let mut all = before;
    all.extend(after);
    all.sort_by_cached_key(|object| {
        let version = version(object);
        (counts.get(&version).copied(), version)
    });
    all
}

impl<K: Cached> Store<Guarded<K>> {
    /// An object of one of our own kinds, if it parses.
    pub(crate) fn parsed(&self, namespace: &str, name: &str) -> Option<K> {
        self.named(namespace, name)?.0.as_ref().ok().cloned()
    }
}

impl<K: Cached> Deref for Store<K> {
    type Target = reflector::Store<K>;

    fn deref(&self) -> &Self::Target {
        &self.objects
    }
}

/// What the store of a [`Declared`] kind must be indexed by: users put no cluster label on their objects.
pub(crate) fn by_spec<K: Declared>(object: &Guarded<K>) -> Option<[&str; 3]> {
    let it = object.0.as_ref().ok()?;
    Some([it.cluster_namespace(), it.cluster_name(), it.stored_name()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::api::core::v1::ConfigMap;
    use proptest::prelude::*;

    fn map(name: &str, version: &str) -> ConfigMap {
        let mut object = ConfigMap::default();
        object.metadata.name = Some(name.to_owned());
        object.metadata.resource_version = Some(version.to_owned());
        object
    }

    #[test]
    fn a_list_touches_every_object_at_its_end_and_first_those_that_came_changed_or_vanished() {
        let (_store, mut apply) = Store::watched(by_label);
        for name in ["calm", "edited", "gone"] {
            apply(&Event::Apply(map(name, "1")));
        }
        assert!(apply(&Event::Init).is_empty());
        for object in [map("calm", "1"), map("edited", "2"), map("new", "3")] {
            assert!(apply(&Event::InitApply(object)).is_empty());
        }
        let touched = apply(&Event::InitDone);
        let names: Vec<_> = touched.iter().map(|it| it.name_any()).dedup().collect();
        assert_eq!(names, ["edited", "gone", "new", "calm"]);
    }

    proptest! {
        #[test]
        fn the_index_finds_what_a_scan_finds(
            events in prop::collection::vec((0..6_u8, 0..2_u8, 0..3_u8, 0..3_u8), 0..24),
        ) {
            let (store, mut apply) = Store::watched(by_label);
            for (kind, namespace, cluster, name) in events {
                let mut object = ConfigMap::default();
                object.metadata.namespace = Some(namespace.to_string());
                object.metadata.name = Some(name.to_string());
                object.labels_mut().insert(LABEL_CLUSTER.to_owned(), cluster.to_string());
                apply(&match kind {
                    0 => Event::Init,
                    1 => Event::InitApply(object),
                    2 => Event::InitDone,
                    3 => Event::Delete(object),
                    _ => Event::Apply(object),
                });
                let mut scan = store.state();
                prop_assert_eq!(store.index.lock().len(), scan.len());
                scan.retain(|one| one.namespace().unwrap() == "0" && one.labels()[LABEL_CLUSTER] == "1");
                scan.sort_by_key(|one| one.name_any());
                prop_assert_eq!(store.of_cluster("0", "1"), scan);
            }
        }
    }
}
