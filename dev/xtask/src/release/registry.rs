//! Registries, by way of skopeo and helm and with their logins.
//!
//! **Invariant:** only a registry on loopback is spoken to without TLS.

use crate::archive::sha256;
use crate::workspace::output;
use serde_json::Value;
use std::net::SocketAddr;

const COPY: [&str; 2] = ["copy", "--retry-times=3"];

fn host(name: &str) -> &str {
    name.split_once('/').map_or(name, |(host, _)| host)
}

pub(super) fn is_loopback(name: &str) -> bool {
    let host = host(name);
    host.starts_with("localhost:")
        || host
            .parse()
            .is_ok_and(|at: SocketAddr| at.ip().is_loopback())
}

/// An error unless it begins with a host: skopeo would take any other word for an account of Docker Hub.
pub(crate) fn check_place(place: &str) -> anyhow::Result<()> {
    anyhow::ensure!(
        host(place).contains(['.', ':']) && !place.split('/').any(str::is_empty),
        "{place} is no place in a registry: write it as registry.example.com/mq"
    );
    Ok(())
}

/// Pushes all processors of an archive under one name.
pub(super) fn push_image(archive: &str, name: &str) -> anyhow::Result<()> {
    let (from, to) = (format!("oci-archive:{archive}"), format!("docker://{name}"));
    let mut words = COPY.to_vec();
    words.extend(is_loopback(name).then_some("--dest-tls-verify=false"));
    words.extend(["--all", "--preserve-digests", &from, &to]);
    output("skopeo", &words).map(|_| ())
}

/// Pulls every byte that a node with this processor would into `folder`; if `public`, without a login.
pub(super) fn pull(name: &str, processor: &str, public: bool, folder: &str) -> anyhow::Result<()> {
    let (from, to) = (format!("docker://{name}"), format!("dir:{folder}"));
    let mut words = vec!["--override-os=linux", "--override-arch", processor];
    words.extend(COPY);
    words.extend(is_loopback(name).then_some("--src-tls-verify=false"));
    words.extend(public.then_some("--src-no-creds"));
    words.extend([from.as_str(), &to]);
    output("skopeo", &words)?;
    // An image without an index is given to whoever asks.
    let found = output("skopeo", &["inspect", "--format={{.Architecture}}", &to])?;
    anyhow::ensure!(found.trim() == processor, "it is for {}", found.trim());
    Ok(())
}

/// Pushes a packed chart to `charts` below `place`.
pub(super) fn push_chart(package: &str, place: &str) -> anyhow::Result<()> {
    let to = format!("oci://{place}/charts");
    let mut words = vec!["push", package, &to];
    words.extend(is_loopback(place).then_some("--plain-http"));
    output("helm", &words).map(|_| ())
}

/// The digest of a pushed chart. Its tag could have moved since, so it must still lead to `package`.
pub(super) fn chart_digest(name: &str, package: &[u8]) -> anyhow::Result<String> {
    let from = format!("docker://{name}");
    let mut words = vec!["inspect", "--raw", &from];
    words.extend(is_loopback(name).then_some("--tls-verify=false"));
    let manifest = output("skopeo", &words)?;
    anyhow::ensure!(
        holds_only(&serde_json::from_str(&manifest)?, package),
        "{name} is not the chart that was just pushed: check who else writes to that registry"
    );
    Ok(format!("sha256:{}", sha256(manifest.as_bytes())))
}

fn holds_only(manifest: &Value, package: &[u8]) -> bool {
    let layers = manifest["layers"].as_array().map(Vec::as_slice);
    matches!(layers, Some([layer]) if layer["digest"] == format!("sha256:{}", sha256(package)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chart_with_other_or_further_contents_is_not_ours() {
        let layer = serde_json::json!({ "digest": format!("sha256:{}", sha256(b"ours")) });
        let manifest = |count| serde_json::json!({ "layers": vec![&layer; count] });
        assert!(holds_only(&manifest(1), b"ours"));
        assert!(!holds_only(&manifest(1), b"other"));
        assert!(!holds_only(&manifest(2), b"ours"));
    }

    #[test]
    fn a_host_that_only_looks_like_loopback_gets_tls() {
        assert!(is_loopback("127.0.0.1:5000/mq") && is_loopback("localhost:5000"));
        assert!(!is_loopback("127.0.0.1.example.com:5000/mq"));
        assert!(!is_loopback("localhost.example.com/mq"));
    }

    #[test]
    fn a_place_begins_with_a_host() {
        assert!(check_place("example.com/mq").is_ok());
        for place in ["mq", "oci://example.com", "example.com/"] {
            assert!(check_place(place).is_err(), "{place}");
        }
    }
}
