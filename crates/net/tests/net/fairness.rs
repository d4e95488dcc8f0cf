//! How connections that share a thread are ordered.

use std::net::SocketAddr;
use std::sync::{Arc, Barrier, Mutex};

use crate::common::{ECHO, KEEP, LARGE, Peer, Toy, frame};
use rmq_net::{Connection, IoThreads, ListenOptions, Listener, Outbox, Request, Service};
use rmq_protocol::remoting::Command;

const FLOODERS: usize = 16;
const BURST: usize = 32;
const QUIET: i32 = 100;

/// Stops the thread at [`KEEP`] until the test has written its flood. When the flood is first served, a quiet peer asks.
struct Stage {
    toy: Toy,
    stop: Barrier,
    quiet: Mutex<Option<Peer>>,
    /// The codes served after that.
    served: Mutex<Vec<i32>>,
}

impl Service for Stage {
    fn serve(&self, conn: &Arc<Connection>, requests: &[Request<'_>], out: &mut Outbox) {
        let mut served = self.served.lock().expect("no test panics with it");
        if requests[0].header.code == KEEP {
            self.stop.wait();
            self.stop.wait();
            served.clear();
            return;
        }
        if served.is_empty()
            && let Some(quiet) = self.quiet.lock().expect("as above").as_mut()
        {
            quiet.send(&Command::request(QUIET));
        }
        served.extend(requests.iter().map(|request| request.header.code));
        self.toy.serve(conn, requests, out);
    }
}

/// How many requests of a flood are served before the one that a quiet peer sends when the flood begins.
fn served_before_a_quiet_peer(flooding: &Command) -> usize {
    let io = IoThreads::start(1, "test-io").unwrap();
    let stage = Arc::new(Stage {
        toy: Toy::default(),
        stop: Barrier::new(2),
        quiet: Mutex::default(),
        served: Mutex::default(),
    });
    let options = ListenOptions::new(SocketAddr::from(([127, 0, 0, 1], 0)));
    let listener = Listener::bind(&io, options, Arc::clone(&stage) as Arc<dyn Service>).unwrap();
    let connect = || Peer::connect(listener.local_addr());
    let mut flooders: Vec<_> = (0..FLOODERS).map(|_| connect()).collect();
    let burst = frame(flooding).repeat(BURST);
    let receive_burst = |peer: &mut Peer| {
        for _ in 0..BURST {
            assert_eq!(peer.receive().unwrap().opaque, flooding.opaque);
        }
    };
    for _ in 0..8 {
        for peer in &mut flooders {
            peer.write(&burst);
            receive_burst(peer);
        }
    }
    let (mut quiet, mut stopper) = (connect(), connect());
    for _ in 0..2 {
        quiet.assert_works();
    }
    stopper.assert_works();
    stopper.send(&Command::request(KEEP));
    stage.stop.wait();
    *stage.quiet.lock().unwrap() = Some(quiet);
    for peer in &mut flooders {
        peer.write(&burst);
    }
    stage.stop.wait();
    flooders.iter_mut().for_each(receive_burst);
    stopper.assert_works();
    let served = stage.served.lock().unwrap();
    served.iter().position(|code| *code == QUIET).unwrap()
}

#[test]
fn a_quiet_peer_is_not_queued_behind_peers_that_send_much() {
    let flooding = Command::request(ECHO).with_body(vec![0; 1024]);
    let before = served_before_a_quiet_peer(&flooding);
    assert!(before <= 3 * BURST, "{before} of {}", FLOODERS * BURST);
}

#[test]
fn a_quiet_peer_is_not_queued_behind_peers_that_ask_for_much() {
    let flooding = Command::request(LARGE).with_ext("n", "32768");
    let before = served_before_a_quiet_peer(&flooding);
    assert!(before < BURST, "{before} of {}", FLOODERS * BURST);
}
