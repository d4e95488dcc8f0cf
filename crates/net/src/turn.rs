//! Short requests that came alone on their connections, served together once all connections of the thread have read.
//!
//! A client that waits for each answer brings one request a read. Served one after the other, with no system
//! call between them, these find their code in the processor's caches; and a service may take those of many
//! connections as one group, for one lock and one write ([`Service::gathers`](crate::Service::gathers)).
//!
//! The turn also writes the replies, so that a connection's task runs once a request, to read it. The first that
//! joined runs once more, after all others, and has the turn served.
//!
//! Invariant: a connection has at most one request here, and neither reads nor writes until it has taken the
//! outcome: its requests and replies stay in order. Its task is woken if the outcome leaves it anything to do.

use std::cell::RefCell;
use std::mem::ManuallyDrop;
use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf, BytesMut};
use rmq_protocol::remoting::{Header, RawFrame, Split, split_frame};

use crate::endpoint::Endpoint;
use crate::service::{GROUP_MAX, Gathered, Outbox, Request};
use crate::{Connection, buffers};

/// Longest frame that waits for a turn: it is copied.
const FRAME_BYTES_MAX: usize = 4096;

thread_local! {
    static TURN: RefCell<Turn> = RefCell::default();
}

/// Who sent a frame.
pub(crate) trait Peer {
    fn conn(&self) -> &Arc<Connection>;
    /// Writes as much as is taken without waiting, and says how much that was.
    fn write_now(&self, bytes: &[u8]) -> usize;
}

/// What became of a frame.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// It was served, and this is what is unsent of the replies.
    Served(BytesMut),
    /// It is no request, and here it is again.
    Left(Vec<u8>),
    /// The service panicked.
    Panic,
}

#[derive(Default)]
struct Turn {
    /// Whose the waiting frames are.
    endpoint: Option<Arc<Endpoint>>,
    waiting: Vec<Waiting>,
    /// Their frames, one behind the other.
    frames: Vec<u8>,
    /// By place.
    outcomes: Vec<Option<Outcome>>,
    free: Vec<usize>,
}

struct Waiting {
    place: usize,
    peer: Arc<dyn Peer>,
    /// Where it stands in the frames.
    frame: Range<usize>,
}

/// The claim to an outcome, on the thread that gave it.
#[derive(Debug)]
pub(crate) struct Place {
    index: usize,
    is_first: bool,
}

/// Lets what was read wait for the thread's turn, if it is one short frame and no more.
pub(crate) fn join(
    endpoint: &Arc<Endpoint>,
    peer: &Arc<impl Peer + 'static>,
    read: &[u8],
) -> Option<Place> {
    only_frame(read, endpoint.limits.frame_bytes_max.min(FRAME_BYTES_MAX))?;
    TURN.with_borrow_mut(|turn| {
        let is_same = |other| Arc::ptr_eq(other, endpoint);
        if !turn.endpoint.as_ref().is_some_and(is_same) {
            turn.serve();
            turn.endpoint = Some(Arc::clone(endpoint));
        }
        let place = turn.free.pop().unwrap_or_else(|| {
            turn.outcomes.push(None);
            turn.outcomes.len() - 1
        });
        let (peer, start) = (Arc::clone(peer), turn.frames.len());
        let frame = start..start + read.len();
        let is_first = turn.waiting.is_empty();
        turn.waiting.push(Waiting { place, peer, frame });
        turn.frames.extend_from_slice(read);
        Some(Place {
            index: place,
            is_first,
        })
    })
}

impl Place {
    /// Whether nobody waited before it: then its task must ask for the outcome without being woken.
    pub(crate) fn is_first(&self) -> bool {
        self.is_first
    }

