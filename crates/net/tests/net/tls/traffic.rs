//! Frames of every size and pace inside TLS, and signatures.

use std::io::Write as _;
use std::sync::Arc;

use common::{ECHO, LARGE, Peer, frame};
use rmq_auth::Signed;
use rmq_net::tls::Session;
use rmq_net::{Connection, Credentials, ListenOptions, Listener, Outbox, Request, Service};
use rmq_testing::blocking::eventually;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

use super::*;

#[tokio::test]
async fn pipelined_frames_of_all_sizes_arrive_intact() {
    let rig = Rig::start();
    let client = Client::secured(rig.cluster.client());
    let conn = client.connection(&rig.server.addr()).await.unwrap();
    let bytes: bytes::Bytes = (0..251).collect::<Vec<u8>>().repeat(40_000).into();
    let sizes = [0, 1, 4000, 16_384, 40_000, 262_144, 9_000_000, 7, 300_000];
    let calls: Vec<_> = sizes
        .into_iter()
        .chain(1000..1500)
        .map(|size| {
            (
                size,
                conn.start_call(Command::request(ECHO).with_body(bytes.slice(..size)), LONG)
                    .unwrap(),
            )
        })
        .collect();
    for (size, call) in calls {
        assert!(call.await.unwrap().body == bytes[..size], "{size}");
    }
}

#[tokio::test]
async fn a_response_that_overfills_the_socket_arrives_before_an_orderly_end() {
    let rig = Rig::start();
    let addr = rig.server.addr();
    let tls = rig.cluster.client().tls.unwrap();
    let mut stream = tls
        .connect(&addr, TcpStream::connect(&addr).await.unwrap())
        .await
        .unwrap();
    let request = Command::request(LARGE).with_ext("n", "12000000");
    stream.write_all(&frame(&request)).await.unwrap();
    let expected = frame(&Command::success(request.opaque).with_body(vec![b'x'; 12_000_000]));
    let mut received = vec![0; expected.len()];
    stream.read_exact(&mut received).await.unwrap();
    assert!(received == expected);
    // Without close_notify, this read is an error.
    let end = async move { stream.read(&mut [0]).await.unwrap() };
    assert_eq!(tokio::join!(end, rig.server.listener.shutdown()).0, 0);
}

fn connect(rig: &Rig, peer: &mut Peer) -> Session {
    Session::connect(
        &rig.cluster.client().tls.unwrap(),
        "localhost",
        &mut peer.stream,
    )
    .unwrap()
}

#[test]
fn a_record_may_arrive_byte_by_byte_and_a_damaged_one_ends_the_connection() {
    let rig = Rig::start();
    let mut peer = rig.server.peer();
    let mut session = connect(&rig, &mut peer);
    let mut records = Vec::new();
    for _ in 0..2 {
        session
            .write(&frame(&Command::request(common::KEEP)), &mut records)
            .unwrap();
    }
    let last = records.pop().unwrap();
    for byte in records {
        peer.stream.write_all(&[byte]).unwrap();
    }
    let toy = &rig.server.toy;
    eventually("the first is served", || {
        !toy.kept.lock().unwrap().is_empty()
    });
    peer.write(&[!last]);
    eventually("the connection ends", || toy.any_connection().is_none());
    assert_eq!(toy.kept.lock().unwrap().len(), 1);
}

#[test]
fn a_proxy_header_may_precede_the_handshake() {
    let rig = Rig::start();
    let server = Server::with(|options| {
        options.tls = rig.tls.clone();
        options.proxy_protocol = true;
    });
    let mut peer = server.peer();
    peer.write(b"PROXY TCP4 192.0.2.7 192.0.2.1 4000 10911\r\n");
    connect(&rig, &mut peer);
    eventually("it is open", || server.toy.any_connection().is_some());
    let conn = server.toy.any_connection().unwrap();
    assert_eq!(conn.peer_addr().to_string(), "192.0.2.7:4000");
    assert!(conn.is_encrypted());
}

/// Reports whether each request has the signature of `alice`.
struct Verifier(mpsc::Sender<bool>);

impl Service for Verifier {
    fn serve(&self, _conn: &Arc<Connection>, requests: &[Request<'_>], out: &mut Outbox) {
        let alice = Credentials::new("alice", "secret");
        for request in requests {
            let signed = Signed::remoting(&request.header, request.body);
            self.0
                .try_send(signed.is_ok_and(|signed| alice.verifies(&signed)))
                .unwrap();
            out.send(&Command::success(request.header.opaque));
        }
    }
}

#[tokio::test]
async fn calls_and_one_way_requests_are_signed_with_the_credentials_in_a_file() {
    let rig = Rig::start();
    rig.write(
        "inner.json",
        "{\"accessKey\":\"alice\",\"secretKey\":\"secret\"}\n",
    );
    let settings = TlsSettings {
        credentials_path: Some(rig.path("inner.json")),
        ..TlsSettings::default()
    };
    let signing = Tls::open(&settings).unwrap().client_security();
    let (report, mut verdicts) = mpsc::channel(4);
    let options = ListenOptions::new(([127, 0, 0, 1], 0).into());
    let listener = Listener::bind(&rig.server.io, options, Arc::new(Verifier(report))).unwrap();
    let addr = listener.local_addr().to_string();
    for (security, is_signed) in [
        (signing.clone(), true),
        (signing.without_credentials(), false),
    ] {
        let client = Client::secured(security);
        let request = Command::request(ECHO)
            .with_ext("topic", "T")
            .with_body("body");
        client.call(&addr, request.clone(), LONG).await.unwrap();
        client.notify(&addr, request).await.unwrap();
        assert_eq!(
            [verdicts.recv().await, verdicts.recv().await],
            [Some(is_signed); 2]
        );
    }
}
