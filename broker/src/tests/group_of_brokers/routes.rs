//! Where clients find a group: its master under id 0, whoever that is, and its replicas.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rmq_namesrv::{NameServer, NamesrvOptions};
use rmq_net::IoThreads;
use rmq_protocol::{
    body::{KvTable, RegisterBrokerBody, TopicConfig, TopicConfigList, TopicRouteData},
    remoting::{Command, request_code as code},
};
use rmq_testing::eventually;
use rmq_types::SystemClock;
use std::sync::Arc;

use super::Group;
use crate::tests::{Peer, ok};

/// Ids and addresses of the group in a topic's route.
async fn members(group: &Group, server: &str, topic: &str) -> Option<BTreeMap<i64, String>> {
    let ask = Command::request(code::GET_ROUTEINFO_BY_TOPIC).with_ext("topic", topic.to_owned());
    let within = std::time::Duration::from_secs(5);
    let answer = group.client.call(server, ask, within).await.ok()?;
    let route = TopicRouteData::from_json(&answer.body).ok()?;
    let data = route.broker_datas.into_iter().next()?;
    Some(data.broker_addrs.into_iter().collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_master_takes_the_place_of_the_old_one_in_every_route() {
    let folder = tempfile::tempdir().unwrap();
    let io = IoThreads::start(1, "names").unwrap();
    let mut options = NamesrvOptions::new(folder.path());
    options.bind_address = [127, 0, 0, 1].into();
    options.listen_port = 0;
    let names = NameServer::start(&io, options, Arc::new(SystemClock)).unwrap();
    let server = names.local_addr().to_string();
    // Registrations come from changes only.
    let lines = format!("registerNameServerPeriod=60000\nnamesrvAddr={server}\n");
    let mut group = Group::start(2, &lines, &[]).await;
    let first = group.in_sync(1).await;
    group.send_all("T", 0..1).await;
    let address = |group: &Group, broker: usize| group.brokers[broker].address().to_owned();
    let shows = async |group: &Group, master: usize| {
        let wanted = address(group, master);
        eventually("the route names the master", async || {
            let found = members(group, &server, "T").await?;
            let others = found.iter().filter(|(id, _)| **id != 0);
            let alone = others.clone().all(|(_, address)| *address != wanted);
            (found.get(&0) == Some(&wanted) && alone).then_some(found.len())
        })
        .await
    };
    shows(&group, first).await;
    group.brokers[first].kill();
    let second = group.master().await;
    shows(&group, second).await;
    group.brokers[first].start_again().await;
    group.in_sync(1).await;
    // The former master is there as a replica.
    let former = address(&group, first);
    eventually("the former master is routed as a replica", async || {
        let found = members(&group, &server, "T").await?;
        let replica = found.iter().find(|(_, address)| **address == former);
        replica.filter(|(id, _)| **id != 0).map(|_| ())
    })
    .await;
    shows(&group, second).await;
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn with_many_topics_a_replica_registers_none_and_a_new_master_takes_the_routes_first() {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let received = Arc::clone(&requests);
    let names = Peer::start(move |request| {
        if request.code == code::REGISTER_BROKER {
            received.lock().push(request.clone());
        }
        Command::response(0, 0)
    });
    let mut group = Group::start(2, &format!("namesrvAddr={}\n", names.address()), &[]).await;
    let master = group.in_sync(1).await;
    let topics = (0..300).map(|number| TopicConfig::named(format!("T{number}")));
    let list = TopicConfigList {
        topic_config_list: topics.collect(),
    };
    let create = Command::request(code::UPDATE_AND_CREATE_TOPIC_LIST).with_body(list.to_json());
    ok(group.brokers[master].call(create).await);
    let replica = &group.brokers[1 - master];
    let address = replica.address().to_owned();
    let tables = |as_master: bool| {
        let mut all = requests.lock().clone();
        all.retain(|it| it.ext.get("brokerAddr") == Some(address.as_str()));
        all.retain(|it| (it.ext.get("brokerId") == Some("0")) == as_master);
        let table = |it: &Command| {
            let body = RegisterBrokerBody::decode(&it.body, false, 0, it.version);
            body.unwrap().topic_config_serialize_wrapper
        };
        all.iter().map(table).collect::<Vec<_>>()
    };
    eventually("the replica has the topics", async || {
        replica.shared().tables.topics().contains("T299")
    })
    .await;
    requests.lock().clear();
    replica.shared().peers.registrar.refresh();
    eventually("the replica registers no topics", async || {
        tables(false)
            .iter()
            .any(|it| it.topic_config_table.is_empty())
    })
    .await;

    group.brokers[master].kill();
    eventually("the new master registers", async || tables(true).len() >= 2).await;
    let sent = tables(true);
    assert!(sent[0].topic_config_table.is_empty());
    assert!(sent[1].topic_config_table.contains_key("T299"));
    assert_ne!(sent[0].data_version, sent[1].data_version);
    assert_eq!(
        sent[0].data_version.state_version,
        sent[1].data_version.state_version
    );
    group.brokers[master].start_again().await;
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_master_tells_how_far_behind_each_replica_is() {
    let group = Group::start(2, "", &[]).await;
    let master = group.in_sync(1).await;
    let said = eventually("the replica is reported in sync", async || {
        let ask = Command::request(code::GET_BROKER_RUNTIME_INFO);
        let answer = group.ask(master, ask).await?;
        let table = KvTable::from_json(&answer.body).ok()?.table;
        let mut lines = table.into_iter();
        let (_, said) = lines.find(|(key, _)| key.starts_with("replicaLag_"))?;
        said.ends_with(",true").then_some(said)
    })
    .await;
    assert_eq!(said.split(',').count(), 3, "{said}");
    group.stop().await;
}
