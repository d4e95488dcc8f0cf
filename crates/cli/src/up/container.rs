//! What `up --container` adds: the container's address, and one health check for all its servers.
//!
//! **Invariant:** the check passes only after the manifest's objects were applied, and while every server is ready.

use crate::say::say;
use axum::{Router, http::StatusCode, routing::get};
use rmq_http::{GetOptions, ServeOptions};
use rmq_up::LocalCluster;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _};
use std::path::PathBuf;
use tokio::{net::TcpListener, task::JoinSet};

const HEALTH_PORT: u16 = 5556;

/// The address of the container's host name, which the engine writes into `/etc/hosts`.
pub(super) fn address() -> Option<IpAddr> {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let found = (name.trim(), 0).to_socket_addrs().into_iter().flatten();
    let ip = found.map(|it| it.ip()).min_by_key(IpAddr::is_ipv6);
    if ip.is_none() {
        say!("note: the host name has no address; for clients in other containers, set --host");
    }
    ip
}

/// Undoes `admin advertise`, because an earlier run's mapped port may now lead to another container.
pub(super) fn forget_advertised(stores: &[PathBuf]) -> std::io::Result<()> {
    for store in stores {
        let path = store
            .join("config")
            .join(rmq_broker::config::OVERRIDES_FILE);
        if let Some(text) = rmq_files::if_present(std::fs::read_to_string(&path))? {
            // The line stays as a comment, since a broker takes an empty file for a damaged one.
            let text = format!("\n{text}").replace("\nadvertisedListeners=", "\n# ");
            rmq_files::replace(&path, text.trim_start().as_bytes())?;
        }
    }
    Ok(())
}

/// Serves `/readyz` until the tasks are dropped.
pub(super) fn serve_health(cluster: &LocalCluster, is_applied: bool, tasks: &mut JoinSet<()>) {
    let states = cluster.states().into_iter();
    let servers: Vec<_> = states
        .filter_map(|(plan, state)| Some((plan.name.clone(), state.health?)))
        .collect();
    let router = Router::new().route("/readyz", get(move || check(servers.clone(), is_applied)));
    match rmq_net::listen((Ipv4Addr::UNSPECIFIED, HEALTH_PORT).into())
        .and_then(TcpListener::from_std)
    {
        Ok(listener) => {
            tasks.spawn(rmq_http::serve(listener, router, ServeOptions::default()));
        }
        Err(error) => say!("warning: cannot serve the health check on port {HEALTH_PORT}: {error}"),
    }
}

async fn check(servers: Vec<(String, SocketAddr)>, is_applied: bool) -> (StatusCode, String) {
    if !is_applied {
        let why = "a part of the manifest was not applied; see the container's log";
        return (StatusCode::SERVICE_UNAVAILABLE, why.to_owned());
    }
    for (name, health) in servers {
        let url = format!("http://{health}/readyz");
        let answer = rmq_http::get(&url, &GetOptions::default()).await;
        if !answer.is_ok_and(|it| it.status.is_success()) {
            return (
                StatusCode::SERVICE_UNAVAILABLE,
                format!("{name} is not ready"),
            );
        }
    }
    (StatusCode::OK, "ok".to_owned())
}