    /// The first to ask serves all that wait.
    pub(crate) fn outcome(self) -> Outcome {
        // Nothing will be left to take back.
        let place = ManuallyDrop::new(self).index;
        TURN.with_borrow_mut(|turn| {
            if turn.outcomes[place].is_none() {
                turn.serve();
            }
            turn.free.push(place);
            let outcome = turn.outcomes[place].take();
            outcome.expect("a turn leaves an outcome in the place of all that waited")
        })
    }
}

impl Drop for Place {
    /// The connection is cut off: its frame is not served.
    fn drop(&mut self) {
        // A thread that ends has dropped all of it.
        let _ = TURN.try_with(|turn| {
            let mut turn = turn.borrow_mut();
            turn.waiting.retain(|waiting| waiting.place != self.index);
            turn.outcomes[self.index] = None;
            turn.free.push(self.index);
            match turn.waiting.first() {
                // This may have been the one that would have asked.
                Some(next) => next.peer.conn().outbound.wake_task(),
                None => turn.reset(),
            }
        });
    }
}

impl Turn {
    fn serve(&mut self) {
        let Some(endpoint) = self.endpoint.take() else {
            return;
        };
        for group in self.waiting.chunks(GROUP_MAX) {
            serve_group(&endpoint, group, &self.frames, &mut self.outcomes);
        }
        for Waiting { place, peer, frame } in self.waiting.drain(..) {
            let left = || Outcome::Left(self.frames[frame].to_vec());
            let is_done = match self.outcomes[place].get_or_insert_with(left) {
                Outcome::Served(replies) => write(&*peer, replies),
                Outcome::Left(_) | Outcome::Panic => false,
            };
            if !is_done {
                peer.conn().outbound.wake_task();
            }
        }
        self.reset();
    }

    /// Once nobody waits.
    fn reset(&mut self) {
        self.endpoint = None;
        self.frames.clear();
        self.frames.shrink_to(GROUP_MAX * FRAME_BYTES_MAX);
    }
}

/// Whether all of the replies left; the rest stays in them.
fn write(peer: &dyn Peer, replies: &mut BytesMut) -> bool {
    let written = if replies.is_empty() {
        0
    } else {
        peer.write_now(replies)
    };
    if written < replies.len() {
        replies.advance(written);
        return false;
    }
    buffers::give_back(replies);
    true
}

fn serve_group(
    endpoint: &Endpoint,
    group: &[Waiting],
    frames: &[u8],
    outcomes: &mut [Option<Outcome>],
) {
    let outbox = || Outbox::new(buffers::borrow(), endpoint.serializer);
    let outcome = |served: bool, out: Outbox| {
        Some(if served {
            Outcome::Served(out.into_parts().0)
        } else {
            Outcome::Panic
        })
    };
    let mut places = Vec::with_capacity(group.len());
    let mut gathered = Vec::with_capacity(group.len());
    for Waiting { place, peer, frame } in group {
        let conn = peer.conn();
        let Some(request) = request_of(&frames[frame.clone()]) else {
            continue;
        };
        conn.touch(endpoint.tick());
        if endpoint.service.gathers(request.header.code) {
            places.push(*place);
            gathered.push(Gathered { conn, request });
            continue;
        }
        let mut out = outbox();
        let served = endpoint.guard(conn.peer_addr(), |service| {
            service.serve(conn, &[request], &mut out);
        });
        outcomes[*place] = outcome(served, out);
    }
    let Some(first) = gathered.first() else {
        return;
    };
    let mut outs: Vec<Outbox> = places.iter().map(|_| outbox()).collect();
    let served = endpoint.guard(first.conn.peer_addr(), |service| {
        service.serve_gathered(&gathered, &mut outs);
    });
    for (place, out) in places.into_iter().zip(outs) {
        outcomes[place] = outcome(served, out);
    }
}

fn only_frame(bytes: &[u8], bytes_max: usize) -> Option<RawFrame<'_>> {
    match split_frame(bytes, bytes_max) {
        Ok(Split::Frame { frame, consumed }) if consumed == bytes.len() => Some(frame),
        _ => None,
    }
}

