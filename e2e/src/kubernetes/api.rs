//! Objects from the API server, read and made through one `kubectl proxy` that stays.
//!
//! **Invariant:** a look costs next to nothing, so that who looks again and again does not take the
//! computer from what it waits for; `kubectl get` starts a large program each time.

use super::command::Progress;
use crate::process::Process;
use anyhow::Context as _;
use serde_json::Value;
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const START: Duration = Duration::from_secs(30);
/// What the API server takes for one object while it is busy.
const ANSWER: Duration = Duration::from_secs(30);

/// Kinds as the promises call them, and where the API server has them.
const PLACES: &[(&str, &str, &str)] = &[
    ("rmq", "apis/rocketmq.rs/v1alpha1", "rocketmqclusters"),
    ("rmqbg", "apis/rocketmq.rs/v1alpha1", "brokergroups"),
    ("rmqt", "apis/rocketmq.rs/v1alpha1", "topics"),
    ("rmqcg", "apis/rocketmq.rs/v1alpha1", "consumergroups"),
    ("rmqop", "apis/rocketmq.rs/v1alpha1", "operations"),
    ("rmquser", "apis/rocketmq.rs/v1alpha1", "users"),
    ("rmqacl", "apis/rocketmq.rs/v1alpha1", "aclpolicies"),
    ("pod", "api/v1", "pods"),
    ("pvc", "api/v1", "persistentvolumeclaims"),
    ("quota", "api/v1", "resourcequotas"),
    ("service", "api/v1", "services"),
    ("serviceaccount", "api/v1", "serviceaccounts"),
    ("configmap", "api/v1", "configmaps"),
    ("event", "api/v1", "events"),
    ("statefulset", "apis/apps/v1", "statefulsets"),
    ("deployment", "apis/apps/v1", "deployments"),
    ("pdb", "apis/policy/v1", "poddisruptionbudgets"),
    ("lease", "apis/coordination.k8s.io/v1", "leases"),
];

/// A proxy that runs.
#[derive(Debug)]
pub(super) struct Api {
    pub(super) socket: PathBuf,
    _proxy: Process,
}

impl Api {
    /// Starts it; its socket is below `folder`.
    pub(super) fn start(
        kubectl: &Path,
        kubeconfig: &Path,
        folder: &Path,
        progress: Progress,
    ) -> anyhow::Result<Self> {
        let socket = folder.join("api.socket");
        let mut command = Command::new(kubectl);
        command
            .env("KUBECONFIG", kubeconfig)
            .arg("proxy")
            .arg(format!("--unix-socket={}", socket.display()));
        let mut proxy = Process::start("kubectl proxy", command, &folder.join("proxy.log"))?;
        proxy.wait_for_line(START, "socket", |line| {
            line.contains("Starting to serve").then_some(())
        })?;
        progress.say("the API server is asked through a proxy");
        Ok(Self {
            socket,
            _proxy: proxy,
        })
    }

    /// An object, if it is there.
    pub(super) fn get(
        &self,
        namespace: &str,
        kind: &str,
        name: &str,
    ) -> anyhow::Result<Option<Value>> {
        let path = format!("{}/{name}", path_of(namespace, kind)?);
        let (code, body) = self.ask(&path).with_context(|| path.clone())?;
        let object: Value =
            serde_json::from_str(&body).with_context(|| format!("{path}: {code} {body}"))?;
        match code {
            200 => Ok(Some(object)),
            404 if object["reason"] == "NotFound" => Ok(None),
            _ => anyhow::bail!("{path}: {code} {}", object["message"]),
        }
    }

    /// What stands at a path that is no object.
    pub(super) fn text(&self, path: &str) -> anyhow::Result<String> {
        let (code, body) = self.ask(path)?;
        anyhow::ensure!(code == 200, "{path}: {code} {body}");
        Ok(body)
    }

    /// A request that must be granted; an error has the words of its refusal. The body is YAML, or for `PATCH`
    /// a JSON patch.
    pub(super) fn write(&self, method: &str, path: &str, body: &str) -> anyhow::Result<()> {
        let (code, answer) = self.request(method, path, body)?;
        if code < 300 {
            return Ok(());
        }
        let status: Value = serde_json::from_str(&answer).unwrap_or_default();
        let why = status["message"].as_str().unwrap_or(&answer);
        anyhow::bail!("{method} {path}: {code} {why}")
    }

    fn ask(&self, path: &str) -> anyhow::Result<(u16, String)> {
        self.request("GET", path, "")
    }

    /// Status and body of an answer.
    fn request(&self, method: &str, path: &str, body: &str) -> anyhow::Result<(u16, String)> {
        let form = if method == "PATCH" {
            "json-patch+json"
        } else {
            "yaml"
        };
        let mut stream = UnixStream::connect(&self.socket).context("no proxy")?;
        stream.set_read_timeout(Some(ANSWER))?;
        // Of this version an answer ends with its connection.
        let request = format!(
            "{method} {path} HTTP/1.0\r\nHost: localhost\r\nAccept-Encoding: identity\r\n\
             Content-Type: application/{form}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        parts(&answer).with_context(|| format!("no answer of HTTP: {answer:?}"))
    }
}

/// Where a namespace has the objects of a kind, which is named in short or in the plural.
pub(super) fn path_of(namespace: &str, kind: &str) -> anyhow::Result<String> {
    let place = PLACES
        .iter()
        .find(|(short, _, plural)| [*short, *plural].contains(&kind));
    let (_, group, plural) = place.with_context(|| format!("no path is known for {kind}"))?;
    Ok(format!("/{group}/namespaces/{namespace}/{plural}"))
}

pub(super) fn parts(answer: &str) -> Option<(u16, String)> {
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let code = head.split_whitespace().nth(1)?.parse().ok()?;
    Some((code, body.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_its_code_and_what_follows_the_empty_line() {
        let answer = "HTTP/1.0 404 Not Found\r\nX: y\r\n\r\n{}\r\n\r\n";
        assert_eq!(parts(answer), Some((404, "{}\r\n\r\n".to_owned())));
        assert_eq!(parts("HTTP/1.0"), None);
    }
}
