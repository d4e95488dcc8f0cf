//! Memory of a whole server process under bad input: it grows to what a burst needs, and then no more.

use crate::cluster::FREE;
use crate::program::{Running, write};
use bytes::BytesMut;
use rmq_protocol::header::PullMessage;
use rmq_protocol::remoting::{Command, Serializer, Split, request_code, split_frame};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

const MIB: usize = 1024 * 1024;
const TOPIC: &str = "large";
/// Rounds after which a server has all the buffers and threads that it will have.
const WARM_UP: usize = 3;
/// Rounds in which it may not grow. Each brings more than 40 MiB.
const ROUNDS: usize = 8;
/// Requests within which memory must have come back; the allocator returns freed pages after a delay.
const SETTLE: usize = 20_000;
/// Far above what allocators and the kernel keep, far below one round.
const GROWTH_KIB_MAX: u64 = 48 * 1024;

/// Memory of a process that no file stands behind, in KiB.
fn anonymous_kib(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"));
    let number = line.unwrap().split_ascii_whitespace().next();
    number.unwrap().parse().unwrap()
}

fn connect(addr: &str) -> TcpStream {
    let stream = TcpStream::connect(addr).unwrap();
    let long = Some(Duration::from_mins(1));
    stream.set_read_timeout(long).unwrap();
    stream.set_write_timeout(long).unwrap();
    stream
}

fn frame(command: &Command) -> BytesMut {
    let mut bytes = BytesMut::new();
    command.encode(Serializer::Json, &mut bytes);
    bytes
}

/// Asks and waits; `None` if the server closed the connection.
fn ask(stream: &mut TcpStream, command: &Command) -> Option<Command> {
    stream.write_all(&frame(command)).ok()?;
    let mut bytes = Vec::new();
    let mut chunk = [0; 4096];
    loop {
        if let Split::Frame { frame, .. } = split_frame(&bytes, 16 * MIB).unwrap() {
            return Some(Command::decode(frame).unwrap());
        }
        match stream.read(&mut chunk) {
            Ok(count) if count > 0 => bytes.extend_from_slice(&chunk[..count]),
            _ => return None,
        }
    }
}

/// Peers that promise more than they send, that speak another protocol, and that break the headers.
fn broken_frames(addr: &str) {
    let mut open = Vec::new();
    for number in 0..100 {
        // 15 MiB are promised, 512 KiB come.
        let mut peer = connect(addr);
        peer.write_all(&(15 * MIB as u32).to_be_bytes()).unwrap();
        peer.write_all(&[0, 0, 0, 100]).unwrap();
        if number % 2 == 0 {
            peer.write_all(&vec![b' '; MIB / 2]).unwrap();
        }
        open.push(peer);
        for bytes in [
            b"GET / HTTP/1.1\r\n\r\n".as_slice(),
            &[0, 0, 0, 20, 0, 0xff, 0xff, 0xff],
            &[0xff, 0xff, 0xff, 0xff],
            &[0, 0, 0, 12, 1, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 0],
        ] {
            let mut peer = connect(addr);
            peer.write_all(bytes).unwrap();
            // A server that closes on unread bytes resets the connection.
            let answered = peer.read(&mut [0; 1]).unwrap_or(0);
            assert_eq!(answered, 0, "{bytes:?} was answered");
        }
    }
}

/// Bodies that cost more than they say, for a request that reads JSON.
fn hostile_bodies(addr: &str, request: &Command) {
    let mut peer = connect(addr);
    for body in [
        "[".repeat(MIB),
        "{\"a\":".repeat(MIB / 5),
        format!("{{\"a\":[{}0]}}", "{},".repeat(MIB / 3)),
        format!("{{\"clientID\":\"{}\"}}", "\\u0001".repeat(MIB / 6)),
        "9".repeat(MIB),
    ] {
        for _ in 0..4 {
            let answer = ask(&mut peer, &request.clone().with_body(body.clone()));
            let start = &body[..12];
            assert_ne!(answer.expect("closed").code, 0, "{start} was taken");
        }
    }
}