fn request_of(bytes: &[u8]) -> Option<Request<'_>> {
    let frame = only_frame(bytes, FRAME_BYTES_MAX)?;
    let header = Header::decode(frame.serializer, frame.header).ok()?;
    let body = frame.body;
    (!header.is_response()).then_some(Request { header, body })
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::sync::Mutex;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::{Context, Wake, Waker};

    use rmq_protocol::remoting::{Command, Serializer};

    use super::*;
    use crate::Service;
    use crate::endpoint::Limits;

    const TOGETHER: i32 = 1;
    const ALONE: i32 = 2;
    const PANIC: i32 = 3;

    /// Answers with the body, and notes how many requests it was given together.
    #[derive(Default)]
    struct Echo(Mutex<Vec<usize>>);

    impl Service for Echo {
        fn serve(&self, _conn: &Arc<Connection>, requests: &[Request<'_>], out: &mut Outbox) {
            assert_ne!(requests[0].header.code, PANIC);
            out.buffer().extend_from_slice(requests[0].body);
        }

        fn gathers(&self, code: i32) -> bool {
            code == TOGETHER
        }

        fn serve_gathered(&self, all: &[Gathered<'_>], outs: &mut [Outbox]) {
            self.0.lock().unwrap().push(all.len());
            for (one, out) in all.iter().zip(outs) {
                out.buffer().extend_from_slice(one.request.body);
            }
        }
    }

    /// A connection with its socket and its task.
    struct Wire {
        conn: Arc<Connection>,
        room: usize,
        written: Mutex<Vec<u8>>,
        woken: AtomicBool,
    }

    impl Peer for Wire {
        fn conn(&self) -> &Arc<Connection> {
            &self.conn
        }

        fn write_now(&self, bytes: &[u8]) -> usize {
            let taken = &bytes[..bytes.len().min(self.room)];
            self.written.lock().unwrap().extend(taken);
            taken.len()
        }
    }

    impl Wake for Wire {
        fn wake(self: Arc<Self>) {
            self.woken.store(true, Ordering::SeqCst);
        }
    }

    type Asked = (Place, Arc<Wire>);

    struct Port(Arc<Endpoint>, Arc<Echo>);

    impl Port {
        fn new() -> Self {
            let limits = Limits {
                frame_bytes_max: 1 << 20,
                unfinished_bytes_max: 0,
                outbound_bytes_max: 0,
                outbound_bytes_kept: 0,
                pending_max: 0,
            };
            let echo = Arc::new(Echo::default());
            let endpoint = Endpoint::new(limits, Serializer::Json, Arc::<Echo>::clone(&echo));
            Self(Arc::new(endpoint), echo)
        }

        /// On a new connection whose socket takes `room` bytes.
        fn read(&self, bytes: &[u8], room: usize) -> Option<Asked> {
            let addr = SocketAddr::from(([127, 0, 0, 1], 1));
            let wire = Arc::new(Wire {
                conn: self.0.enter(addr, addr, None),
                room,
                written: Mutex::default(),
                woken: AtomicBool::new(false),
            });
            let waker = Waker::from(Arc::clone(&wire));
            let outbound = &wire.conn.outbound;
            outbound.collect(&Context::from_waker(&waker), &mut BytesMut::new());
            Some((join(&self.0, &wire, bytes)?, wire))
        }

        fn ask(&self, code: i32, body: &str) -> Asked {
            let request = Command::request(code).with_body(body.to_owned());
            self.read(&frame(&request), usize::MAX).unwrap()
        }

        fn groups(&self) -> Vec<usize> {
            self.1.0.lock().unwrap().clone()
        }
    }

    fn frame(command: &Command) -> BytesMut {
        let mut bytes = BytesMut::new();
        command.encode(Serializer::Json, &mut bytes);
        bytes
    }

    /// What was written; then, if its task was woken, what is left for that.
    fn told((place, wire): Asked) -> String {
        let left = match place.outcome() {
            Outcome::Served(rest) => String::from_utf8(rest.to_vec()).unwrap(),
            Outcome::Left(_) => "left".to_owned(),
            Outcome::Panic => "panic".to_owned(),
        };
        let written = String::from_utf8(wire.written.lock().unwrap().clone()).unwrap();
        if wire.woken.load(Ordering::SeqCst) {
            return format!("{written}, woken: {left}");
        }
        assert_eq!(left, "", "nobody would take this");
        written
    }

    #[test]
    fn each_connection_gets_its_own_outcome_and_a_panic_is_that_of_one() {
        let port = Port::new();
        let places = [
            port.ask(TOGETHER, "a"),
            port.ask(PANIC, "b"),
            port.ask(ALONE, "c"),
            port.read(&frame(&Command::success(7)), usize::MAX).unwrap(),
            port.ask(TOGETHER, "e"),
        ];
        assert_eq!(
            places.map(told),
            ["a", ", woken: panic", "c", ", woken: left", "e"]
        );
        assert_eq!(port.groups(), [2]);
    }

    #[test]
    fn what_a_socket_does_not_take_is_left_to_its_task() {
        let port = Port::new();
        let request = frame(&Command::request(TOGETHER).with_body("abc"));
        let places = [0, 2, 3].map(|room| port.read(&request, room).unwrap());
        assert_eq!(places.map(told), [", woken: abc", "ab, woken: c", "abc"]);
    }

    #[test]
    fn when_the_first_of_a_turn_is_cut_off_the_next_is_woken_to_ask() {
        let port = Port::new();
        let [first, second, third] = ["a", "b", "c"].map(|body| port.ask(TOGETHER, body));
        assert!(first.0.is_first() && !second.0.is_first());
        drop(first);
        assert_eq!([second, third].map(told), ["b, woken: ", "c"]);
        assert!(port.ask(TOGETHER, "d").0.is_first());
    }

    #[test]
    fn a_next_request_may_join_while_outcomes_of_the_last_turn_are_not_taken() {
        let port = Port::new();
        let [first, second] = ["a", "b"].map(|body| port.ask(TOGETHER, body));
        assert_eq!(told(first), "a");
        let third = port.ask(TOGETHER, "c");
        assert_eq!((told(second), port.groups()), ("b".to_owned(), vec![2]));
        assert_eq!((told(third), port.groups()), ("c".to_owned(), vec![2, 1]));
    }

    #[test]
    fn groups_are_bounded_and_never_mix_two_ports() {
        let (one, other) = (Port::new(), Port::new());
        let mut places: Vec<_> = (0..=GROUP_MAX).map(|_| one.ask(TOGETHER, "a")).collect();
        places.push(other.ask(TOGETHER, "a"));
        assert!(places.into_iter().all(|place| told(place) == "a"));
        assert_eq!(
            (one.groups(), other.groups()),
            (vec![GROUP_MAX, 1], vec![1])
        );
    }

    #[test]
    fn a_connection_that_is_cut_off_is_not_served_and_leaves_nothing_behind() {
        let port = Port::new();
        drop(port.ask(TOGETHER, "a"));
        assert_eq!(Arc::strong_count(&port.0), 1);
        let [served, unclaimed] = ["b", "c"].map(|body| port.ask(TOGETHER, body));
        assert_eq!(told(served), "b");
        drop(unclaimed);
        assert_eq!(told(port.ask(TOGETHER, "d")), "d");
        assert_eq!(port.groups(), [2, 1]);
    }

    #[test]
    fn only_one_whole_short_frame_waits() {
        let port = Port::new();
        let short = frame(&Command::request(TOGETHER));
        let long = frame(&Command::request(TOGETHER).with_body(vec![0; FRAME_BYTES_MAX]));
        for bytes in [&short[..short.len() - 1], &short.repeat(2), &long] {
            assert!(port.read(bytes, 0).is_none());
        }
    }
}
