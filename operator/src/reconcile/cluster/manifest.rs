//! Keeps the cluster's manifest in its archive, so that the bucket alone restores it.
//!
//! **Invariant:** only a manifest that is carried out is stored. A failure changes nothing for clients, and the next
//! reconcile tries again.

use crate::execute::Hands;
use crate::model::held;
use crate::observe::archive::master_address;
use crate::spec::archive_keys;
use futures::future::join_all;

pub(super) async fn store(hands: &Hands<'_>) {
    let Hands {
        parts,
        desired,
        observed,
    } = *hands;
    let uploads = &observed.archive.uploads;
    if !uploads.is_on() || desired.paused || held(observed, desired).is_some() {
        return;
    }
    let running = observed.groups.values().filter(|it| it.has_objects);
    let running: Vec<_> = running.map(|it| it.broker_name.clone()).collect();
    let text = match archive_keys::manifest(parts.cluster, &running) {
        Ok(text) => text,
        Err(error) => return tracing::warn!(error, "cannot write the manifest for the archive"),
    };
    let checksum = Some(crc32fast::hash(text.as_bytes()));
    let stale = (0..).zip(&uploads.groups).filter(|(_, group)| {
        (group.status()).is_some_and(|it| it.is_uploading && it.manifest_checksum != checksum)
    });
    let addresses: Vec<String> = stale
        .filter_map(|(index, _)| master_address(parts, observed, index).ok())
        .collect();
    let admin = hands.admin();
    let mut calls = Vec::new();
    for address in &addresses {
        calls.push(admin.put_archive_manifest(address, &text));
    }
    for error in join_all(calls).await.into_iter().filter_map(Result::err) {
        tracing::warn!(%error, "cannot give a master the manifest for the archive");
    }
}
