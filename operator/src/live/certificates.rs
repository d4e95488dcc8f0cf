//! Keeps the servers' certificate current, whether the operator's CA or cert-manager issues it.
//!
//! **Invariant:** pods mount a copy of what was issued, which follows by one safe step per reconcile. A new CA, a
//! new issuer and a plain renewal are therefore the same procedure, and none restarts a pod.

use super::objects::Parts;
use super::secret::{self, SecretError, StoredSecret};
use super::servers::Servers;
use crate::runtime::context::key;
use crate::security::certificates::{Change, Files, Material, renew};
use crate::security::files::CA_CERT;
use kube::{Resource as _, ResourceExt as _};
use rmq_operator_api::EventReason;
use rmq_operator_api::keys::ANNOTATION_ROTATE_CA;

/// Key in the CA's Secret: the last value of [`ANNOTATION_ROTATE_CA`] that was acted on.
const ROTATION: &str = "rotation";
/// Key in the servers' Secret, during an overlap: when the new CA was published.
const PUBLISHED_AT: &str = "publishedAt";

/// The servers' material after a reconcile.
pub(crate) struct Installed {
    pub(crate) material: Material,
    /// What the next step waits for. The overlap for clients does not count, because it may last for days.
    pub(crate) waiting: Option<String>,
}

/// Reads the servers' Secret and makes it the operator's own identity toward the cluster.
pub(crate) async fn load(
    parts: Parts<'_>,
    now: i64,
) -> Result<(StoredSecret<'_>, Option<Material>), SecretError> {
    let names = parts.build().names();
    let secret = StoredSecret::read(parts, names.peer_secret()).await?;
    let material = Material::read(&secret.files(), &names.peer_name(), now).ok();
    if let Some(material) = &material {
        identify(parts, &secret, material)?;
    }
    Ok((secret, material))
}

fn identify(
    parts: Parts<'_>,
    secret: &StoredSecret<'_>,
    material: &Material,
) -> Result<(), SecretError> {
    let peer_name = parts.build().names().peer_name();
    let identified = parts
        .context
        .admin
        .identify(&key(parts.cluster), secret.version(), || {
            material.peer(&peer_name)
        });
    identified.map_err(|error| secret.unusable(error))
}

pub(crate) async fn reconcile(
    parts: Parts<'_>,
    servers: &Servers<'_>,
    now: i64,
) -> Result<Installed, SecretError> {
    let (build, owner) = (parts.build(), parts.cluster.controller_owner_ref(&()));
    let (mut secret, current) = load(parts, now).await?;
    let wanted = Box::pin(issued(parts, now)).await?;
    let mut published_at = secret
        .files()
        .get(PUBLISHED_AT)
        .and_then(|text| text.parse().ok());
    // Without a usable certificate no handshake succeeds anyway, so there is nothing to keep working.
    let mut material = current.unwrap_or_else(|| wanted.clone());
    let overlap = build.security().certificates.ca_overlap.get();
    let overlaps = published_at.is_some_and(|since| now < material.overlap_end(since, overlap));
    let mut refusal = None;
    match material.change_toward(&wanted) {
        None => published_at = None,
        Some(Change::Trust(next)) => (material, published_at) = (next, Some(now)),
        Some(Change::Present(_)) if overlaps => {}
        // If the operator can connect with the next material, so can the first server that loads it.
        Some(Change::Present(next) | Change::Retire(next)) => {
            let tls = next
                .peer(&build.names().peer_name())
                .map_err(|error| secret.unusable(error))?;
            match servers.handshake(&tls).await {
                Ok(_) => (material, published_at) = (next, None),
                Err(why) => refusal = Some(why),
            }
        }
    }
    let mut public = StoredSecret::read(parts, build.names().ca_cert_secret()).await?;
    let bundle = Files::from([(CA_CERT.to_owned(), material.bundle())]);
    public.write(bundle, owner.clone()).await?;
    let mut files = material.files();
    files.extend(published_at.map(|at| (PUBLISHED_AT.to_owned(), at.to_string())));
    let overlap_end = published_at.map(|since| material.overlap_end(since, overlap));
    let is_due =
        material.change_toward(&wanted).is_some() && overlap_end.is_none_or(|end| end <= now);
    if secret.write(files, owner).await? {
        servers.refresh(&secret).await;
        announce(parts, &material, overlap_end).await;
    }
    identify(parts, &secret, &material)?;
    let waiting = is_due.then(|| {
        let detail = refusal.map(|why| format!(" ({why})")).unwrap_or_default();
        format!("the servers are loading new certificates{detail}")
    });
    Ok(Installed { material, waiting })
}

async fn announce(parts: Parts<'_>, material: &Material, overlap_end: Option<i64>) {
    let note = match overlap_end {
        Some(end) => format!(
            "Secret {} has a new CA: clients must trust it by {}",
            parts.build().names().ca_cert_secret(),
            secret::time(end).0
        ),
        None => format!(
            "the servers' certificate is valid until {}; trusted CAs: {}",
            secret::time(material.expires_at()).0,
            material.ca_fingerprints().len()
        ),
    };
    let about = parts.cluster.object_ref(&());
    parts
        .context
        .events
        .tell(&about, EventReason::CertificatesChanged, &note)
        .await;
}

/// The material that the servers should end up with.
async fn issued(parts: Parts<'_>, now: i64) -> Result<Material, SecretError> {
    let (build, cluster) = (parts.build(), parts.cluster);
    let (spec, owner) = (
        build.security().certificates,
        cluster.controller_owner_ref(&()),
    );
    let secret = if let Some(issuer) = &spec.issuer_ref {
        let request = build.certificate(issuer, &owner.unwrap_or_default());
        let applied = parts
            .context
            .ensure(parts.namespace(), &request, &cluster.object_ref(&()))
            .await;
        let secret = StoredSecret::read(parts, request.name).await?;
        applied.map_err(|error| {
            secret.unusable(format!(
                "cannot request it from cert-manager, which must be installed: {error}"
            ))
        })?;
        if !secret.exists() {
            return Err(secret.unusable(
                "cert-manager has not issued it yet: see the Certificate of the same name",
            ));
        }
        secret
    } else {
        let mut secret = StoredSecret::read(parts, build.names().ca_secret()).await?;
        let mut files = secret.files();
        if let Some(token) = cluster.annotations().get(ANNOTATION_ROTATE_CA)
            && files.get(ROTATION) != Some(token)
        {
            files = Files::from([(ROTATION.to_owned(), token.clone())]);
        }
        renew(&mut files, &spec, &build.certificate_names(), now)
            .map_err(|error| secret.unusable(error))?;
        secret.write(files, owner).await?;
        secret
    };
    Material::read(&secret.files(), &build.names().peer_name(), now)
        .map_err(|why| secret.unusable(why))
}
