//! `spec.console` and `kubectl rmq console`, on an open and on a secured cluster.
//!
//! **Invariant:** every request goes through the port that the plugin forwards.

use super::super::Found;
use super::super::api::parts;
use super::super::cluster::KubeCluster;
use super::super::command::{timeout, until};
use super::super::rocketmq::{CHANGE, RocketMq};
use crate::poll::until_done;
use crate::process::Process;
use anyhow::{Context as _, ensure};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

const PASSWORD: &str = "only-for-this-test";
/// `ops` with that password.
const LOGIN: &str = "Authorization: Basic b3BzOm9ubHktZm9yLXRoaXMtdGVzdA==\r\n";
const NEW_TOPIC: &str = r#"{"name": "made", "confirm": "yes"}"#;

pub(super) fn open(kube: &KubeCluster) -> Found {
    let cluster = RocketMq::prepare(kube, "viewed")?;
    let console = start(
        &cluster,
        "console: {pathPrefix: /mq, loginSecretRef: {name: login}}",
    )?;
    console.until_shown("/topics/Orders", "", "orders-object")?;
    console.changes_need_the_login()?;
    cluster.patch(r#"{"spec":{"console":null}}"#)?;
    until(CHANGE, "the console is removed", || {
        let found = kube.get(cluster.namespace(), "deployment", &cluster.named("console"))?;
        Ok(found.is_none())
    })?;
    Ok(String::new())
}

pub(super) fn secured(kube: &KubeCluster) -> Found {
    let cluster = RocketMq::prepare(kube, "guarded")?;
    let (namespace, name) = (cluster.namespace(), cluster.name());
    kube.apply(&format!(
        "apiVersion: rocketmq.rs/v1alpha1\nkind: User\nmetadata: {{name: ops, namespace: {namespace}}}\n\
         spec: {{cluster: {name}, type: Super, passwordSecretRef: {{name: login, key: password}}}}"
    ))?;
    let fields =
        "console: {pathPrefix: /mq}, security: {accessControl: Enforced, tls: {mode: Required}}";
    let console = start(&cluster, fields)?;
    console.until_shown("/topics", LOGIN, "Orders")?;
    let (status, body) = console.request("/topics", "", "")?;
    ensure!(status == 401, "read without a login: {status} {body}");
    console.changes_need_the_login()?;
    Ok(String::new())
}

struct Forwarded {
    address: String,
    _plugin: Process,
    _log: tempfile::NamedTempFile,
}

/// Starts a small cluster with these fields in its spec, and the plugin.
fn start(cluster: &RocketMq<'_>, fields: &str) -> anyhow::Result<Forwarded> {
    let (kube, namespace, name) = (cluster.kube, cluster.namespace(), cluster.name());
    kube.apply(&format!(
        r"
apiVersion: v1
kind: Secret
metadata: {{name: login, namespace: {namespace}}}
stringData: {{username: ops, password: {PASSWORD}}}
---
apiVersion: rocketmq.rs/v1alpha1
kind: Topic
metadata: {{name: orders-object, namespace: {namespace}}}
spec: {{cluster: {name}, topic: Orders}}
"
    ))?;
    cluster.begin(&format!(
        "{{nameServer: {{replicas: 1}}, \
         brokers: {{groups: 1, replicasPerGroup: 0, storage: {{size: 1Gi}}}}, {fields}}}"
    ))?;
    let (deployment, limit) = (format!("deployment/{name}-console"), timeout(CHANGE));
    kube.slow_kubectl(&["-n", namespace, "rollout", "status", &deployment, &limit])?;
    let log = tempfile::NamedTempFile::new()?;
    let command = kube.plugin_command(namespace, &["console", name]);
    let mut plugin = Process::start("kubectl rmq console", command, log.path())?;
    let address = plugin.wait_for_line(CHANGE, "the console's address", |line| {
        Some(
            line.strip_prefix("http://")?
                .strip_suffix("/mq/")?
                .to_owned(),
        )
    })?;
    Ok(Forwarded {
        address,
        _plugin: plugin,
        _log: log,
    })
}

impl Forwarded {
    fn changes_need_the_login(&self) -> anyhow::Result<()> {
        let (status, body) = self.request("/new-topic", "", NEW_TOPIC)?;
        ensure!(
            matches!(status, 401 | 403),
            "change without a login: {status} {body}"
        );
        let (status, body) = self.request("/new-topic", LOGIN, NEW_TOPIC)?;
        ensure!(status == 200, "change with a login: {status} {body}");
        self.until_shown("/topics", LOGIN, "\"made\"")
    }

    fn until_shown(&self, path: &str, headers: &str, text: &str) -> anyhow::Result<()> {
        until_done(CHANGE, &format!("{path} shows {text}"), || {
            let (status, body) = self.request(path, headers, "")?;
            ensure!(status == 200 && body.contains(text), "{status} {body}");
            Ok(())
        })
    }

    /// A GET of the JSON API or, with a body, a POST.
    fn request(&self, path: &str, headers: &str, body: &str) -> anyhow::Result<(u16, String)> {
        let method = if body.is_empty() { "GET" } else { "POST" };
        let request = format!(
            "{method} /mq/api/v1{path} HTTP/1.0\r\nHost: localhost\r\n{headers}\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut stream = TcpStream::connect(&self.address)?;
        stream.set_read_timeout(Some(CHANGE))?;
        stream.write_all(request.as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        parts(&response).with_context(|| format!("not an HTTP response: {response:?}"))
    }
}
