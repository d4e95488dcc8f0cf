//! A running cluster for teams, as the operator sees one: its objects, and a master on loopback that stores what it
//! is sent and is also the NameServer. The benchmark uses it too.

use super::api_server::ApiServer;
use bytes::{Buf as _, BytesMut};
use parking_lot::Mutex;
use rmq_protocol::body::TopicConfig;
use rmq_protocol::header::{LIST_QUOTAS, SET_QUOTAS};
use rmq_protocol::remoting::{
    Command, Serializer, Split, request_code as code, response_code, split_frame,
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

pub(crate) const CLUSTER: &str = "/apis/rocketmq.rs/v1alpha1/namespaces/mq/rocketmqclusters/shop";

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Master {
    address: String,
    pub(crate) is_down: bool,
    pub(crate) topics: BTreeMap<String, TopicConfig>,
    pub(crate) groups: BTreeMap<String, Value>,
    pub(crate) users: BTreeMap<String, Value>,
    pub(crate) acls: BTreeMap<String, Value>,
    pub(crate) quotas: BTreeMap<String, Value>,
}

impl Master {
    fn respond(&mut self, request: &Command) -> Command {
        let field = |name: &str| request.ext.get(name).unwrap_or_default();
        let success = Command::success(request.opaque);
        let body = match request.code {
            _ if self.is_down => {
                return Command::response(request.opaque, response_code::SYSTEM_ERROR);
            }
            code::GET_TOPIC_CONFIG => match self.topics.get(field("topic")) {
                Some(config) => json!(config),
                None => return Command::response(request.opaque, response_code::TOPIC_NOT_EXIST),
            },
            code::GET_ALL_TOPIC_CONFIG => json!({"topicConfigTable": self.topics}),
            code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG => {
                json!({"subscriptionGroupTable": self.groups})
            }
            code::GET_BROKER_CLUSTER_INFO => json!({
                "brokerAddrTable": {"broker-0": {"cluster": "shop", "brokerName": "broker-0", "brokerAddrs": {"0": self.address}}},
                "clusterAddrTable": {"shop": ["broker-0"]},
            }),
            code::AUTH_GET_USER => json!(self.users.get(field("username"))),
            code::AUTH_LIST_USER => self.users.values().cloned().collect(),
            code::AUTH_GET_ACL => json!(self.acls.get(field("subject"))),
            code::AUTH_LIST_ACL => self.acls.values().cloned().collect(),
            LIST_QUOTAS => json!({"quotas": self.quotas.values().collect::<Vec<_>>()}),
            _ => {
                self.change(request);
                json!({})
            }
        };
        if body.is_null() {
            success
        } else {
            success.with_body(body.to_string())
        }
    }

    fn change(&mut self, request: &Command) {
        let field = |name: &str| request.ext.get(name).unwrap_or_default().to_owned();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        match request.code {
            code::UPDATE_AND_CREATE_TOPIC => {
                let mut config = TopicConfig::named(field("topic").as_str());
                config.read_queue_nums = field("readQueueNums").parse().unwrap_or(0);
                config.write_queue_nums = field("writeQueueNums").parse().unwrap_or(0);
                config.perm = field("perm").parse().unwrap_or(0);
                config.attributes = [("message.type".into(), "NORMAL".into())].into();
                self.topics.insert(field("topic"), config);
            }
            code::DELETE_TOPIC_IN_BROKER => drop(self.topics.remove(&field("topic"))),
            code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => {
                self.groups.insert(text(&body["groupName"]), body);
            }
            code::AUTH_CREATE_USER | code::AUTH_UPDATE_USER => {
                let user = self.users.entry(field("username")).or_default();
                for (key, value) in body.as_object().into_iter().flatten() {
                    user[key] = value.clone();
                }
            }
            code::AUTH_DELETE_USER => {
                self.users.remove(&field("username"));
                self.acls.remove(&format!("User:{}", field("username")));
            }
            code::AUTH_UPDATE_ACL => drop(self.acls.insert(field("subject"), body)),
            SET_QUOTAS => {
                let entry = &body["quotas"][0];
                self.quotas.insert(text(&entry["name"]), entry.clone());
            }
            _ => {}
        }
    }
}

async fn talk(mut stream: TcpStream, master: Arc<Mutex<Master>>) -> anyhow::Result<()> {
    stream.set_nodelay(true)?;
    let (mut read, mut out) = (BytesMut::new(), BytesMut::new());
    while stream.read_buf(&mut read).await? > 0 {
        while let Split::Frame { frame, consumed } = split_frame(&read, 1 << 20)? {
            let request = Command::decode(frame)?;
            read.advance(consumed);
            master
                .lock()
                .respond(&request)
                .encode(Serializer::Json, &mut out);
        }
        stream.write_all(&out.split()).await?;
    }
    Ok(())
}

/// Puts the cluster `mq/shop` with these grants in force. Its master runs as long as the tasks are kept.
pub(crate) async fn start(
    server: &ApiServer,
    teams: &Value,
) -> anyhow::Result<(Arc<Mutex<Master>>, JoinSet<()>)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let (port, address) = (
        listener.local_addr()?.port(),
        listener.local_addr()?.to_string(),
    );
    let cluster = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "RocketMQCluster",
        "spec": {
            "version": "0.5.0", "nameServer": {"externalRef": [address]},
            "brokers": {"groups": 1, "replicasPerGroup": 0}, "teams": teams,
        },
        "status": {"security": {"stage": {"accessControl": "Enforced"}}, "teams": teams},
    });
    server.put(CLUSTER, cluster);
    let group = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "BrokerGroup",
        "spec": {"cluster": "shop", "index": 0, "brokerName": "broker-0", "members": 1, "minInSync": 1, "storageSize": "1Gi"},
        "status": {
            "writable": true,
            "currentMaster": {"pod": "master", "brokerId": 0, "address": address, "since": "2026-01-01T00:00:00Z"},
        },
    });
    server.put(
        "/apis/rocketmq.rs/v1alpha1/namespaces/mq/brokergroups/shop-broker-0",
        group,
    );
    let pod = json!({
        "metadata": {"labels": {
            "rocketmq.rs/cluster": "shop", "app.kubernetes.io/name": "rocketmq",
            "app.kubernetes.io/instance": "shop", "app.kubernetes.io/component": "broker",
        }},
        "spec": {"containers": [{"name": "broker", "ports": [{"name": "remoting", "containerPort": port}]}]},
        "status": {"podIP": "127.0.0.1", "containerStatuses": [{"state": {"running": {}}}]},
    });
    server.put("/api/v1/namespaces/mq/pods/master", pod);
    // The cluster's own reconcile would find that none of this is real.
    server.refuse(Some(Box::new(|it| {
        (it.is_write() && it.path.starts_with(CLUSTER)).then_some(500)
    })));
    let master = Arc::new(Mutex::new(Master {
        address,
        ..Master::default()
    }));
    let (shared, mut tasks) = (Arc::clone(&master), JoinSet::new());
    tasks.spawn(async move {
        let mut talks = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            talks.spawn(talk(stream, Arc::clone(&shared)));
        }
    });
    Ok((master, tasks))
}

/// The path of `namespace/plural/name`.
pub(crate) fn at(object: &str) -> String {
    format!("/apis/rocketmq.rs/v1alpha1/namespaces/{object}")
}

/// Creates or edits `namespace/plural/name`, as an object of the cluster.
pub(crate) fn declare(server: &ApiServer, object: &str, mut spec: Value) {
    spec["cluster"] = json!("shop");
    spec["clusterNamespace"] = json!("mq");
    server.put(&at(object), json!({"spec": spec}));
}
