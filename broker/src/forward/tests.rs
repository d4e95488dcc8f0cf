//! A relay whose master accepts connections and does not respond.

use rmq_net::{
    Client, ClientOptions, Connection, IoThreads, ListenOptions, Listener, Outbox, Request,
    Service, tls::Tls,
};
use rmq_protocol::remoting::{Command, request_code};
use rmq_testing::{eventually, limit};

use super::*;

#[derive(Default)]
struct Master {
    responds: AtomicBool,
    requests: AtomicUsize,
}

impl Service for Master {
    fn serve(&self, conn: &Arc<Connection>, requests: &[Request<'_>], _out: &mut Outbox) {
        for request in requests {
            self.requests.fetch_add(1, Ordering::SeqCst);
            if self.responds.load(Ordering::SeqCst) {
                let opaque = request.header.opaque;
                let _ = conn.send(&Command::response(opaque, response_code::SUCCESS));
            }
        }
    }
}

struct Member(Arc<Forwarding>);

impl Service for Member {
    fn serve(&self, conn: &Arc<Connection>, requests: &[Request<'_>], _out: &mut Outbox) {
        for request in requests {
            let call = Call::new(conn, request, Instant::now());
            assert!(divert_at_start(&self.0, &call, false).unwrap());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sends_do_not_each_wait_for_a_link_to_a_silent_master_and_arrive_once_it_responds() {
    const SENDS: usize = 30;
    let io = IoThreads::start(1, "names").unwrap();
    let any_port = || ListenOptions::new("127.0.0.1:0".parse().unwrap());
    let master = Arc::<Master>::default();
    let master_port = Listener::bind(&io, any_port(), Arc::<Master>::clone(&master)).unwrap();
    let settings = Settings::default();
    let forwarding = Forwarding::new(&settings, Tls::open(&settings.tls).unwrap());
    *forwarding.successor.lock() = Some(master_port.local_addr().to_string());
    let member = Arc::new(Member(Arc::new(forwarding)));
    let member_port = Listener::bind(&io, any_port(), member).unwrap();
    let address = member_port.local_addr().to_string();
    let client = Client::new(ClientOptions::default());
    let is_sent = async || {
        let send = Command::request(request_code::SEND_MESSAGE_V2);
        client.call(&address, send, limit()).await.unwrap().code == response_code::SUCCESS
    };

    for _ in 0..SENDS {
        assert!(!is_sent().await);
    }
    let links = master.requests.load(Ordering::SeqCst);
    assert!(links < SENDS, "{links} links");

    master.responds.store(true, Ordering::SeqCst);
    eventually("a send arrives", is_sent).await;
}
