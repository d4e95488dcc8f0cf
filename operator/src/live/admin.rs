//! The client with which the operator reaches a cluster's servers.

use super::address_map;
use super::objects::ClusterHandle;
use super::secret::{SecretError, StoredSecret, now};
use crate::runtime::context::key;
use crate::security::certificates::Material;
use rmq_admin::AdminClient;
use rmq_operator_api::LinkStage;

impl ClusterHandle<'_> {
    /// The client for the cluster's servers, with the identity that was loaded last.
    pub(crate) fn admin(self) -> AdminClient {
        let addresses = self.build().names().name_server_addresses();
        self.context.admin.of(
            &key(self.cluster),
            &addresses,
            self.dials_tls(),
            address_map::published(self),
        )
    }

    /// As [`Self::admin`], for loops that may run before the cluster's first reconcile has loaded the identity.
    pub(crate) async fn identified_admin(self) -> AdminClient {
        if self.dials_tls()
            && self.context.admin.identity(&key(self.cluster)).is_none()
            && let Err(error) = Box::pin(load_identity(self, now())).await
        {
            tracing::warn!(%error, "cannot load the operator's certificate");
        }
        self.admin()
    }

    fn dials_tls(self) -> bool {
        self.build().stage().links >= LinkStage::Dial
    }
}

/// Reads the servers' Secret and makes it the operator's own identity toward the cluster.
pub(crate) async fn load_identity(
    handle: ClusterHandle<'_>,
    now: i64,
) -> Result<(StoredSecret<'_>, Option<Material>), SecretError> {
    let names = handle.build().names();
    let secret = StoredSecret::read(handle, names.peer_secret()).await?;
    let material = Material::read(&secret.files(), &names.peer_name(), now).ok();
    if let Some(material) = &material {
        identify(handle, &secret, material)?;
    }
    Ok((secret, material))
}

fn identify(
    handle: ClusterHandle<'_>,
    secret: &StoredSecret<'_>,
    material: &Material,
) -> Result<(), SecretError> {
    let peer_name = handle.build().names().peer_name();
    let identified = handle
        .context
        .admin
        .identify(&key(handle.cluster), secret.version(), || {
            material.peer(&peer_name)
        });
    identified.map_err(|error| secret.unusable(error))
}
