//! Compares a cluster's Secrets with what they should hold, whether the operator's CA or cert-manager issues them.
//! Nothing is written here: `observe` reports the result, and `execute` applies it.
//!
//! **Invariant:** pods mount a copy of what was issued, which follows by one safe step per reconcile. A new CA, a
//! new issuer and a plain renewal are therefore the same procedure, and none restarts a pod. A CA that
//! is lost while it is in use is never replaced without a warning.

use super::accounts::{admins_update, users_key_update};
use super::admin::load_identity;
use super::objects::ClusterHandle;
use super::secret::{SecretError, SecretUpdate, StoredSecret, now, time};
use super::servers::Servers;
use crate::build::Object;
use crate::model::units::timestamp;
use crate::model::{self, Consent, SecuritySeen};
use crate::security::certificates::{Change, Files, Material, has_ca, lost_ca_deadline, renew};
use crate::security::files::CA_CERT;
use kube::{Resource as _, ResourceExt as _};
use rmq_operator_api::keys::ANNOTATION_ROTATE_CA;
use rmq_operator_api::{AccessControl, EventReason};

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
        // A lost CA must not keep the passwords of super users from changing.
        let certificates = Box::pin(self.compare_certificates(handle, seen, now())).await;
        let accounts = Box::pin(self.compare_accounts(handle, seen)).await;
        certificates.and(accounts)
    }

    async fn compare_accounts(
        &mut self,
        handle: ClusterHandle<'a>,
        seen: &SecuritySeen,
    ) -> Result<(), SecretError> {
        let access_control = seen.status.stage.access_control;
        if access_control.max(seen.target.access_control) != AccessControl::Disabled {
            let is_in_use = seen.status.verified && access_control != AccessControl::Disabled;
            self.updates.extend(admins_update(handle).await?);
            self.updates
                .extend(users_key_update(handle, is_in_use).await?);
        }
        Ok(())
    }

    async fn compare_certificates(
        &mut self,
        handle: ClusterHandle<'a>,
        seen: &SecuritySeen,
        now: i64,
    ) -> Result<(), SecretError> {
        let build = handle.build();
        let (mounted, installed) = load_identity(handle, now).await?;
        self.installed.clone_from(&installed);
        let issued = match Box::pin(self.issued(handle, seen, now)).await {
            Ok(issued) => issued,
            Err(error) => {
                if let Some(material) = &installed {
                    self.publish(handle, material).await?;
                }
                return Err(error);
            }
        };
        // Without a usable certificate no handshake succeeds anyway, so there is nothing to keep working.
        let mut material = installed.unwrap_or_else(|| issued.clone());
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

        self.publish(handle, &material).await?;
        let mut files = material.files();
        files.extend(published_at.map(|since| (PUBLISHED_AT.to_owned(), since.to_string())));
        let is_first = !mounted.exists() && !seen.status.verified;
        let owner = handle.cluster.controller_owner_ref(&());
        if let Some(update) = mounted.into_update(files, owner)? {
            let overlap_end = published_at.map(|since| material.overlap_end(since, overlap));
            let event = self.announcement(handle, seen, &material, overlap_end);
            self.updates.push(SecretUpdate {
                refreshes_pods: true,
                event: (!is_first).then_some(event),
                ..update
            });
        }
        self.waiting = is_due.then(|| format!("the servers are loading new certificates{refusal}"));
        Ok(())
    }

    /// Gives clients the CAs of `material`.
    async fn publish(
        &mut self,
        handle: ClusterHandle<'a>,
        material: &Material,
    ) -> Result<(), SecretError> {
        let public = StoredSecret::read(handle, handle.build().names().ca_cert_secret()).await?;
        let bundle = Files::from([(CA_CERT.to_owned(), material.bundle())]);
        let owner = handle.cluster.controller_owner_ref(&());
        self.updates.extend(public.into_update(bundle, owner)?);
        Ok(())
    }

    /// The material that the servers should end up with.
    async fn issued(
        &mut self,
        handle: ClusterHandle<'a>,
        seen: &SecuritySeen,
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
        let was_in_use = seen.status.verified
            && self
                .installed
                .as_ref()
                .is_none_or(Material::is_from_operator);
        let is_lost = was_in_use && !has_ca(&files);
        if is_lost && let Some(deadline) = self.awaits_lost_ca(handle, seen, now) {
            return Err(SecretError::LostCa {
                name: secret.name().to_owned(),
                replaced_at: time(deadline).0.to_string(),
            });
        }
        if let Some(token) = handle.cluster.annotations().get(ANNOTATION_ROTATE_CA)
            && files.get(ROTATION) != Some(token)
        {
            files = Files::from([(ROTATION.to_owned(), token.clone())]);
        }
        renew(&mut files, &spec, &build.certificate_names(), now)
            .map_err(|error| secret.unusable(error))?;
        let material = Material::read(&files, &peer_name, now).map_err(|why| secret.unusable(why));
        let event = is_lost.then(|| {
            let text = format!(
                "Secret {} had lost its CA, and has a new one: clients must load it from Secret {}",
                secret.name(),
                build.names().ca_cert_secret()
            );
            (EventReason::CaReplaced, text)
        });
        let update = secret.into_update(files, owner)?;
        self.updates
            .extend(update.map(|update| SecretUpdate { event, ..update }));
        material
    }

    /// Until when a person may restore the lost CA; none if it is replaced now. A cluster whose servers neither run
    /// nor can start would only stay down meanwhile.
    fn awaits_lost_ca(
        &self,
        handle: ClusterHandle<'_>,
        seen: &SecuritySeen,
        now: i64,
    ) -> Option<i64> {
        let (expires_at, trusted) = match &self.installed {
            Some(material) => (material.expires_at(), material.ca_fingerprints()),
            None if Servers::of(handle).any_presents_certificate() => {
                let expiry = timestamp(seen.status.certificate_expires_at.as_ref()?);
                let trusted = seen.status.trusted_cas.iter().cloned().collect();
                (expiry.millis() / 1000, trusted)
            }
            None => return None,
        };
        let deadline = lost_ca_deadline(&handle.build().security().certificates, expires_at);
        let change = model::Change::ReplaceCa { trusted };
        let is_approved = Consent::of_cluster(handle.cluster).approves(&change);
        (now < deadline && !is_approved).then_some(deadline)
    }

    /// The event for giving the servers `material`.
    fn announcement(
        &self,
        handle: ClusterHandle<'_>,
        seen: &SecuritySeen,
        material: &Material,
        overlap_end: Option<i64>,
    ) -> (EventReason, String) {
        let names = handle.build().names();
        let trusted = material.ca_fingerprints();
        let mut before = seen.status.trusted_cas.iter();
        if self.installed.is_none() && before.any(|ca| !trusted.contains(ca)) {
            let text = format!(
                "Secret {} was lost or unusable, so the servers get another CA without an overlap: clients must \
                 load it from Secret {} now",
                names.peer_secret(),
                names.ca_cert_secret()
            );
            return (EventReason::CaReplaced, text);
        }
        let text = match overlap_end {
            Some(end) => format!(
                "Secret {} has a new CA: clients must trust it by {}",
                names.ca_cert_secret(),
                time(end).0
            ),
            None => format!(
                "the servers' certificate is valid until {}; trusted CAs: {}",
                time(material.expires_at()).0,
                trusted.len()
            ),
        };
        (EventReason::CertificatesChanged, text)
    }
}
