//! A NameServer that accepts connections and responds late or never.

use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use crate::common::{Answering, Cluster, NameServer, client_within, listen, topic};
use rmq_net::{IoThreads, Request};
use rmq_protocol::remoting::Command;
use rmq_testing::{blocking, limit, soon};

#[tokio::test]
async fn reads_do_not_wait_for_the_deadline_of_a_frozen_name_server() {
    let io = IoThreads::start(1, "io").unwrap();
    let cluster = Cluster::start(&["a"]);
    cluster.broker(0).add_topic("T", 1);
    let frozen = TcpListener::bind("127.0.0.1:0").unwrap();
    let healthy = listen(&io, &cluster.name_server, &Arc::default());
    let servers = [frozen.local_addr().unwrap(), healthy.local_addr()].map(|it| it.to_string());
    let admin = client_within(&servers, 2 * limit());
    let route = soon(admin.route(&topic("T"))).await.unwrap();
    assert_eq!(route.write_queues().len(), 1);
    let survey = soon(admin.survey(None)).await.unwrap();
    let responded: Vec<_> = survey
        .name_servers
        .iter()
        .map(|it| it.brokers.is_ok())
        .collect();
    assert_eq!(responded, [false, true]);
}

/// Responds only after another server has been asked.
struct Late {
    server: Arc<NameServer>,
    asked_elsewhere: Arc<Mutex<Vec<i32>>>,
}

impl Answering for Late {
    fn answer(&self, request: &Request<'_>) -> Command {
        blocking::eventually("the other server is asked", || {
            !self.asked_elsewhere.lock().unwrap().is_empty()
        });
        self.server.answer(request)
    }
}

#[tokio::test]
async fn an_empty_name_server_does_not_outrun_a_slow_one_that_knows_the_topic() {
    let slow_io = IoThreads::start(1, "slow").unwrap();
    let empty_io = IoThreads::start(1, "empty").unwrap();
    let cluster = Cluster::start(&["a"]);
    cluster.broker(0).add_topic("T", 1);
    let late = Arc::new(Late {
        server: Arc::clone(&cluster.name_server),
        asked_elsewhere: Arc::default(),
    });
    let slow = listen(&slow_io, &late, &Arc::default());
    let empty = listen(
        &empty_io,
        &Arc::<NameServer>::default(),
        &late.asked_elsewhere,
    );
    let servers = [slow.local_addr(), empty.local_addr()].map(|it| it.to_string());
    let route = client_within(&servers, limit()).route(&topic("T")).await;
    assert_eq!(route.unwrap().write_queues().len(), 1);
}
