//! Who gets a connection, who is a peer, and the bounds on handshakes.

use rmq_net::tls::{ClientAuth, HANDSHAKE_TIMEOUT, Protocol, TlsMode};
use rmq_testing::blocking::eventually;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;

#[tokio::test]
async fn the_mode_decides_for_clients_and_peers_connect_in_every_mode() {
    for (mode, plain, encrypted) in [
        (TlsMode::Disabled, Some(Seen::Plain), None),
        (
            TlsMode::Permissive,
            Some(Seen::Plain),
            Some(Seen::Encrypted),
        ),
        (TlsMode::Enforcing, None, Some(Seen::Encrypted)),
    ] {
        let rig = Rig::with(|settings| settings.mode = mode);
        assert_eq!(rig.visit(ClientSecurity::default()).await.ok(), plain);
        assert_eq!(rig.visit(rig.cluster.client()).await.ok(), encrypted);
        assert_eq!(rig.visit(rig.cluster.peer()).await.unwrap(), Seen::Peer);
    }
}

#[tokio::test]
async fn a_server_dials_and_recognises_peers_according_to_its_stage() {
    for (stage, dials, recognises) in [
        (PeerMode::Off, Seen::Plain, Seen::Encrypted),
        (PeerMode::Accept, Seen::Plain, Seen::Peer),
        (PeerMode::Dial, Seen::Peer, Seen::Peer),
        (PeerMode::Require, Seen::Peer, Seen::Peer),
    ] {
        let rig = Rig::with(|settings| settings.peer_mode = stage);
        assert_eq!(rig.visit(rig.tls.client_security()).await.unwrap(), dials);
        assert_eq!(rig.visit(rig.cluster.peer()).await.unwrap(), recognises);
    }
}

#[tokio::test]
async fn javas_client_keys_encrypt_and_verify_only_if_asked_to() {
    for (verify_server, seen) in [(false, Some(Seen::Encrypted)), (true, None)] {
        let rig = Rig::with(|settings| {
            settings.peer_mode = PeerMode::Off;
            settings.test_mode = true;
            settings.client.enabled = true;
            settings.client.verify_server = verify_server;
            settings.client.trust_path = settings.peer_trust_path.clone();
        });
        assert_eq!(rig.visit(rig.tls.client_security()).await.ok(), seen);
    }
}

#[tokio::test]
async fn a_peer_needs_the_clusters_ca_and_the_exact_name() {
    let rig = Rig::start();
    for name in ["other.test", "*.rocketmq.test"] {
        let own = issue(&rig.cluster.ca, name, Validity::ALWAYS);
        let seen = rig.visit(rig.client(PEER_NAME, Some(&own))).await;
        assert_eq!(seen.unwrap(), Seen::Encrypted, "{name}");
    }
    assert_eq!(
        rig.visit(rig.client(PEER_NAME, None)).await.unwrap(),
        Seen::Encrypted
    );
    for (own, reason) in [
        (issue(&rig.users, PEER_NAME, Validity::ALWAYS), "UnknownCA"),
        (
            issue(&rig.cluster.ca, PEER_NAME, EXPIRED),
            "CertificateExpired",
        ),
    ] {
        assert_contains(
            &rig.refusal(rig.client(PEER_NAME, Some(&own))).await,
            reason,
        );
    }
    eventually("both are counted", || {
        rig.metrics().contains("failures_total 2\n")
    });
}

#[tokio::test]
async fn client_certificates_are_checked_under_any_server_name_and_never_make_a_peer() {
    for auth in [ClientAuth::Optional, ClientAuth::Require] {
        let rig = Rig::with(|settings| settings.client_auth = auth);
        let user = issue(&rig.users, PEER_NAME, Validity::ALWAYS);
        let expired = issue(&rig.users, "user", EXPIRED);
        let no_user = issue(&rig.cluster.ca, "other.test", Validity::ALWAYS);
        for name in ["localhost", PEER_NAME] {
            let seen = async |own: Option<&Issued>| rig.visit(rig.client(name, own)).await.ok();
            assert_eq!(seen(Some(&user)).await, Some(Seen::Encrypted));
            assert_eq!(seen(Some(&expired)).await, None);
            assert_eq!(seen(Some(&no_user)).await, None);
            assert_eq!(seen(None).await.is_some(), auth == ClientAuth::Optional);
        }
        assert_eq!(rig.visit(rig.cluster.peer()).await.unwrap(), Seen::Peer);
    }
}

#[tokio::test]
async fn a_client_refuses_a_foreign_or_misnamed_or_plaintext_server_with_the_remedy() {
    let mut rig = Rig::start();
    for verify in [Verify::Host, Verify::ChainOnly] {
        assert_contains(
            &rig.refusal(client(&rig.users, verify, None)).await,
            "trust the CA",
        );
    }
    assert_contains(
        &rig.refusal(rig.client("other.test", None)).await,
        "TLS server name",
    );
    assert_contains(
        &rig.refusal(Rig::start().tls.client_security()).await,
        "trust the CA",
    );
    rig.server = Server::start();
    assert_contains(&rig.refusal(rig.cluster.client()).await, "has TLS enabled");
}

#[tokio::test]
async fn a_stalled_handshake_ends_at_the_deadline() {
    let rig = Rig::start();
    let (mut client, stream) = opened_with(&[0x16, 3, 1]).await;
    let addr = stream.peer_addr().unwrap();
    stream.readable().await.unwrap();
    tokio::time::pause();
    let start = tokio::time::Instant::now();
    let acceptor = rig.tls.acceptor(Protocol::Remoting).unwrap();
    let error = acceptor
        .accept(stream, addr, Duration::from_hours(1))
        .await
        .unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::TimedOut);
    assert_eq!(start.elapsed().as_secs(), HANDSHAKE_TIMEOUT.as_secs());
    assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
}

#[tokio::test]
async fn a_hello_that_claims_16_mib_is_refused_for_its_size() {
    let rig = Rig::start();
    let (mut client, stream) = opened_with(&[0x16, 3, 1, 0, 4, 1, 0xff, 0xff, 0xff]).await;
    let addr = stream.peer_addr().unwrap();
    let acceptor = rig.tls.acceptor(Protocol::Remoting).unwrap();
    let error = acceptor.accept(stream, addr, LONG).await.unwrap_err();
    assert_contains(&error.to_string(), "HandshakePayloadTooLarge");
    assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
    assert_eq!(rig.visit(rig.cluster.peer()).await.unwrap(), Seen::Peer);
}

/// The client's and the server's end of a connection on which the client has sent `bytes`.
async fn opened_with(bytes: &[u8]) -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap())
        .await
        .unwrap();
    client.write_all(bytes).await.unwrap();
    (client, listener.accept().await.unwrap().0)
}
