//! Compares a cluster's Secrets with what they should hold, whether the operator's CA or cert-manager issues them.
//! Nothing is written here: `observe` reports the result, and `execute` applies it.
//!
//! **Invariant:** pods mount a copy of what was issued, which follows by one safe step per reconcile. A new CA, a
//! new issuer and a plain renewal are therefore the same procedure, and none restarts a pod.

use super::accounts::{admins_update, users_key_update};
use super::admin::load_identity;
use super::objects::ClusterHandle;
use super::secret::{SecretError, SecretUpdate, StoredSecret, now, time};
use super::servers::Servers;
use crate::build::Object;
use crate::model::SecuritySeen;
use crate::security::certificates::{Change, Files, Material, renew};
use crate::security::files::CA_CERT;
use kube::{Resource as _, ResourceExt as _};
use rmq_operator_api::AccessControl;
use rmq_operator_api::keys::ANNOTATION_ROTATE_CA;

/// Key in the CA's Secret: the last value of [`ANNOTATION_ROTATE_CA`] that was acted on.
const ROTATION: &str = "rotation";
/// Key in the servers' Secret, during an overlap: when the new CA was published.
const PUBLISHED_AT: &str = "publishedAt";

/// The state of a cluster's Secrets.
#[derive(Default)]
pub(crate) struct Secrets<'a> {
    /// The request to cert-manager, if it is missing or differs.
    pub(crate) certificate: Option<Object>,
    /// The writes that are due. Each may depend on those before it.
    pub(crate) updates: Vec<SecretUpdate<'a>>,
    /// What the servers mount now.
    pub(crate) installed: Option<Material>,
    /// What its next change waits for. The overlap for clients does not count, because it may last for days.
    pub(crate) waiting: Option<String>,
    /// Why the remaining Secrets could not be compared.
    pub(crate) error: Option<SecretError>,
}

impl<'a> Secrets<'a> {
    pub(crate) async fn compare(handle: ClusterHandle<'a>, seen: &SecuritySeen) -> Self {
        let mut secrets = Self::default();
        secrets.error = Box::pin(secrets.compare_all(handle, seen)).await.err();
        secrets
    }

    async fn compare_all(
        &mut self,
        handle: ClusterHandle<'a>,
        seen: &SecuritySeen,
    ) -> Result<(), SecretError> {
        if !handle.context.stores.supports_security() {
            return Err(SecretError::NotInstalled);
        }
        Box::pin(self.compare_certificates(handle, now())).await?;
        let access_control = seen.status.stage.access_control;
        if access_control.max(seen.target.access_control) != AccessControl::Disabled {
            let is_in_use = seen.status.verified && access_control != AccessControl::Disabled;
            self.updates
                .extend(users_key_update(handle, is_in_use).await?);
            self.updates.extend(admins_update(handle).await?);
        }
        Ok(())
    }

    async fn compare_certificates(
        &mut self,
        handle: ClusterHandle<'a>,
        now: i64,
    ) -> Result<(), SecretError> {
        let build = handle.build();
        let (mounted, installed) = load_identity(handle, now).await?;
        let issued = Box::pin(self.issued(handle, now)).await?;
        // Without a usable certificate no handshake succeeds anyway, so there is nothing to keep working.
        let mut material = installed.clone().unwrap_or_else(|| issued.clone());
        let mut published_at = mounted
            .files()
            .get(PUBLISHED_AT)
            .and_then(|text| text.parse().ok());
        let overlap = build.security().certificates.ca_overlap.get();
        let overlaps = published_at.is_some_and(|since| now < material.overlap_end(since, overlap));
        let change = material.change_toward(&issued);
        let is_due = change.is_some() && !overlaps;
        let mut refusal = String::new();
        match change {
            None => published_at = None,
            Some(Change::Trust(next)) => {
                material = next;
                published_at = Some(now);
            }
            Some(Change::Present(_)) if overlaps => {}
            // If the operator can connect with the next material, so can the first server that loads it.
            Some(Change::Present(next) | Change::Retire(next)) => {
                let tls = next
                    .peer(&build.names().peer_name())
                    .map_err(|error| mounted.unusable(error))?;
                match Servers::of(handle).handshake(&tls).await {
                    Ok(_) => {
                        material = next;
                        published_at = None;
                    }
                    Err(why) => refusal = format!(" ({why})"),
                }
            }
        }

        let owner = handle.cluster.controller_owner_ref(&());
        let public = StoredSecret::read(handle, build.names().ca_cert_secret()).await?;
        let bundle = Files::from([(CA_CERT.to_owned(), material.bundle())]);
        self.updates
            .extend(public.into_update(bundle, owner.clone())?);
        let mut files = material.files();
        files.extend(published_at.map(|since| (PUBLISHED_AT.to_owned(), since.to_string())));
        if let Some(update) = mounted.into_update(files, owner)? {
            let overlap_end = published_at.map(|since| material.overlap_end(since, overlap));
            self.updates.push(SecretUpdate {
                refreshes_pods: true,
                event: Some(announcement(handle, &material, overlap_end)),
                ..update
            });
        }
        self.installed = installed;
        self.waiting = is_due.then(|| format!("the servers are loading new certificates{refusal}"));
        Ok(())
    }

    /// The material that the servers should end up with.
    async fn issued(
        &mut self,
        handle: ClusterHandle<'a>,
        now: i64,
    ) -> Result<Material, SecretError> {
        let build = handle.build();
        let spec = build.security().certificates;
        let peer_name = build.names().peer_name();
        let owner = handle.cluster.controller_owner_ref(&());
        if let Some(issuer) = &spec.issuer_ref {
            let request = build.certificate(issuer, &owner.unwrap_or_default());
            let secret = StoredSecret::read(handle, request.name.clone()).await?;
            let writer = &handle.context.writer;
            // If it cannot be read, the attempt to apply it reports why.
            let is_applied = writer.is_applied(handle.namespace(), &request).await;
            if !is_applied.unwrap_or(false) {
                self.certificate = Some(request);
            }
            if !secret.exists() {
                return Err(secret.unusable(
                    "cert-manager has not issued it yet: see the Certificate of the same name",
                ));
            }
            return Material::read(&secret.files(), &peer_name, now)
                .map_err(|why| secret.unusable(why));
        }
        let secret = StoredSecret::read(handle, build.names().ca_secret()).await?;
        let mut files = secret.files();
        if let Some(token) = handle.cluster.annotations().get(ANNOTATION_ROTATE_CA)
            && files.get(ROTATION) != Some(token)
        {
            files = Files::from([(ROTATION.to_owned(), token.clone())]);
        }
        renew(&mut files, &spec, &build.certificate_names(), now)
            .map_err(|error| secret.unusable(error))?;
        let material = Material::read(&files, &peer_name, now).map_err(|why| secret.unusable(why));
        self.updates.extend(secret.into_update(files, owner)?);
        material
    }
}

fn announcement(
    handle: ClusterHandle<'_>,
    material: &Material,
    overlap_end: Option<i64>,
) -> String {
    match overlap_end {
        Some(end) => format!(
            "Secret {} has a new CA: clients must trust it by {}",
            handle.build().names().ca_cert_secret(),
            time(end).0
        ),
        None => format!(
            "the servers' certificate is valid until {}; trusted CAs: {}",
            time(material.expires_at()).0,
            material.ca_fingerprints().len()
        ),
    }
}
