//! The container of one node. It joins the cluster by itself, with the scripts of `e2e/kubernetes-node/start`.
//!
//! **Invariant:** `testcontainers` removes the container with its volume, also if it fails to start.

use crate::cluster::Cluster;
use anyhow::Context as _;
use std::path::Path;
use std::time::Duration;
use testcontainers::core::{CgroupnsMode, Mount};
use testcontainers::runners::AsyncRunner as _;
use testcontainers::{ContainerAsync, GenericImage, ImageExt as _};

const START: Duration = Duration::from_mins(5);
/// Everything waits for the API server, so it gets twice a worker's share of busy cores.
const CONTROL_PLANE_CPU_SHARES: i64 = 2048;
const VOLUME: &str = "/var";

pub(crate) type Node = ContainerAsync<GenericImage>;

pub(crate) async fn start(cluster: &Cluster, number: usize) -> anyhow::Result<Node> {
    let name = cluster.node_name(number);
    let (role, cpu_shares) = match number {
        0 => ("control-plane", Some(CONTROL_PLANE_CPU_SHARES)),
        _ => ("worker", None),
    };
    let labels = cluster.labels();
    let mut request = image(&cluster.image)
        .with_entrypoint("/bin/sh")
        .with_cmd(["/kind/node-start"])
        .with_container_name(&name)
        .with_hostname(&name)
        .with_network(&cluster.name)
        .with_labels(labels.clone())
        .with_privileged(true)
        .with_cgroupns_mode(CgroupnsMode::Private)
        .with_mount(Mount::tmpfs_mount("/run"))
        .with_mount(Mount::tmpfs_mount("/tmp"))
        // Containerd cannot work on an overlay. The volume has no name, so it goes with the container.
        .with_mount(Mount::volume_mount("", VOLUME))
        .with_env_var("CLUSTER_ROLE", role)
        .with_env_var("CLUSTER_IP_FAMILY", &cluster.ip_family)
        .with_env_var("CLUSTER_SERVER", cluster.node_name(0))
        .with_startup_timeout(START)
        .with_host_config_modifier(move |host| {
            host.cpu_shares = cpu_shares;
            host.publish_all_ports = Some(false);
            let mounts = host.mounts.iter_mut().flatten();
            for mount in mounts.filter(|mount| mount.target.as_deref() == Some(VOLUME)) {
                mount.volume_options.get_or_insert_default().labels = Some(labels.clone().into());
            }
        });
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../kubernetes-node");
    for file in folder.join("start").read_dir()? {
        let file = file?;
        let inside = format!("/kind/{}", file.file_name().display());
        request = request.with_copy_to(inside, file.path());
    }
    let request = request.with_copy_to("/kind/Corefile", folder.join("image/Corefile"));
    let started = request.start().await;
    started.with_context(|| format!("cannot start node {name}"))
}

/// The library joins both parts with a colon again, so a digest passes too.
fn image(reference: &str) -> GenericImage {
    match reference.rsplit_once(':') {
        Some((name, tag)) if !tag.contains('/') => GenericImage::new(name, tag),
        _ => GenericImage::new(reference, "latest"),
    }
}
