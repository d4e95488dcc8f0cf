//! When a manifest is on hold: it is invalid, its version cannot follow the one that runs, or either is too old.

use super::{Desired, Observed, PodSeen};
use rmq_operator_api::{OLDEST_VERSION, is_downgrade};
use std::fmt;

/// A server that is older than [`OLDEST_VERSION`]. It is displayed with the remedies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OldServer {
    /// The kind and name of its pod, or of the workload that would create one.
    pub object: String,
    /// Its version.
    pub version: String,
}

impl fmt::Display for OldServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { object, version } = self;
        write!(
            f,
            "{object} runs {version}, and this operator leaves a cluster below {OLDEST_VERSION} as it runs: \
             upgrade it to {OLDEST_VERSION} with the operator of {OLDEST_VERSION}, or stop it with \
             operation.hibernated and start it with a newer spec.version"
        )
    }
}

/// Why the servers or the manifest are too old for the operator, if so.
pub(crate) fn too_old(desired: &Desired) -> Option<String> {
    match &desired.old_server {
        Some(OldServer { object, version }) if desired.stops_old_servers() => Some(format!(
            "{object} runs {version}, which is older than {OLDEST_VERSION}: the cluster can start with a \
             newer spec.version once operation.hibernated has stopped all its pods"
        )),
        Some(server) => Some(server.to_string()),
        None => desired.old_manifest.clone(),
    }
}

/// Why nothing of the manifest is carried out, if so.
pub(crate) fn held(observed: &Observed, desired: &Desired) -> Option<String> {
    let version = &desired.version;
    if desired.faulty {
        return Some("the manifest cannot be applied".to_owned());
    }
    if desired.old_server.is_some() {
        return too_old(desired);
    }
    let operator = desired.operator_version.as_ref();
    if let Some(operator) = operator.filter(|operator| is_downgrade(version, operator)) {
        return Some(format!(
            "version {version} is newer than this operator, {operator}: upgrade the operator first"
        ));
    }
    let older = newer_version(observed, desired).map(|running| {
        format!(
            "version {version} is older than the running version {running} and may be unable \
                 to read its files: set spec.version to {running} or newer"
        )
    });
    older
        .or_else(|| too_old(desired))
        .or_else(|| desired.unreadable_state.clone())
}

/// The version that all pods run, if the one asked for cannot follow it. While only some pods have
/// been updated the way back is open, and so it is while none of the new ones ever served.
fn newer_version<'a>(observed: &'a Observed, desired: &'a Desired) -> Option<&'a str> {
    let last = desired.last_version.as_deref();
    let pods = observed.groups.values().flat_map(|group| &group.pods);
    let mut versions = pods.clone().map(|pod| pod.version.as_deref());
    let running = match versions.next() {
        Some(first) => first
            .filter(|_| versions.all(|version| version == first))
            .filter(|first| last == Some(first) || pods.clone().any(PodSeen::is_healthy)),
        // They sleep, or the only one was deleted a moment ago; their files are there.
        None if observed.opened_once() => last,
        None => None,
    };
    running.filter(|running| is_downgrade(running, &desired.version))
}
