//! Removes the clusters that no fixture holds: one that was kept, and those whose fixture was itself killed.
//!
//! **Invariant:** a cluster whose fixture still runs is never touched.

use crate::cluster::{KEPT, OWNER_LABEL};
use crate::docker::docker;
use crate::network;
use std::path::Path;

/// `image` is any node image, for its iptables.
pub(crate) fn remove(image: &str) -> anyhow::Result<()> {
    for container in abandoned(&["ps", "--all"], "{{.ID}}")? {
        docker(&["rm", "--force", "--volumes", &container])?;
    }
    for name in abandoned(&["network", "ls"], "{{.Name}}")? {
        network::remove(&name, image)?;
    }
    Ok(())
}

/// The field of each object in a listing that has no owner.
fn abandoned(listing: &[&str], field: &str) -> anyhow::Result<Vec<String>> {
    let filter = format!("--filter=label={OWNER_LABEL}");
    let format = format!("--format={field} {{{{.Label \"{OWNER_LABEL}\"}}}}");
    let text = docker(&[listing, &[&filter, &format]].concat())?;
    let objects = text.lines().filter_map(|line| line.split_once(' '));
    let abandoned = objects.filter(|(_, owner)| is_gone(owner));
    Ok(abandoned.map(|(object, _)| object.to_owned()).collect())
}

fn is_gone(owner: &str) -> bool {
    // This process has created nothing yet, so what has its id is from an earlier process with the same one.
    let has_ended = |pid| pid == std::process::id() || !Path::new("/proc").join(owner).exists();
    owner == KEPT || owner.parse::<u32>().is_ok_and(has_ended)
}
