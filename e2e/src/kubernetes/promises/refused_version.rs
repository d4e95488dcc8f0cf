//! A version that cannot follow the one that runs, and one that the operator does not know.
//!
//! **Invariant:** it is refused with its reason, and no pod changes.

use super::super::Found;
use super::super::rocketmq::{CHANGE, condition};
use super::replicas::Group;
use rmq_types::build::VERSION;

pub(super) fn check(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let before = cluster.pods()?;
    for (version, refusal) in [
        ("0.0.9", ("False", "DowngradeForbidden")),
        ("999.0.0", ("Unknown", "UnknownVersion")),
    ] {
        cluster.set_version(version)?;
        let object = cluster.until(CHANGE, "the status refuses the version", |object| {
            condition(object, "VersionSupported") == refusal
        })?;
        let reason = object["status"]["waitingOn"]["reason"].as_str();
        let reason = reason.unwrap_or_default();
        anyhow::ensure!(
            reason.contains(VERSION) && reason.contains(version),
            "the reason names no version: {reason:?}"
        );
        anyhow::ensure!(cluster.pods()? == before, "{:?}", cluster.pods()?);
    }
    cluster.set_version(VERSION)?;
    cluster.until_ready(CHANGE)?;
    anyhow::ensure!(cluster.pods()? == before, "{:?}", cluster.pods()?);
    Ok(String::new())
}
