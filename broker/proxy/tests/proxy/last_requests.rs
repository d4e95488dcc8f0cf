//! Remoting clients that write their last requests and close without waiting.

use std::io::Write as _;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use crate::remoting::{Front, send};
use bytes::BytesMut;
use rmq_net::{Connection, IoThreads, ListenOptions, Listener, Outbox, Request, Service};
use rmq_protocol::remoting::{Command, FLAG_ONEWAY, Serializer, request_code as req};
use rmq_testing::eventually;

/// As Go's client sends it at its shutdown: without the one-way flag.
fn commit() -> Command {
    Command::request(req::UPDATE_CONSUMER_OFFSET)
        .with_ext("consumerGroup", "g")
        .with_ext("topic", "t")
        .with_ext("queueId", "0")
        .with_ext("commitOffset", "1")
}

fn one_way(mut request: Command) -> Command {
    request.flag |= FLAG_ONEWAY;
    request
}

fn write_and_leave(front: &Front, requests: &[Command]) {
    let mut frames = BytesMut::new();
    for request in requests {
        request.encode(Serializer::Json, &mut frames);
    }
    let mut stream = TcpStream::connect(&front.addr).unwrap();
    stream.write_all(&frames).unwrap();
}

/// A broker that notes what it reads from its one connection.
#[derive(Default)]
struct Recorder {
    codes: Mutex<Vec<i32>>,
    is_closed: AtomicBool,
}

impl Service for Recorder {
    fn serve(&self, _conn: &Arc<Connection>, requests: &[Request<'_>], _out: &mut Outbox) {
        let codes = requests.iter().map(|request| request.header.code);
        self.codes.lock().unwrap().extend(codes);
    }

    fn closed(&self, _conn: &Arc<Connection>) {
        self.is_closed.store(true, Ordering::SeqCst);
    }
}

#[tokio::test]
async fn the_commits_of_a_client_that_closes_at_once_reach_the_broker() {
    let front = Front::new(&[("a", "h:1")]).await;
    let fake = &front.stage.fake;
    write_and_leave(&front, &vec![commit(); 50]);
    fake.until(|state| state.ended_lines == [0]).await;
    let commit = (0, "h:1".to_owned(), req::UPDATE_CONSUMER_OFFSET);
    assert_eq!(fake.state().lined, vec![commit; 50]);
}

#[tokio::test]
async fn the_one_way_writes_of_a_client_that_closes_at_once_leave_the_proxy() {
    let io = IoThreads::start(1, "test-io").unwrap();
    let broker = Arc::new(Recorder::default());
    let options = ListenOptions::new(SocketAddr::from(([127, 0, 0, 1], 0)));
    let listener = Listener::bind(&io, options, Arc::clone(&broker) as Arc<dyn Service>).unwrap();
    let addr = listener.local_addr().to_string().leak();
    let front = Front::new(&[("a", addr)]).await;
    let fake = &front.stage.fake;
    fake.set(|state| state.relays_over_sockets = true);

    let commits = vec![one_way(commit()); 100];
    let sends = vec![one_way(send(Some("a"))); 100];
    let requests = [commits, sends].concat();
    write_and_leave(&front, &requests);

    eventually("the proxy closes its connection", async || {
        broker.is_closed.load(Ordering::SeqCst)
    })
    .await;
    let written: Vec<_> = requests.iter().map(|request| request.code).collect();
    assert_eq!(*broker.codes.lock().unwrap(), written);
}

#[tokio::test]
async fn a_hung_broker_does_not_keep_the_line_of_a_client_that_has_left() {
    let front = Front::new(&[("a", "h:1")]).await;
    let fake = &front.stage.fake;
    fake.set(|state| state.frozen = vec!["h:1"]);
    write_and_leave(&front, &[commit()]);
    fake.until(|state| state.ended_lines == [0]).await;
    assert_eq!(fake.state().unanswered, [req::UPDATE_CONSUMER_OFFSET]);
}

#[tokio::test]
async fn a_broker_that_never_reads_the_last_one_way_write_is_disconnected() {
    let broker = TcpListener::bind("127.0.0.1:0").unwrap();
    broker.set_nonblocking(true).unwrap();
    let addr = broker.local_addr().unwrap().to_string().leak();
    let front = Front::new(&[("a", addr)]).await;
    let fake = &front.stage.fake;
    fake.set(|state| state.relays_over_sockets = true);

    write_and_leave(&front, &[one_way(commit())]);
    let (mut stream, _) = eventually("the proxy connects", async || broker.accept().ok()).await;

    // The proxy ends its half of the stream at once, so only a failed write shows that it has released the socket.
    let mut stray_response = BytesMut::new();
    Command::success(i32::MAX).encode(Serializer::Json, &mut stray_response);
    eventually("the proxy releases its socket", async || {
        stream.write_all(&stray_response).is_err()
    })
    .await;
}
