//! Certificate files that change, or are unusable, while a server runs.

use super::*;
use rmq_testing::blocking::eventually;

const RENEWED: Validity = Validity {
    not_after: 2_500_000_000,
    ..Validity::ALWAYS
};

#[tokio::test]
async fn a_renewal_applies_by_itself_and_open_connections_stay() {
    let rig = Rig::with(|settings| settings.watch = Duration::from_millis(5));
    let client = Client::secured(rig.cluster.client());
    let open = client.connection(&rig.server.addr()).await.unwrap();
    rig.install(&issue(&rig.cluster.ca, PEER_NAME, RENEWED));
    // The files are read for clients and again for peers, and may change in between.
    let for_peers = "{certificate=\"peer\"} 2500000000\n";
    eventually("the renewal", || {
        rig.tls.expiry() == Some(RENEWED.not_after) && rig.metrics().contains(for_peers)
    });
    // The new certificate lacks the address.
    assert_contains(
        &rig.refusal(rig.cluster.client()).await,
        "not valid for name",
    );
    open.call(Command::request(common::ECHO), LONG)
        .await
        .unwrap();
}

#[tokio::test]
async fn unusable_files_are_named_and_the_previous_certificate_stays() {
    let rig = Rig::start();
    let ca = &rig.cluster.ca;
    let good = issue(ca, PEER_NAME, RENEWED);
    let with_certificate = |text: &str| Issued {
        certificate: text.to_owned(),
        ..good.clone()
    };
    let with_key = |text: &str| Issued {
        key: text.to_owned(),
        ..good.clone()
    };
    let half = &good.certificate[..200];
    let future = Validity {
        not_before: 2_499_999_999,
        ..RENEWED
    };
    for (files, reason) in [
        (
            with_certificate(""),
            "tls.crt for TLS: it contains no certificate",
        ),
        (with_certificate(&good.key), "no certificate"),
        (with_certificate(half), "incomplete"),
        (
            with_certificate(&format!("{}{half}", good.certificate)),
            "incomplete",
        ),
        (with_certificate(&"x".repeat(2 << 20)), "larger than 1 MiB"),
        (
            with_key(&good.key[..100]),
            "tls.key for TLS: it contains no complete",
        ),
        (
            with_key(&good.key.replace("PRIVATE", "ENCRYPTED PRIVATE")),
            "decrypt it",
        ),
        (with_key(&rig.users.key), "not the key"),
        (issue(ca, PEER_NAME, EXPIRED), "has expired"),
        (issue(ca, PEER_NAME, future), "not valid yet"),
        (issue(ca, "other.test", RENEWED), "NotValidForName"),
        (issue(&rig.users, PEER_NAME, RENEWED), "UnknownIssuer"),
    ] {
        rig.install(&files);
        let error = rig.tls.reload().unwrap_err().to_string();
        assert_contains(&error, reason);
        assert!(!error.contains(&good.key[30..60]), "{error}");
        assert_contains(&rig.metrics(), "reload_failing 1\n");
        assert_eq!(
            rig.visit(rig.cluster.client()).await.unwrap(),
            Seen::Encrypted
        );
    }
    std::fs::remove_file(rig.path("tls.key")).unwrap();
    assert_contains(&rig.tls.reload().unwrap_err().to_string(), "tls.key");
    rig.install(&good);
    rig.tls.reload().unwrap();
    assert_contains(&rig.metrics(), "reload_failing 0\n");
}

#[tokio::test]
async fn a_server_that_starts_with_an_expired_certificate_recovers_when_it_is_renewed() {
    let mut rig = Rig::start();
    rig.install(&issue(&rig.cluster.ca, PEER_NAME, EXPIRED));
    rig.tls = Tls::open(&rig.cluster.settings(PeerMode::Require)).unwrap();
    rig.server = Server::with(|options| options.tls = rig.tls.clone());
    assert_contains(&rig.refusal(rig.cluster.peer()).await, "expired");
    rig.install(&issue(&rig.cluster.ca, PEER_NAME, RENEWED));
    rig.tls.reload().unwrap();
    assert_eq!(rig.visit(rig.cluster.peer()).await.unwrap(), Seen::Peer);
}

#[tokio::test]
async fn a_ca_rotation_keeps_peers_connected_and_then_shuts_out_the_old_ca() {
    let (rig, other) = (Rig::start(), Rig::start());
    let (old, new) = (&rig.cluster.ca, authority("New"));
    let old_peer = issue(old, PEER_NAME, RENEWED);
    let new_peer = issue(&new, PEER_NAME, RENEWED);
    let both = format!("{}{}", old.certificate, new.certificate);
    let dialler = other.tls.client_security();
    for (bundle, own) in [
        (&both, &old_peer),
        (&both, &new_peer),
        (&new.certificate, &new_peer),
    ] {
        for member in [&other, &rig] {
            member.write("ca.crt", bundle);
            member.install(own);
            member.tls.reload().unwrap();
            assert_eq!(rig.visit(dialler.clone()).await.unwrap(), Seen::Peer);
        }
    }
    let stale = client(&new, Verify::Name(PEER_NAME.to_owned()), Some(&old_peer));
    assert_contains(&rig.refusal(stale).await, "UnknownCA");
}

#[test]
fn files_with_a_byte_order_mark_and_windows_line_endings_and_comments_are_read() {
    let rig = Rig::start();
    let Issued { certificate, key } = issue(&rig.cluster.ca, PEER_NAME, RENEWED);
    let combined =
        format!("\u{feff}{certificate}\nBag Attributes\n{}", key.trim()).replace('\n', "\r\n");
    rig.write("tls.crt", &combined);
    rig.write("tls.key", &combined);
    rig.tls.reload().unwrap();
    assert_eq!(rig.tls.expiry(), Some(RENEWED.not_after));
    let (mut metrics, seconds) = (String::new(), RENEWED.not_after - RENEWED.not_before);
    rig.tls.write_metrics(&mut metrics);
    let lifetime = format!("lifetime_seconds{{certificate=\"server\"}} {seconds}\n");
    assert!(metrics.contains(&lifetime), "{metrics}");
}

#[test]
fn an_indented_certificate_in_a_utf_16_bundle_is_trusted() {
    let rig = Rig::start();
    let indented = rig.cluster.ca.certificate.replace('\n', " \n  ");
    let bundle = format!("\u{feff}{}  {indented}", rig.users.certificate);
    let bytes: Vec<u8> = bundle.encode_utf16().flat_map(u16::to_le_bytes).collect();
    rig.write("ca.crt", bytes);
    // A reload checks the server's certificate against the bundle.
    rig.tls.reload().unwrap();
}

#[tokio::test]
async fn optional_tls_starts_without_its_files_and_begins_when_they_appear() {
    let rig = Rig::with(|settings| {
        settings.peer_mode = PeerMode::Off;
        settings.watch = Duration::from_millis(5);
        std::fs::remove_file(settings.key_path.as_ref().unwrap()).unwrap();
    });
    assert_eq!(
        rig.visit(ClientSecurity::default()).await.unwrap(),
        Seen::Plain
    );
    assert_contains(&rig.refusal(rig.cluster.client()).await, "see its log");
    assert_contains(&rig.metrics(), "reload_failing 1\n");
    rig.install(&issue(&rig.cluster.ca, "127.0.0.1", RENEWED));
    eventually("the files are loaded", || rig.tls.offers_certificate());
    assert_eq!(
        rig.visit(rig.cluster.client()).await.unwrap(),
        Seen::Encrypted
    );
}
