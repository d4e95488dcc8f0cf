//! Three NATS servers with JetStream.
//!
//! **Invariant:** clients and routes need TLS and a password. The load's client checks that for clients, and creates
//! the stream.

use super::servers::{Kind, Servers, addresses};
use crate::peers::nats_binaries;
use rmq_e2e::access::{APPLICATION, ROOT};
use std::process::Command;

/// Returns the command of the load's client.
pub(super) fn start(servers: &mut Servers) -> anyhow::Result<Command> {
    let binaries = nats_binaries("./production")?;
    let (listeners, routes) = (addresses()?, addresses()?);
    let [certificate, key, ca] = ["tls.crt", "tls.key", "ca.crt"].map(|it| servers.file(it));
    let tls =
        format!(r#"tls {{ cert_file: "{certificate}", key_file: "{key}", ca_file: "{ca}" }}"#);
    let (root, secret) = (ROOT.user, ROOT.password);
    let (user, password) = (APPLICATION.user, APPLICATION.password);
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
        if servers.is_limited {
            // Go's collector does not read the limit from the cgroup.
            command.env("GOMEMLIMIT", "192MiB");
        }
        servers.launch(Kind::Broker, &home, command)?;
    }
    servers.await_ports(&listeners)?;
    let mut client = Command::new(binaries.join("production"));
    client.env("LOAD_SERVERS", listeners.join(","));
    Ok(client)
}
