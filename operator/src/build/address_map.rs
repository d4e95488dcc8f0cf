//! The map that lets a cluster's own pods bypass the load balancers of its first listener.
//!
//! **Invariant:** servers mount it only with internal TLS, so an operator upgrade restarts no pod. A broker that
//! is not in the map yet is reached at its advertised address.

use super::pod::{attach, config_volume};
use super::security::variable;
use super::{Build, Names, Object};
use k8s_openapi::api::core::v1::PodTemplateSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use rmq_net::dial::ADDRESS_MAP_VARIABLE;
use rmq_operator_api::{AdvertisedFrom, ListenerType};

/// Key in the ConfigMap.
pub(crate) const FILE: &str = "brokers";
const VOLUME: &str = "rocketmq-addresses";
const DIR: &str = "/etc/rocketmq-addresses";

impl Names<'_> {
    pub(crate) fn address_map(self) -> String {
        format!("{}-addresses", self.cluster())
    }
}

impl Build<'_> {
    /// Whether brokers advertise a load balancer or an outside name. The address of a node or a pod is direct already.
    fn advertises_outside(&self) -> bool {
        self.listener()
            .is_some_and(|listener| match listener.advertised_from() {
                AdvertisedFrom::Service => listener.kind == ListenerType::LoadBalancer,
                AdvertisedFrom::Template => listener.kind != ListenerType::Internal,
                AdvertisedFrom::PodIP | AdvertisedFrom::HostIP | AdvertisedFrom::Annotation => {
                    false
                }
            })
    }

    /// The ConfigMap, if the cluster needs one.
    pub(crate) fn address_map(
        &self,
        owner: &OwnerReference,
        text: impl FnOnce() -> String,
    ) -> Option<Object> {
        self.advertises_outside().then(|| {
            let (name, files) = (self.names().address_map(), [(FILE.to_owned(), text())]);
            self.config_map(name, self.cluster_labels(), files, owner)
        })
    }

    pub(super) fn mount_address_map(&self, template: &mut PodTemplateSpec) {
        let Some(pod) = template.spec.as_mut().filter(|_| self.advertises_outside()) else {
            return;
        };
        let volume = config_volume(VOLUME, self.names().address_map(), Some(true));
        let env = [variable(ADDRESS_MAP_VARIABLE, format!("{DIR}/{FILE}"))];
        attach(pod, volume, DIR, &env);
    }
}
