//! The floor on a thread, whose replicas begin to follow when the test says so.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::thread;

use bytes::BytesMut;
use rmq_protocol::body::TopicRouteData;
use rmq_protocol::message::Record;
use rmq_protocol::remoting::response_code::{
    PULL_NOT_FOUND, PULL_OFFSET_MOVED, SUCCESS, SYSTEM_ERROR,
};
use rmq_protocol::remoting::{Command, Serializer, Split, request_code as code, split_frame};

use super::log::Log;
use super::{master, replica};
use crate::{FloorArgs, FlushMode};

mod loads;

const FLUSH_MODES: [FlushMode; 2] = [FlushMode::Async, FlushMode::Sync];

struct Group {
    client: TcpStream,
    replicas: Vec<TcpStream>,
    args: FloorArgs,
    folder: tempfile::TempDir,
}

impl Group {
    /// Its master serves until the test's process ends.
    fn start(replicas: usize, flush: FlushMode) -> Self {
        let listen = || TcpListener::bind("127.0.0.1:0").unwrap();
        let address = |port: &TcpListener| port.local_addr().unwrap().to_string();
        let patient = |stream: TcpStream| {
            stream.set_read_timeout(Some(rmq_testing::limit())).unwrap();
            stream.set_nodelay(true).unwrap();
            stream
        };
        let folder = tempfile::tempdir().unwrap();
        let port = listen();
        let ports: Vec<_> = (0..replicas).map(|_| listen()).collect();
        let args = FloorArgs {
            addr: address(&port),
            flush,
            file: folder.path().join("master"),
            area: 256 << 10,
            size: 100,
            replicas: ports.iter().map(address).collect(),
            follow: false,
            until_stdin_ends: false,
        };
        let own = args.clone();
        let log = Log::create(&args).unwrap();
        thread::spawn(move || master::serve(port, &own, log));
        Self {
            client: patient(TcpStream::connect(&args.addr).unwrap()),
            replicas: ports
                .iter()
                .map(|it| patient(it.accept().unwrap().0))
                .collect(),
            args,
            folder,
        }
    }

    fn follow(&mut self, replica: usize) {
        let stream = self.replicas.remove(replica);
        let args = FloorArgs {
            file: self.folder.path().join("replica"),
            area: 5000,
            ..self.args.clone()
        };
        thread::spawn(move || replica::follow(stream, &mut Log::create(&args).unwrap()));
    }

    fn post(&mut self, request: &Command) {
        let mut bytes = BytesMut::new();
        request.encode(Serializer::Json, &mut bytes);
        self.client.write_all(&bytes).unwrap();
    }

    /// The next response, which must be that to `request`.
    fn response(&mut self, request: &Command) -> Command {
        let mut length = [0; 4];
        self.client.read_exact(&mut length).unwrap();
        let mut bytes = length.to_vec();
        bytes.resize(4 + u32::from_be_bytes(length) as usize, 0);
        self.client.read_exact(&mut bytes[4..]).unwrap();
        let Ok(Split::Frame { frame, .. }) = split_frame(&bytes, 1 << 20) else {
            panic!("no frame")
        };
        let response = Command::decode(frame).unwrap();
        assert_eq!(response.opaque, request.opaque, "{response:?}");
        response
    }

    fn call(&mut self, request: &Command) -> Command {
        self.post(request);
        self.response(request)
    }
}

fn send(body: &[u8]) -> Command {
    let mut request = Command::request(code::SEND_MESSAGE_V2).with_body(body.to_vec());
    for (name, value) in [("b", "T"), ("e", "3"), ("f", "0"), ("g", "0"), ("h", "0")] {
        request.ext.push(name, value);
    }
    request
}

fn about_the_queue(code: i32) -> Command {
    Command::request(code)
        .with_ext("topic", "T")
        .with_ext("queueId", "3")
}

fn pull(offset: u8, millis: u32) -> Command {
    about_the_queue(code::PULL_MESSAGE)
        .with_ext("queueOffset", offset.to_string())
        .with_ext("maxMsgNums", "32")
        .with_ext("sysFlag", "2")
        .with_ext("suspendTimeoutMillis", millis.to_string())
}

