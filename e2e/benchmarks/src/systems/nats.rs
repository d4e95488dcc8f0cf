//! Three NATS servers with JetStream.
//!
//! **Invariant:** clients and routes need TLS and a password. The load's client checks that for clients, and creates
//! the stream.

use super::Endpoints;
use super::servers::{MEMBERS, Servers, addresses};
use rmq_e2e::access::{APPLICATION, ROOT};
use rmq_e2e::cluster::project_root;
use rmq_e2e::process::output;
use std::path::PathBuf;
use std::process::Command;

const SERVER: &str = "github.com/nats-io/nats-server/v2@v2.15.3";

/// Builds the server and the client, and returns their folder.
pub(super) fn binaries() -> anyhow::Result<PathBuf> {
    let module = project_root().join("e2e/peers/nats");
    let binaries = module.join("target");
    for package in [SERVER, "./production"] {
        let mut go = Command::new("go");
        output(
            go.args(["install", package])
                .env("GOBIN", &binaries)
                .current_dir(&module),
        )?;
    }
    Ok(binaries)
}

pub(super) fn start(servers: &mut Servers) -> anyhow::Result<Endpoints> {
    let binaries = binaries()?;
    let listeners = addresses(MEMBERS)?;
    let routes = addresses(MEMBERS)?;
    let [certificate, key, ca] = ["tls.crt", "tls.key", "ca.crt"].map(|it| servers.file(it));
    let tls =
        format!(r#"tls {{ cert_file: "{certificate}", key_file: "{key}", ca_file: "{ca}" }}"#);
    let root = ROOT.user;
    let secret = ROOT.password;
    let user = APPLICATION.user;
    let password = APPLICATION.password;
    let peers = routes.iter();
    let peers: Vec<_> = peers
        .map(|it| format!(r#""nats://{root}:{secret}@{it}""#))
        .collect();
    for (id, (listener, route)) in listeners.iter().zip(&routes).enumerate() {
        let name = format!("nats-{id}");
        let conf = format!(
            r#"server_name: {name}
listen: "{listener}"
jetstream {{ store_dir: "{}" }}
{tls}
authorization {{ users: [{{
  user: {user}, password: "{password}"
  permissions: {{ publish: ["load", "$JS.>"], subscribe: ["_INBOX.>"] }}
}}] }}
cluster {{
  name: compared
  listen: "{route}"
  {tls}
  authorization {{ user: {root}, password: "{secret}" }}
  routes: [{}]
}}
"#,
            servers.file(&name),
            peers.join(", ")
        );
        let home = servers.home(&name, &conf)?;
        let mut command = Command::new(binaries.join("nats-server"));
        command.arg("-c").arg(home.join("server.conf"));
        servers.launch(&name, listener, command)?;
    }
    servers.await_ports(&listeners)?;
    Ok(Endpoints {
        bootstrap: listeners.join(","),
        ..Endpoints::default()
    })
}