/// Peers that ask for large answers and never read one.
fn deaf_peers(addr: &str, request: &Command) {
    let many = frame(request).repeat(2_000);
    let mut peers: Vec<TcpStream> = (0..10).map(|_| connect(addr)).collect();
    for peer in &mut peers {
        peer.set_nonblocking(true).unwrap();
        // It stops reading once its answers are not taken.
        let _ = peer.write(&many);
    }
}

/// What a server is flooded with.
struct Flood {
    /// A code that reads its body.
    reading: i32,
    /// Requests with large answers.
    large: Vec<Command>,
}

fn stays_flat(role: &str, config: &str, flood: &Flood, prepare: fn(&mut TcpStream)) {
    let folder = tempfile::tempdir().unwrap();
    let config = write(folder.path(), "role.conf", config);
    let data = folder.path().join("data");
    let data = data.to_str().unwrap();
    let mut server = Running::start(&[
        role,
        "-c",
        &config,
        "--data",
        data,
        "--listen",
        FREE,
        "--http",
        FREE,
        "--ready-line",
    ]);
    let ready = server.json();
    let addr = ready["address"].as_str().unwrap();
    let mut good = connect(addr);
    prepare(&mut good);
    let mut before = 0;
    for round in 0..WARM_UP + ROUNDS {
        if round == WARM_UP {
            before = anonymous_kib(server.child.id());
        }
        broken_frames(addr);
        let request = Command::request(flood.reading).with_ext("brokerName", "b");
        let request = request
            .with_ext("brokerAddr", "b:1")
            .with_ext("clusterName", "c")
            .with_ext("brokerId", "0");
        hostile_bodies(addr, &request);
        for request in &flood.large {
            deaf_peers(addr, request);
            let answer = ask(&mut good, request);
            assert_eq!(answer.expect("a good peer was closed").code, 0, "{role}");
        }
    }
    // Peers that went away are noticed, and freed pages go back, while others are served.
    let mut after = anonymous_kib(server.child.id());
    for request in flood.large.iter().cycle().take(SETTLE) {
        if after < before + GROWTH_KIB_MAX {
            break;
        }
        ask(&mut good, request);
        after = anonymous_kib(server.child.id());
    }
    assert!(
        after < before + GROWTH_KIB_MAX,
        "{role}: from {before} KiB to {after} KiB in {ROUNDS} rounds"
    );
}

/// Messages of 100 KiB, as many as a pull may ask for.
fn send_large_messages(peer: &mut TcpStream) {
    let fields = [
        ("a", "p"),
        ("b", TOPIC),
        ("c", "TBW102"),
        ("d", "4"),
        ("e", "0"),
        ("f", "0"),
        ("g", "1700000000000"),
        ("h", "0"),
    ];
    let mut send = Command::request(request_code::SEND_MESSAGE_V2);
    for (name, value) in fields {
        send = send.with_ext(name, value);
    }
    for _ in 0..32 {
        let answer = ask(peer, &send.clone().with_body(vec![b'x'; 100 * 1024]));
        assert_eq!(answer.unwrap().code, 0);
    }
}

#[test]
fn a_broker_does_not_grow_under_floods_of_bad_input() {
    let small = "brokerIP1=127.0.0.1\nmappedFileSizeCommitLog=4194304\n\
        mappedFileSizeConsumeQueue=20000\nmaxHashSlotNum=1000\nmaxIndexNum=4000\n";
    let pull = PullMessage::of_all("g", TOPIC, 0, 0, 32);
    let flood = Flood {
        reading: request_code::HEART_BEAT,
        large: vec![
            Command::request(request_code::GET_BROKER_CONFIG),
            Command::request(request_code::PULL_MESSAGE).with_header(&pull),
        ],
    };
    stays_flat("broker", small, &flood, send_large_messages);
}

#[test]
fn a_name_server_does_not_grow_under_floods_of_bad_input() {
    let flood = Flood {
        reading: request_code::REGISTER_BROKER,
        large: vec![Command::request(request_code::GET_NAMESRV_CONFIG)],
    };
    stays_flat("namesrv", "", &flood, |_| {});
}
