//! A NameServer that accepts connections and never responds.

use std::net::TcpListener;

use crate::common::{Cluster, client_within, listen, topic};
use rmq_net::IoThreads;
use rmq_testing::{limit, soon};

#[tokio::test]
async fn reads_do_not_wait_for_the_deadline_of_a_frozen_name_server() {
    let io = IoThreads::start(1, "io").unwrap();
    let cluster = Cluster::start(&["a"]);
    cluster.broker(0).add_topic("T", 1);
    let frozen = TcpListener::bind("127.0.0.1:0").unwrap();
    let healthy = listen(&io, &cluster.name_server, &std::sync::Arc::default());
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
