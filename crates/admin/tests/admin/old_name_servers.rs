//! Java NameServers of 4.x, which never respond to a request that they do not know.

use std::{sync::Arc, time::Duration};

use crate::common::{
    Answering, Cluster, NO_ANSWER, NameServer, client, client_within, listen, topic,
};
use rmq_admin::NameServerError;
use rmq_net::{IoThreads, Listener, Request};
use rmq_protocol::remoting::{Command, VERSION, response_code};

const V4_9_7: i32 = 407;

struct Silent {
    inner: Arc<NameServer>,
    version: i32,
}

impl Answering for Silent {
    fn answer(&self, request: &Request<'_>) -> Command {
        let mut response = self.inner.answer(request);
        response.version = self.version;
        if response.code == response_code::REQUEST_CODE_NOT_SUPPORTED {
            response.code = NO_ANSWER;
        }
        response
    }
}

fn silent(io: &IoThreads, cluster: &Cluster, version: i32) -> Listener {
    let inner = Arc::clone(&cluster.name_server);
    listen(io, &Arc::new(Silent { inner, version }), &Arc::default())
}

#[tokio::test]
async fn a_name_server_of_4x_gives_brokers_and_routes_and_counts_as_reachable() {
    let (io, cluster) = (IoThreads::start(1, "io").unwrap(), Cluster::start(&["a"]));
    cluster.broker(0).add_topic("T", 1);
    let old = silent(&io, &cluster, V4_9_7);
    let admin = client(&[old.local_addr().to_string()]);
    let (_, info) = admin.expected_brokers().await.unwrap();
    assert!(info.broker_addr_table.contains_key("a"));
    admin.route(&topic("T")).await.unwrap();
    let survey = admin.survey(None).await.unwrap();
    assert_eq!(*survey.name_servers[0].brokers.as_ref().unwrap(), 1);
}

#[tokio::test]
async fn a_newer_name_server_that_withholds_its_roster_is_an_error() {
    let (io, cluster) = (IoThreads::start(1, "io").unwrap(), Cluster::start(&["a"]));
    let slow = silent(&io, &cluster, VERSION);
    let admin = client_within(&[slow.local_addr().to_string()], Duration::from_secs(1));
    let error = admin.expected_brokers().await.unwrap_err();
    assert!(
        matches!(error, NameServerError::NoneAnswers { .. }),
        "{error}"
    );
}