#[test]
fn a_message_goes_to_both_replicas_and_is_acknowledged_and_visible_once_either_has_it() {
    for quicker in 0..2 {
        let mut group = Group::start(2, FlushMode::Async);
        let poll = pull(0, u32::MAX);
        let send = send(b"one");
        group.post(&poll);
        group.post(&send);
        assert_eq!(group.call(&pull(0, 5)).code, PULL_NOT_FOUND);
        group.follow(quicker);
        assert_eq!(group.response(&send).code, SUCCESS);
        let pulled = group.response(&poll).body;
        let (record, _) = Record::decode(&pulled).unwrap();
        assert_eq!((record.body, record.verify_body()), (&b"one"[..], Ok(())));
        let mut copy = vec![0; pulled.len()];
        group.replicas[0].read_exact(&mut copy).unwrap();
        assert_eq!(copy, pulled);
    }
}

#[test]
fn with_sync_flush_an_acknowledged_message_is_in_the_files_of_the_master_and_a_replica() {
    let mut group = Group::start(2, FlushMode::Sync);
    group.follow(0);
    assert_eq!(group.call(&send(b"one")).code, SUCCESS);
    for name in ["master", "replica"] {
        let file = std::fs::read(group.folder.path().join(name)).unwrap();
        assert_eq!(Record::decode(&file).unwrap().0.body, b"one");
    }
}

#[test]
fn a_message_that_is_larger_than_the_log_is_refused() {
    let mut group = Group::start(0, FlushMode::Async);
    let response = group.call(&send(&vec![0; group.args.area]));
    assert!(response.remark.unwrap().contains("--area"));
    assert_eq!(group.call(&send(b"one")).code, SUCCESS);
}

#[test]
fn a_pull_that_may_not_wait_gets_whole_prepared_records_at_any_offset() {
    let mut group = Group::start(0, FlushMode::Async);
    for offset in (0..1000).step_by(31).chain([usize::MAX - 1]) {
        let mut request = pull(0, 0);
        request.ext.set("sysFlag", "0");
        request.ext.set("queueOffset", offset.to_string());
        let pulled = group.call(&request).body;
        let (record, bytes) = Record::decode(&pulled).unwrap();
        assert_eq!((record.body.len(), record.verify_body()), (100, Ok(())));
        assert!(pulled.len().is_multiple_of(bytes) && pulled.len() <= 32 * bytes);
    }
}

#[test]
fn records_stay_whole_from_lap_to_lap_and_an_overwritten_one_is_not_served() {
    let mut group = Group::start(1, FlushMode::Async);
    group.follow(0);
    for offset in 0..100_u8 {
        assert_eq!(group.call(&send(&[offset; 8000])).code, SUCCESS);
        let earlier = offset.saturating_sub(20);
        let pulled = group.call(&pull(earlier, 0)).body;
        assert_eq!(Record::decode(&pulled).unwrap().0.body, [earlier; 8000]);
    }
    for outside in [0, 101] {
        assert_eq!(group.call(&pull(outside, 0)).code, PULL_OFFSET_MOVED);
    }
}

#[test]
fn a_consumer_finds_the_master_itself_and_its_offset() {
    let mut group = Group::start(1, FlushMode::Async);
    let route = group.call(&about_the_queue(code::GET_ROUTEINFO_BY_TOPIC));
    let route = TopicRouteData::from_json(&route.body).unwrap();
    let master = group.client.peer_addr().unwrap().to_string();
    assert_eq!(route.broker_datas[0].broker_addrs[&0], master);
    assert_eq!(route.queue_datas[0].read_queue_nums, 8);
    let beat = r#"{"clientID":"me","consumerDataSet":[{"groupName":"G"}]}"#;
    group.post(&Command::oneway(code::HEART_BEAT).with_body(beat));
    let members = group.call(&Command::request(code::GET_CONSUMER_LIST_BY_GROUP));
    assert_eq!(members.body, r#"{"consumerIdList":["me"]}"#);
    let commit = about_the_queue(code::UPDATE_CONSUMER_OFFSET);
    assert_eq!(group.call(&commit).code, SYSTEM_ERROR);
    group.call(&commit.with_ext("commitOffset", "7"));
    let kept = group.call(&about_the_queue(code::QUERY_CONSUMER_OFFSET));
    assert_eq!(kept.ext.get("offset"), Some("7"));
}
