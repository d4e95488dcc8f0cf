//! TLS of the gateway: certificates that are read again, and clients that trust them or do not.

use super::*;

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// A certificate in files.
pub(crate) fn certificate(folder: &Path) -> (TlsFiles, CertificateDer<'static>) {
    let (certificate, key) = self_signed::make("localhost").unwrap();
    let files = TlsFiles {
        certificate: folder.join("gateway.pem"),
        key: folder.join("gateway.key"),
    };
    write(&files.certificate, "CERTIFICATE", &certificate);
    write(&files.key, "PRIVATE KEY", key.secret_der());
    (files, certificate)
}

fn write(path: &Path, label: &str, bytes: &[u8]) {
    std::fs::write(path, pem::encode(&pem::Pem::new(label, bytes))).unwrap();
}

/// Greets as a client that trusts `root` alone.
pub(crate) async fn greet<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    root: &CertificateDer<'static>,
) -> std::io::Result<TlsStream<S>> {
    greet_as("localhost", stream, root).await
}

async fn greet_as<S: AsyncRead + AsyncWrite + Unpin>(
    name: &'static str,
    stream: S,
    root: &CertificateDer<'static>,
) -> std::io::Result<TlsStream<S>> {
    let mut roots = RootCertStore::empty();
    roots.add(root.clone()).unwrap();
    let mut config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let name = ServerName::try_from(name).unwrap();
    TlsConnector::from(Arc::new(config))
        .connect(name, stream)
        .await
}

async fn is_trusted(tls: &Tls, root: &CertificateDer<'static>) -> bool {
    let (client, server) = tokio::io::duplex(16_384);
    let (greeted, _) = tokio::join!(greet(client, root), tls.acceptor().accept(server));
    greeted.is_ok()
}

#[tokio::test]
async fn a_certificate_that_was_made_is_whole_and_no_two_are_equal() {
    let folder = tempfile::tempdir().unwrap();
    let (files, root) = certificate(folder.path());
    let options = |files| TlsOptions {
        files,
        ..TlsOptions::default()
    };
    let read = Tls::new(options(Some(files))).unwrap();
    assert!(is_trusted(&read, &root).await);
    let made = Tls::new(options(None)).unwrap();
    assert!(!is_trusted(&made, &root).await);
    // Of one that was made nobody has to take care.
    let page = |tls: &Tls| {
        let mut out = String::new();
        tls.write(&mut out);
        out
    };
    assert!(page(&read).ends_with("_certificate_end_timestamp_seconds 2524607999\n"));
    assert_eq!(page(&made), "");
}

#[tokio::test]
async fn a_certificate_that_is_replaced_is_used_and_a_broken_one_is_not() {
    let folder = tempfile::tempdir().unwrap();
    let (files, first) = certificate(folder.path());
    let tls = Tls::new(TlsOptions {
        files: Some(files.clone()),
        watch: Duration::from_millis(1),
        ..TlsOptions::default()
    });
    let tls = tls.unwrap();
    std::fs::write(&files.certificate, "half a certificate").unwrap();
    let steps = async {
        assert!(is_trusted(&tls, &first).await);
        let (_, second) = certificate(folder.path());
        while !is_trusted(&tls, &second).await {}
    };
    let limit = tokio::time::timeout(Duration::from_mins(1), steps);
    tokio::select! {
        () = tls.watch() => unreachable!("it watches for ever"),
        reached = limit => reached.unwrap(),
    }
}

#[test]
fn files_that_are_no_certificate_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let (files, _) = certificate(folder.path());
    let said = |files: &TlsFiles| {
        let options = TlsOptions {
            files: Some(files.clone()),
            ..TlsOptions::default()
        };
        Tls::new(options).unwrap_err().to_string()
    };
    let swapped = TlsFiles {
        certificate: files.key.clone(),
        key: files.certificate.clone(),
    };
    assert!(said(&swapped).contains("gateway.key"));
    let missing = TlsFiles {
        key: folder.path().join("missing"),
        ..files.clone()
    };
    assert!(said(&missing).contains("missing"));
    let (_, key) = self_signed::make("localhost").unwrap();
    write(&files.key, "PRIVATE KEY", key.secret_der());
    assert!(said(&files).contains("cannot use the TLS certificate"));
}

#[tokio::test]
async fn a_client_that_asks_for_another_name_is_shown_the_one_certificate() {
    let folder = tempfile::tempdir().unwrap();
    let (files, root) = certificate(folder.path());
    let options = TlsOptions {
        files: Some(files),
        ..TlsOptions::default()
    };
    let tls = Tls::new(options).unwrap();
    let (client, server) = tokio::io::duplex(16_384);
    let greeting = greet_as("other.test", client, &root);
    let (greeted, _) = tokio::join!(greeting, tls.acceptor().accept(server));
    let said = greeted.unwrap_err().to_string();
    assert!(said.contains("not valid for name"), "{said}");
}
