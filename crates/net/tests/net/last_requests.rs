//! Peers that send their last requests and close without reading, as Go's client does with its offsets.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Barrier};

use crate::common::{ECHO, IGNORE, KEEP, Peer, Toy, frame};
use rmq_net::{Connection, IoThreads, ListenOptions, Listener, Outbox, Request, Service};
use rmq_protocol::remoting::{Command, Header};
use rmq_testing::blocking::eventually;

/// Stops its thread at an `IGNORE` until the peer is gone, and responds to it then.
struct Late {
    toy: Toy,
    meeting: Barrier,
}

impl Service for Late {
    fn serve(&self, conn: &Arc<Connection>, requests: &[Request<'_>], out: &mut Outbox) {
        if requests[0].header.code == IGNORE {
            self.meeting.wait();
            self.meeting.wait();
            out.send(&Command::success(requests[0].header.opaque));
            return;
        }
        self.toy.serve(conn, requests, out);
    }

    fn outlives_connection(&self, header: &Header<'_>) -> bool {
        header.code == ECHO
    }

    fn opened(&self, conn: &Arc<Connection>) {
        self.toy.opened(conn);
    }

    fn closed(&self, conn: &Arc<Connection>) {
        self.toy.closed(conn);
    }
}

struct Outcome {
    served: usize,
    ended_by_peer: bool,
}

/// Sends `request` so many times and resets the connection, all before the server writes its next response.
fn send_and_reset(request: &Command, times: usize) -> Outcome {
    let io = IoThreads::start(1, "test-io").unwrap();
    let late = Arc::new(Late {
        toy: Toy::default(),
        meeting: Barrier::new(2),
    });
    let options = ListenOptions::new(SocketAddr::from(([127, 0, 0, 1], 0)));
    let listener = Listener::bind(&io, options, Arc::clone(&late) as Arc<dyn Service>).unwrap();
    let mut peer = Peer::connect(listener.local_addr());
    // Its unread response turns the close into a reset.
    peer.send(&Command::request(ECHO));
    peer.stream.peek(&mut [0]).unwrap();
    let conn = late.toy.any_connection().unwrap();
    peer.send(&Command::request(IGNORE));
    late.meeting.wait();
    peer.write(&frame(request).repeat(times));
    drop(peer);
    late.meeting.wait();
    eventually("the connection ends", || {
        late.toy.closed.load(Ordering::SeqCst) == 1
    });
    Outcome {
        served: late.toy.served.load(Ordering::SeqCst) - 1,
        ended_by_peer: conn.ended_by_peer(),
    }
}

#[test]
fn requests_that_outlive_their_connection_are_served_although_no_response_can_be_written() {
    for request in [Command::request(ECHO), Command::oneway(ECHO)] {
        for times in [1, 100] {
            assert_eq!(send_and_reset(&request, times).served, times);
        }
    }
}

#[test]
fn other_requests_of_a_peer_that_is_gone_are_dropped() {
    for times in [1, 100] {
        assert_eq!(send_and_reset(&Command::request(KEEP), times).served, 0);
    }
}

#[test]
fn a_reset_does_not_pass_for_the_end_of_the_peers_process() {
    assert!(!send_and_reset(&Command::request(ECHO), 100).ended_by_peer);
}
