//! Requests that a broker reads only after a write has shown that their client is gone.

use std::{io::Write as _, net::TcpStream, sync::Arc};

use bytes::BytesMut;
use rmq_protocol::remoting::{Command, FLAG_ONEWAY, Serializer, request_code as code};
use rmq_testing::{eventually, soon};

use super::{
    TestBroker,
    disks::StalledDisk,
    fixture::PATIENCE,
    ok,
    pop_client::{self, ASK, GROUP, TOPIC},
    send_header,
};

const SETTINGS: &str = "flushDiskType=ASYNC_FLUSH\nserverSelectorThreads=1\n\
    waitTimeMillsInSendQueue=30000\nosPageCacheBusyTimeOutMills=30000";

async fn start() -> (TestBroker, Arc<StalledDisk>) {
    let disk = Arc::new(StalledDisk::default());
    let broker = TestBroker::start_on(Some(Arc::<StalledDisk>::clone(&disk)), SETTINGS).await;
    broker.topic("other", 1).await;
    broker.topic(TOPIC, 1).await;
    broker.group(GROUP).await;
    (broker, disk)
}

fn send(topic: &str, body: &'static str) -> Command {
    Command::request(code::SEND_MESSAGE_V2)
        .with_header(&send_header((topic, 0)))
        .with_body(body)
}

fn write(stream: &mut TcpStream, command: &Command) {
    let mut frame = BytesMut::new();
    command.encode(Serializer::Json, &mut frame);
    stream.write_all(&frame).unwrap();
}

/// Sends `requests` and a commit, and resets the connection, while the I/O thread is held up. Waits for that commit.
async fn commit_and_leave(broker: &TestBroker, disk: &StalledDisk, requests: &[Command]) {
    let mut stream = TcpStream::connect(broker.address()).unwrap();
    stream.set_nodelay(true).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let commit = Command::request(code::UPDATE_CONSUMER_OFFSET)
        .with_ext("consumerGroup", GROUP)
        .with_ext("topic", "other")
        .with_ext("queueId", "0")
        .with_ext("commitOffset", "1");
    // Its unread response turns the close into a reset.
    write(&mut stream, &send("other", "any"));
    stream.peek(&mut [0]).unwrap();
    let release = disk.stall();
    write(&mut stream, &send("other", "any"));
    soon(disk.reached.notified()).await;
    for request in requests {
        write(&mut stream, request);
    }
    write(&mut stream, &commit);
    drop(stream);
    drop(release);
    let offsets = broker.shared().tables.offsets();
    let is_stored = async || offsets.committed("other", GROUP, 0) == Some(1);
    eventually("the last commit is stored", is_stored).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commit_of_a_client_that_is_gone_is_stored_and_its_pop_takes_nothing() {
    let (broker, disk) = start().await;
    ok(broker.send(TOPIC, "0").await);
    commit_and_leave(&broker, &disk, &[pop_client::request(&ASK)]).await;
    assert_eq!(broker.pop(&ASK).await.bodies(), ["0"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_the_sends_of_a_client_that_is_gone_only_the_one_way_send_is_stored() {
    let (broker, disk) = start().await;
    let one_way = Command {
        flag: FLAG_ONEWAY,
        ..send(TOPIC, "one way")
    };
    commit_and_leave(&broker, &disk, &[send(TOPIC, "given up"), one_way]).await;
    assert_eq!(broker.pop_waiting(&ASK).await.bodies(), ["one way"]);
}
