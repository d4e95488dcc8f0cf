//! Writes the objects of one component, and deletes those that it no longer has.

use crate::apply::{Applied, ApplyError, Class};
use crate::build::{Kind, Object};
use crate::live::addresses::in_file;
use crate::live::objects::ClusterHandle;
use crate::model::Component;
use crate::runtime::context::ReconcileError;
use kube::api::PropagationPolicy;
use kube::{Resource as _, ResourceExt as _};
use rmq_operator_api::AdvertisedFrom;
use serde_json::json;
use std::net::IpAddr;
use std::time::Duration;

/// Kubernetes tells that a Service is gone before it frees the address.
const FREED_WITHIN: Duration = Duration::from_secs(1);

impl ClusterHandle<'_> {
    /// Applies what is missing or differs, and removes what nobody wants any more.
    pub(crate) async fn apply(
        self,
        component: Component,
        drain: bool,
    ) -> Result<usize, ReconcileError> {
        let part = self.wanted(component, drain);
        let about = self.cluster.object_ref(&());
        // A Service that goes may hold the NodePort of one that comes.
        let (services, others): (Vec<_>, Vec<_>) = self
            .surplus(&part, &self.made())
            .into_iter()
            .partition(|(kind, ..)| *kind == Kind::Service);
        let mut writes = services.len() + others.len();
        self.remove(&services).await?;
        for object in &part.objects {
            let restored = match component {
                Component::Group(index) => Box::pin(restore(self, index, object)).await?,
                _ => None,
            };
            let applied = match restored {
                Some(applied) => applied,
                None => {
                    self.context
                        .ensure(self.namespace(), object, &about)
                        .await?
                }
            };
            writes += usize::from(applied != Applied::Unchanged);
        }
        self.remove(&others).await?;
        if let Some(missing) = part.missing {
            tracing::debug!(cluster = self.cluster.name_any(), %component, missing, "waiting for a dependency");
        }
        Ok(writes)
    }

    async fn remove(self, surplus: &[(Kind, String, String)]) -> Result<(), ReconcileError> {
        for (kind, name, uid) in surplus {
            let background = PropagationPolicy::Background;
            self.context
                .writer
                .delete(self.namespace(), *kind, name, uid, background)
                .await?;
        }
        Ok(())
    }
}

/// The address that the configuration files of group `index` have for a Service.
fn written_down(handle: ClusterHandle<'_>, index: i32, service: &str) -> Option<IpAddr> {
    let build = handle.build();
    let names = handle.build().names();
    let inside = build.advertised_from() == AdvertisedFrom::Service && !build.is_balanced();
    let (pod, key) = (0..handle.members(index)).find_map(|ordinal| {
        let pod = names.broker_pod(index, ordinal);
        if service == names.broker_pod_replication(index, ordinal) {
            Some((pod, "brokerIP2"))
        } else {
            (inside && service == pod).then_some((pod, "brokerIP1"))
        }
    })?;
    in_file(handle, index, &pod, key)?.parse().ok()
}

/// Makes a deleted Service of group `index` anew at the address that it had; none if `object` is no such
/// Service, or if that address has been refused for [`FREED_WITHIN`]. Until then the error brings another pass.
async fn restore(
    handle: ClusterHandle<'_>,
    index: i32,
    object: &Object,
) -> Result<Option<Applied>, ApplyError> {
    let context = handle.context;
    let namespace = handle.namespace();

    if object.kind != Kind::Service || handle.service(&object.name).is_some() {
        return Ok(None);
    }
    let Some(address) = written_down(handle, index, &object.name) else {
        return Ok(None);
    };
    // The hash stays that of the Service as it is built, which is then found to be the same.
    let mut placed = object.clone();
    placed.value["spec"]["clusterIP"] = json!(address.to_string());
    let about = handle.cluster.object_ref(&());
    let (refusals, name) = (&context.refused_addresses, object.name.clone());
    match context.ensure(namespace, &placed, &about).await {
        Ok(applied) => {
            refusals.forget(&name, address);
            Ok(Some(applied))
        }
        Err(error) if error.class() != Class::Permanent => Err(error),
        Err(_) if refusals.note(&name, address) < FREED_WITHIN => {
            Err(ApplyError::AddressHeld { name, address })
        }
        Err(error) => {
            tracing::warn!(%address, %error, "the API server rejected the Service's previous address");
            Ok(None)
        }
    }
}
