//! Sends of many connections that an io thread finds at once, and serves as one group.

use std::{
    io::{Read, Write},
    net::TcpStream,
    sync::Arc,
};

use bytes::BytesMut;
use rmq_protocol::remoting::{
    Command, Serializer, Split, request_code, response_code, split_frame,
};
use rmq_testing::soon;
use tokio::runtime::Handle;

use super::{TestBroker, disks::StalledDisk, fixture::PATIENCE, ok, refused, send_header};

const PRODUCERS: usize = 12;

fn write_send(stream: &mut TcpStream, to: (&str, i32), key: &str) {
    let mut header = send_header(to);
    header.properties = Some(format!("UNIQ_KEY\u{1}{key}").into());
    let send = Command::request(request_code::SEND_MESSAGE_V2).with_header(&header);
    let mut frame = BytesMut::new();
    send.with_body(key.to_owned())
        .encode(Serializer::Json, &mut frame);
    stream.write_all(&frame).unwrap();
}

fn read_answer(stream: &mut TcpStream) -> Command {
    let mut bytes = Vec::new();
    loop {
        if let Split::Frame { frame, .. } = split_frame(&bytes, usize::MAX).unwrap() {
            return Command::decode(frame).unwrap();
        }
        let mut byte = [0];
        stream.read_exact(&mut byte).unwrap();
        bytes.extend(byte);
    }
}

/// Where producer `index` sends: two topics, a queue that is none, and a topic that must be made.
fn target(index: usize) -> (&'static str, i32) {
    [("T", 0), ("T", 0), ("T", 9), ("U", 0), ("new", 0), ("T", 0)][index % 6]
}

/// The answers to one send of each producer, all of which came while the only io thread was held up.
fn send_at_once(address: &str, disk: &StalledDisk) -> Vec<Command> {
    let connect = || {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        // Answered: the io thread knows the connection.
        write_send(&mut stream, ("T", 9), "none");
        read_answer(&mut stream);
        stream
    };
    let mut streams: Vec<_> = (0..PRODUCERS).map(|_| connect()).collect();
    let mut first = connect();
    let release = disk.stall();
    write_send(&mut first, ("U", 0), "first");
    Handle::current().block_on(soon(disk.reached.notified()));
    for (index, stream) in streams.iter_mut().enumerate() {
        write_send(stream, target(index), &format!("key{index}"));
    }
    drop(release);
    streams.iter_mut().map(read_answer).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_connection_of_a_group_gets_the_answer_to_its_own_send() {
    for flush in ["ASYNC_FLUSH", "SYNC_FLUSH"] {
        let disk = Arc::new(StalledDisk::default());
        let settings = format!(
            "flushDiskType={flush}\nserverSelectorThreads=1\nwaitTimeMillsInSendQueue=30000\n\
             osPageCacheBusyTimeOutMills=30000"
        );
        let broker = TestBroker::start_on(Some(Arc::<StalledDisk>::clone(&disk)), &settings).await;
        broker.topic("T", 1).await;
        broker.topic("U", 1).await;
        broker.group("G").await;
        let address = broker.address().to_owned();
        let answers = tokio::task::spawn_blocking(move || send_at_once(&address, &disk));
        for (index, answer) in answers.await.unwrap().into_iter().enumerate() {
            if target(index).1 > 0 {
                refused(&answer, response_code::INVALID_PARAMETER, "queueId");
                continue;
            }
            let (answer, key) = (ok(answer), format!("key{index}"));
            assert_eq!(answer.ext.get("transactionId"), Some(key.as_str()));
            let offset = answer.ext.get("queueOffset").unwrap().parse().unwrap();
            assert_eq!(broker.pull("G", target(index), offset).await.bodies[0], key);
        }
        assert_eq!(broker.runtime("msgPutTotalTodayNow").await, "11");
    }
}
