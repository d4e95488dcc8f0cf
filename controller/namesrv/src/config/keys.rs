//! The NameServer's keys.
//!
//! **Invariant:** every key of Java 4.0 to 5.5 is applied, pinned or listed as having no effect.

use std::{collections::BTreeMap, net::IpAddr, path::PathBuf};

use rmq_config::{
    Form, Key, NamespaceMode, Pinned, Table, java, key, pin,
    syntax::{Millis, Number, Port, Seconds},
};

use super::NamesrvOptions;

pub(super) static TABLE: Table<NamesrvOptions> = Table {
    java_form: Form::Properties,
    keys: KEYS,
    shared: rmq_config::tls_keys!(NamesrvOptions => tls),
    pinned: &[PINNED, java::TLS],
    ignored: &[IGNORED, CONTROLLER, java::NETTY],
    guarded: &[
        "authenticationEnabled",
        "bindAddress",
        "configBlackList",
        "kvConfigPath",
    ],
};

#[rustfmt::skip]
#[expect(clippy::zero_sized_map_values, reason = "the map type only names a syntax")]
const KEYS: &[Key<NamesrvOptions>] = &[
    key!(NamesrvOptions, Restart "adminCredentialsFile": Option<PathBuf> => admission.administrators,
        "JSON list of the administrators' accessKey and secretKey; reloaded when it changes."),
    key!(NamesrvOptions, Restart "authAuditOnly": bool => admission.audit_only,
        "Whether requests that authenticationEnabled would deny are logged and served."),
    key!(NamesrvOptions, Restart "authenticationEnabled": bool => admission.authentication,
        "Whether administrative requests and those of servers need credentials."),
    key!(NamesrvOptions, Restart "bindAddress": IpAddr => bind_address,
        "Address to listen on."),
    key!(NamesrvOptions, Restart "configBlackList": Vec<String> => black_list,
        "Additional keys that cannot be changed at run time."),
    key!(NamesrvOptions, Restart "connectionsMax": Number<usize, 1, 10_000_000> => connections_max,
        "Maximum number of open connections."),
    key!(NamesrvOptions, Live "deleteTopicWithBrokerRegistration": bool => live.delete_topic_with_broker_registration,
        "Whether topics that are missing from a broker's registration lose their route to it."),
    key!(NamesrvOptions, Live "enableAllTopicList": bool => live.enable_all_topic_list,
        "Whether clients may list all topics."),
    key!(NamesrvOptions, Restart "enableProxyProtocol": bool => proxy_protocol,
        "Whether a connection may start with a PROXY protocol header, whose client address is then trusted."),
    key!(NamesrvOptions, Live "enableTopicList": bool => live.enable_topic_list,
        "Whether clients may list topics by cluster or unit."),
    key!(NamesrvOptions, Restart "kvConfigPath": PathBuf => kv_path,
        "File of the KV configuration."),
    key!(NamesrvOptions, Restart "listenPort": Port => listen_port,
        "Port to listen on; 0 picks a free one."),
    key!(NamesrvOptions, Restart "listenerPorts": BTreeMap<String, Port> => listener_ports,
        "Additional ports, such as external=9877. Routes on each carry the brokers' advertisedListeners address of that name."),
    key!(NamesrvOptions, Restart "namespaceMode": NamespaceMode => namespace_mode,
        "Whether a client with a 5.x namespace receives the route of namespace%topic; set it as on the brokers."),
    key!(NamesrvOptions, Live "needWaitForService": bool => live.need_wait_for_service,
        "Whether route queries are refused after a start until brokers have had time to register."),
    key!(NamesrvOptions, Live "notifyMinBrokerIdChanged": bool => live.notify_min_broker_id_changed,
        "Whether a group is notified when its smallest broker id changes."),
    key!(NamesrvOptions, Live "orderMessageEnable": bool => live.order_message_enable,
        "Whether routes include the ordered-topic configuration."),
    key!(NamesrvOptions, Live "returnOrderTopicConfigToBroker": bool => live.return_order_topic_config_to_broker,
        "Whether brokers receive the ordered-topic configuration when they register."),
    key!(NamesrvOptions, Live "scanNotActiveBrokerInterval": Millis<10, 3_600_000> => live.scan_interval,
        "Milliseconds between checks for brokers that have stopped sending heartbeats."),
    key!(NamesrvOptions, Restart "serverChannelMaxIdleTimeSeconds": Seconds<1, 86_400> => idle_timeout,
        "Seconds until an idle connection is closed."),
    key!(NamesrvOptions, Live "supportActingMaster": bool => live.support_acting_master,
        "Whether routes show the replica with the smallest id in place of a missing master."),
    key!(NamesrvOptions, Live "waitSecondsForService": Seconds<0, 86_400> => live.wait_for_service,
        "Seconds that needWaitForService waits."),
];

#[rustfmt::skip]
const PINNED: &[Pinned] = &[
    pin("clusterTest", java::OFF, "the cluster-test NameServer is not supported", "remove the key"),
    pin("enableControllerInNamesrv", java::OFF, "the controller is a separate process here",
        "run `rocketmq controller` with the controller's keys, and remove this key"),
];

/// Keys that tune the Java NameServer.
#[rustfmt::skip]
const IGNORED: &[&str] = &[
    "clientRequestThreadPoolNums", "clientRequestThreadPoolQueueCapacity", "configStorePath",
    "defaultThreadPoolNums", "defaultThreadPoolQueueCapacity", "productEnvName", "rocketmqHome",
    "serverSelectorThreads", "unRegisterBrokerQueueCapacity",
];

/// Keys of Java's embedded controller, which mean nothing while it is off.
#[rustfmt::skip]
const CONTROLLER: &[&str] = &[
    "controllerDLegerGroup", "controllerDLegerPeers", "controllerDLegerSelfId",
    "controllerRequestThreadPoolQueueCapacity", "controllerStorePath", "controllerThreadPoolNums",
    "controllerType", "electMasterMaxRetryCount", "enableElectUncleanMaster", "isProcessReadEvent",
    "jRaftControllerRPCAddr", "jRaftElectionTimeoutMs", "jRaftGroupId", "jRaftInitConf",
    "jRaftScanWaitTimeoutMs", "jRaftServerId", "jRaftSnapshotIntervalSecs", "jraftConfig",
    "mappedFileSize", "metricGrpcExporterIntervalInMills", "metricGrpcExporterTimeOutInMills",
    "metricLoggingExporterIntervalInMills", "metricsExporterType", "metricsGrpcExporterHeader",
    "metricsGrpcExporterTarget", "metricsInDelta", "metricsLabel", "metricsPromExporterHost",
    "metricsPromExporterPort", "notifyBrokerRoleChanged", "processReadEvent",
    "scanInactiveMasterInterval",
];
