//! Clusters on which several promises are tried, one after the other: to make one costs more than most promises.
//!
//! **Invariant:** a promise holds on a new cluster, and after any of those before it in the list. So no two of one
//! stage make the same edit, and after a failure the next one gets a new cluster.

use super::super::cluster::KubeCluster;
use super::faults::TWO;
use super::replicas::{Group, SINGLE, SPEC, light};
use super::scale::SMALL;
use super::under_load::{of_three, opened};

/// Of [`WHOLE`].
pub(super) const WHOLE_SPEC: &str =
    "{brokers: {groups: 2, replicasPerGroup: 2, storage: {size: 1Gi}}}";

/// What such a cluster is made from.
pub(super) struct Stage {
    pub(super) name: &'static str,
    spec: fn() -> String,
    in_sync: &'static str,
}

impl Stage {
    /// Makes it.
    pub(super) fn up<'a>(&self, kube: &'a KubeCluster) -> anyhow::Result<Group<'a>> {
        Group::up_as(kube, self.name, (&(self.spec)(), self.in_sync))
    }
}

/// A pair with three controllers, while nothing else runs.
pub(super) const CALM: Stage = stage("calm", "2/2", || SPEC.to_owned());
/// A pair whose master is moved.
pub(super) const MOVED: Stage = stage("moved", "2/2", light);
/// A pair whose pods stay away.
pub(super) const HURT: Stage = stage("hurt", "2/2", || SPEC.to_owned());
/// A pair with one controller.
pub(super) const LIGHT: Stage = stage("light", "2/2", light);
/// Three of each kind, and two groups.
pub(super) const WHOLE: Stage = stage("whole", "3/3", || WHOLE_SPEC.to_owned());
/// A group of three that loses the control plane.
pub(super) const UNRULED: Stage = stage("unruled", "3/3", || opened(&of_three(), 30961));
/// Two single brokers, for edits and operations.
pub(super) const EDITED: Stage = stage("edited", SINGLE, || TWO.to_owned());
/// Two single brokers, for faults.
pub(super) const BROKEN: Stage = stage("broken", SINGLE, || TWO.to_owned());
/// Two single brokers, for timer messages and transactions.
pub(super) const PENDING: Stage = stage("pending", SINGLE, || TWO.to_owned());
/// Three NameServers and a broker.
pub(super) const GROWN: Stage = stage("grown", SINGLE, || SMALL.to_owned());
/// Three NameServers and two brokers.
pub(super) const SHRUNK: Stage =
    stage("shrunk", SINGLE, || SMALL.replace("groups: 1", "groups: 2"));
/// A NameServer and a broker.
pub(super) const ONE: Stage = stage("one", SINGLE, || {
    SMALL.replace("replicas: 3", "replicas: 1")
});
/// A pair with a proxy, TLS and access control.
pub(super) const SECURED: Stage = stage("guarded", "2/2", super::security::running::secured_spec);
/// A pair with one controller and a proxy.
pub(super) const PLATFORM: Stage = stage("platform", "2/2", with_proxy);

pub(super) fn with_proxy() -> String {
    light().replacen('{', "{proxy: {replicas: 1}, ", 1)
}

const fn stage(name: &'static str, in_sync: &'static str, spec: fn() -> String) -> Stage {
    Stage {
        name,
        spec,
        in_sync,
    }
}
