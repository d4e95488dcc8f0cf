//! Routes: where a topic's queues are, and which brokers a cluster has.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{TopicQueueMappingInfo, json_body};
use crate::remoting::{Command, request_code, response_code};
use crate::{json, order::QueueList};

/// `TopicRouteData`, answer to code 105.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct TopicRouteData {
    /// The broker groups that have the topic.
    pub broker_datas: Vec<BrokerData>,
    /// Filter servers by broker address; a leftover, mostly empty.
    pub filter_server_table: BTreeMap<String, Vec<String>>,
    /// `broker:queues;…` of an ordered topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order_topic_conf: Option<String>,
    /// Queues by broker group.
    pub queue_datas: Vec<QueueData>,
    /// The fixed list of a topic that keeps its order. Only this project's NameServers send it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_list: Option<QueueList>,
    /// Static topics only, by broker name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_queue_mapping_by_broker: Option<BTreeMap<String, TopicQueueMappingInfo>>,
}

impl TopicRouteData {
    /// Adds the groups of the fixed list that are away, without an address, so that their queues still count.
    pub fn add_absent_groups(&mut self) {
        for (name, count) in self.queue_list.iter().flat_map(|it| &it.queues) {
            if let Err(at) = (self.queue_datas).binary_search_by(|it| it.broker_name.cmp(name)) {
                let queues = QueueData {
                    broker_name: name.clone(),
                    perm: super::PERM_WRITE,
                    write_queue_nums: *count as i32,
                    ..QueueData::default()
                };
                self.queue_datas.insert(at, queues);
                self.broker_datas.push(BrokerData {
                    broker_name: name.clone(),
                    ..BrokerData::default()
                });
            }
        }
    }

    /// The form for requests of versions below V4_9_4: integer keys without quotes.
    #[must_use]
    pub fn to_json_legacy(&self) -> Vec<u8> {
        json::without_key_quotes(self)
    }
}

/// `BrokerData`: one broker group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BrokerData {
    /// Address by broker id; 0 is the master.
    pub broker_addrs: BTreeMap<i64, String>,
    /// The group's name.
    pub broker_name: String,
    /// The cluster.
    pub cluster: String,
    /// Whether the smallest replica may stand in for the master.
    pub enable_acting_master: bool,
    /// The zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone_name: Option<String>,
}

/// `QueueData`: the queues of one topic on one broker group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QueueData {
    /// The group's name.
    pub broker_name: String,
    /// 4 read, 2 write, 1 inherit.
    pub perm: i32,
    /// Queues consumers see.
    pub read_queue_nums: i32,
    /// 1 unit, 2 unit subscription.
    pub topic_sys_flag: i32,
    /// Queues producers see.
    pub write_queue_nums: i32,
}

/// `ClusterInfo`, answer to code 106.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterInfo {
    /// Broker groups by name.
    pub broker_addr_table: BTreeMap<String, BrokerData>,
    /// Names of broker groups by cluster.
    pub cluster_addr_table: BTreeMap<String, BTreeSet<String>>,
}

/// Whether a NameServer that has just started, or is cut from the brokers, would give this response to that request.
#[must_use]
pub fn knows_no_route(request: i32, response: &Command) -> bool {
    /// No empty table is this long, so large ones are not parsed twice.
    const EMPTY_BYTES_MAX: usize = 128;
    let body = &response.body;
    match request {
        _ if response.code == response_code::TOPIC_NOT_EXIST => true,
        _ if response.code != response_code::SUCCESS || body.len() > EMPTY_BYTES_MAX => false,
        request_code::GET_BROKER_CLUSTER_INFO => {
            ClusterInfo::from_json(body).is_ok_and(|it| it.broker_addr_table.is_empty())
        }
        request_code::GET_ALL_TOPIC_LIST_FROM_NAMESERVER | request_code::GET_TOPICS_BY_CLUSTER => {
            super::TopicList::from_json(body).is_ok_and(|it| it.topic_list.is_empty())
        }
        _ => false,
    }
}

/// `BrokerMemberGroup`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BrokerMemberGroup {
    /// Address by broker id.
    pub broker_addrs: BTreeMap<i64, String>,
    /// The group's name.
    pub broker_name: String,
    /// The cluster.
    pub cluster: String,
}

/// `GetBrokerMemberGroupResponseBody`, answer to code 901.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BrokerMemberGroupResponse {
    /// The group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker_member_group: Option<BrokerMemberGroup>,
}

json_body!(
    TopicRouteData: REQUEST_ENTRIES_MAX,
    ClusterInfo,
    BrokerMemberGroup,
    BrokerMemberGroupResponse
);
