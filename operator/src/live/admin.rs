//! The client with which the operator reaches a cluster's servers.

use super::objects::Parts;
use super::secret::now;
use super::{address_map, certificates};
use crate::runtime::context::key;
use rmq_admin::AdminClient;
use rmq_operator_api::LinkStage;

impl Parts<'_> {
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
            && let Err(error) = Box::pin(certificates::load(self, now())).await
        {
            tracing::warn!(%error, "cannot load the operator's certificate");
        }
        self.admin()
    }

    fn dials_tls(self) -> bool {
        self.build().stage().links >= LinkStage::Dial
    }
}
