//! The table: every key that means something here, its type, default and how it may change.

use std::{collections::BTreeMap, path::PathBuf};

use rmq_config::{
    Form, Key, NamespaceMode, Table, java, key,
    syntax::{HostPort, Int},
};

use super::{
    InitialUser, RequestCodes, inert, refused,
    value::{BrokerRole, FlushDiskType, RequestMode, RestoreMode, WhenFull},
};

pub(super) static TABLE: Table<Settings> = Table {
    java_form: Form::Properties,
    keys: Settings::KEYS,
    shared: rmq_config::tls_keys!(Settings => tls),
    pinned: &[java::ACCESS, java::TLS, refused::PINNED],
    ignored: &[inert::KEYS, java::NETTY, java::AUTH],
    guarded: &[
        "allAckInSyncStateSet",
        "archiveCaFile",
        "archiveCompactionBytesPerSecond",
        "archiveCredentialsDir",
        "archiveEncryption",
        "archiveEndpoint",
        "archiveGiveUp",
        "archiveGraceMillis",
        "archiveIncarnation",
        "archiveIntervalMillis",
        "archiveKmsKeyId",
        "archiveMaxBytesPerSecond",
        "archiveReadAheadBytes",
        "archiveReadCacheBytes",
        "archiveRecoveryWindowMillis",
        "archiveRegion",
        "archiveRetentionMillis",
        "archiveUrl",
        "archiveVirtualHosted",
        "archiveWhenFull",
        "authKeyFile",
        "authenticationEnabled",
        "authorizationEnabled",
        "bindAddress",
        "brokerName",
        "brokerPermission",
        "brokerRole",
        "configBlackList",
        "diskSpaceCleanForciblyRatio",
        "enableControllerMode",
        "fileReservedTime",
        "flushDiskType",
        "inSyncReplicas",
        "mappedFileSizeCommitLog",
        "mappedFileSizeConsumeQueue",
        "migrateNamesrvAddr",
        "minInSyncReplicas",
        "restoreAcceptGaps",
        "restoreCaFile",
        "restoreCluster",
        "restoreCredentialsDir",
        "restoreEndpoint",
        "restoreIncarnation",
        "restoreMode",
        "restoreRegion",
        "restoreTime",
        "restoreUrl",
        "restoreVirtualHosted",
        "storePathBrokerIdentity",
        "storePathEpochFile",
        "storePathRootDir",
    ],
};

macro_rules! settings {
    ($( $change:ident $field:ident: $type:ty = $default:expr, $key:literal, $doc:literal; )*) => {
        /// All keys with their values.
        #[derive(Clone, Debug)]
        pub struct Settings {
            $( #[doc = $doc] pub $field: $type, )*
            /// TLS, and how servers identify each other.
            pub tls: rmq_config::tls::TlsSettings,
        }

        impl Default for Settings {
            fn default() -> Self {
                Self { $( $field: $default, )* tls: rmq_config::tls::TlsSettings::default() }
            }
        }

        impl Settings {
            /// Every key, in the order of this file.
            pub const KEYS: &'static [Key<Self>] = &[
                $( key!(Settings, $change $key: $type => $field, $doc), )*
            ];

            /// All keys with their values as text.
            #[must_use]
            pub fn entries(&self) -> Vec<(&'static str, String)> {
                TABLE.entries(self)
            }
        }
    };
}

const fn int<const MIN: i64, const MAX: i64>(value: i64) -> Int<MIN, MAX> {
    Int::literal(value)
}

type Port = Int<0, 65_535>;
type Percent = Int<1, 100>;
type Millis = Int<1, 86_400_000>;
type Bytes32 = Int<1, 2_147_483_647>;

settings! {
    Restart broker_cluster_name: String = "DefaultCluster".to_owned(), "brokerClusterName", "Cluster this broker belongs to.";
    Restart broker_name: String = String::new(), "brokerName", "Name of the broker group; the host name when empty.";
    Restart zone_name: String = String::new(), "zoneName", "Zone reported to the NameServers, for clients that request routes within their own zone; none when empty.";
    Restart config_black_list: String = "configBlackList;brokerConfigPath".to_owned(), "configBlackList", "Keys that cannot be changed at run time, separated by semicolons.";
    Restart broker_id: Int<-1, { i64::MAX }> = int(0), "brokerId", "Broker id; 0 is the master. In controller mode, the controllers assign the ids.";
    Restart broker_role: BrokerRole = BrokerRole::AsyncMaster, "brokerRole", "Role in the group.";
    Live namesrv_addr: String = String::new(), "namesrvAddr", "NameServers, separated by semicolons.";
    Restart fetch_name_srv_addr_by_dns_lookup: bool = false, "fetchNameSrvAddrByDnsLookup", "Take every address of a name in namesrvAddr or migrateNamesrvAddr for a NameServer of its own.";
    Live update_name_server_addr_period: Millis = int(120_000), "updateNameServerAddrPeriod", "Time between lookups of those names; at most 10 s while a NameServer cannot be reached.";
    Restart broker_ip1: String = String::new(), "brokerIP1", "Address advertised to clients.";
    Live advertised_listeners: BTreeMap<String, HostPort> = BTreeMap::new(), "advertisedListeners", "Addresses for the clients of the NameServers' listenerPorts, such as external=mq-0.example.com:10911.";
    Restart broker_ip2: String = String::new(), "brokerIP2", "Address advertised to replicas.";
    Restart bind_address: String = "0.0.0.0".to_owned(), "bindAddress", "Address to listen on.";
    Restart listen_port: Port = int(10_911), "listenPort", "Port for clients. The VIP channel listens on this port minus 2.";
    Restart advertised_port: Port = int(0), "advertisedPort", "Port advertised to clients when another port forwards to listenPort; 0 means listenPort.";
    Restart ha_listen_port: Port = int(0), "haListenPort", "Port for replicas; 0 means listenPort + 1.";
    Restart enable_controller_mode: bool = false, "enableControllerMode", "Whether controllers elect the master of the group.";
    Restart controller_addr: String = String::new(), "controllerAddr", "Controller addresses, separated by semicolons; a name may resolve to several controllers.";
    Restart broker_heartbeat_interval: Int<50, 10_000> = int(500), "brokerHeartbeatInterval", "Milliseconds between heartbeats to the controllers.";
    Restart controller_heartbeat_timeout: Int<300, 120_000> = int(3000), "controllerHeartBeatTimeoutMills", "Milliseconds without a heartbeat after which the controllers consider a replica down.";
    Restart sync_broker_metadata_period: Int<100, 600_000> = int(5000), "syncBrokerMetadataPeriod", "Milliseconds between requests for the group's member list.";
    Restart sync_controller_metadata_period: Int<100, 600_000> = int(10_000), "syncControllerMetadataPeriod", "Milliseconds between DNS lookups of the controllers' addresses.";
    Restart broker_election_priority: Int<0, 2_147_483_647> = int(2_147_483_647), "brokerElectionPriority", "Election priority; among equally suitable brokers, the lowest value wins.";
    Live in_sync_replicas: Int<1, 64> = int(1), "inSyncReplicas", "Number of brokers, including the master, that must hold a message before it is acknowledged. A change between acknowledging alone and waiting for replicas takes effect with the next master.";
    Live min_in_sync_replicas: Int<1, 64> = int(1), "minInSyncReplicas", "Sends are refused when fewer brokers than this are in sync.";
    Live expected_members: Int<0, 64> = int(0), "expectedMembers", "Number of members in the group, including learners; the first election waits for that many. 0 means unknown.";
    Restart managed_by: String = String::new(), "managedBy", "What writes this broker's configuration: `operator`, `up`, or nothing. Both set it themselves, and `rocketmq admin config` then names the settings that belong to the manifest.";
    Restart all_ack_in_sync_state_set: bool = false, "allAckInSyncStateSet", "Whether every in-sync broker must hold a message before it is acknowledged.";
    Live slave_timeout: Millis = int(3000), "slaveTimeout", "Milliseconds that a send waits for replicas. A master that makes no progress for this long, and for at least 3 s, is replaced.";
    Live switch_over_when_slow: bool = true, "switchOverWhenSlow", "Whether a member that stays much slower than the others gives way: a master switches over, and a replica that delays every send leaves the in-sync set if another can take over.";
    Live forward_to_master: bool = true, "forwardToMaster", "Whether a member that is not master forwards clients' requests to the master instead of refusing them.";
    Live forward_hold_millis: Int<0, 60_000> = int(2000), "forwardHoldMillis", "Milliseconds for which requests wait when the group changes its master. Keep it below the clients' send timeout.";
    Live forward_bytes_max: Bytes32 = int(67_108_864), "forwardBytesMax", "Maximum bytes of requests that are held or being forwarded, apart from pulls and pops; by default at most an eighth of the container's memory.";
    Live quota_hold_millis: Int<0, 60_000> = int(2600), "quotaHoldMillis", "Milliseconds for which a quota delays a send, or a read without long polling, before it refuses it. Keep it below the clients' send timeout.";
    Live quota_held_bytes_max: Bytes32 = int(67_108_864), "quotaHeldBytesMax", "Maximum bytes of the requests that quotas hold; by default at most an eighth of the container's memory. One quota gets a quarter of it.";
    Live stored_bytes_max: Int<1, { 1 << 44 }> = int(1 << 36), "storedStateBytesMax", "Memory for topics, groups, light queues and offsets at which new ones are refused; by default at most a third of the broker's memory.";
    Live session_bytes_max: Int<1_048_576, { 1 << 44 }> = int(1 << 35), "sessionStateBytesMax", "Memory for clients, subscriptions, locks, waiting requests, popped messages and open transactions at which new ones are refused; by default at most a sixth of the broker's memory.";
    Live user_share_percent: Percent = int(50), "userSharePercent", "Percentage that one user may take of what the others leave of a shared limit. It does not apply to Super users.";
    Live client_route_lifetime_millis: Int<0, 3_600_000> = int(35_000), "clientRouteLifetimeMillis", "Milliseconds for which clients may keep an old route, and for which a stopping member keeps forwarding their requests.";
    Restart async_learner: bool = false, "asyncLearner", "Whether this broker is a learner, which replicates the log but is never elected.";
    Restart sync_from_last_file: bool = false, "syncFromLastFile", "Whether an empty replica starts copying from the master's newest file.";
    Restart ha_transfer_batch_size: Int<1024, 16_777_216> = int(262_144), "haTransferBatchSize", "Maximum bytes of log in one transfer to a replica.";
    Live ha_copy_bytes_per_second: Int<0, { 1 << 40 }> = int(0), "haCopyBytesPerSecond", "Bytes per second, on top of new messages, that a master sends to a replica that connects out of sync; 0 means no limit. At least one transfer is sent per heartbeat interval.";
    Restart ha_send_heartbeat_interval: Int<50, 60_000> = int(500), "haSendHeartbeatInterval", "Milliseconds of inactivity after which master and replica send a heartbeat.";
    Restart ha_housekeeping_interval: Int<200, 600_000> = int(20_000), "haHousekeepingInterval", "Milliseconds of inactivity after which master or replica closes the replication connection.";
    Restart ha_max_time_slave_not_catchup: Int<200, 600_000> = int(2500), "haMaxTimeSlaveNotCatchup", "Milliseconds that a replica may lag and still count as in sync.";
    Live slave_read_enable: bool = false, "slaveReadEnable", "Whether replicas serve reads and lagging consumers are redirected to them.";
    Live slave_read_preferred: bool = false, "slaveReadPreferred", "Whether consumers that are not lagging are also redirected to replicas.";
    Live slave_read_same_zone: bool = false, "slaveReadSameZone", "Whether consumers that name their zone are redirected to a member in it.";
    Live member_zones: BTreeMap<Int<1, { i64::MAX }>, String> = BTreeMap::new(), "memberZones", "Zones of the group's members by broker id, such as 1=east;2=west.";
    Live slave_read_max_lag: Int<0, { i64::MAX }> = int(268_435_456), "slaveReadMaxLag", "Replication lag in bytes at which consumers are no longer redirected to a replica.";
    Restart metrics_label: String = String::new(), "metricsLabel", "Labels added to every series of the broker's metrics, as name:value,name:value.";
    Live metrics_named_series_max: Int<0, 2_147_483_647> = int(2000), "metricsOtelCardinalityLimit", "Number of series of each metric that name a topic or consumer group; the rest are merged under the name (other). 0 merges all.";
    Restart metrics_prom_exporter_host: String = "0.0.0.0".to_owned(), "metricsPromExporterHost", "Address of the metrics and health endpoints.";
    Restart metrics_prom_exporter_port: Port = int(5557), "metricsPromExporterPort", "Port of the metrics and health endpoints.";
    Restart store_path_root_dir: String = String::new(), "storePathRootDir", "Folder of the store.";
    Restart store_path_epoch_file: String = String::new(), "storePathEpochFile", "File that records the master epochs; epochFileCheckpoint in the store folder when empty.";
    Restart store_path_broker_identity: String = String::new(), "storePathBrokerIdentity", "File that records this broker's id in its group; brokerIdentity in the store folder when empty.";
    Restart mapped_file_size_commit_log: Int<4096, 2_147_483_647> = int(1 << 30), "mappedFileSizeCommitLog", "Size of a commit log segment in bytes.";
    Restart mapped_file_size_consume_queue: Int<20, 600_000_000> = int(6_000_000), "mappedFileSizeConsumeQueue", "Size of a consume queue file in bytes.";
    Restart flush_disk_type: FlushDiskType = FlushDiskType::Async, "flushDiskType", "Whether a send is acknowledged before or after its message is flushed to disk.";
    Live flush_interval_commit_log: Millis = int(500), "flushIntervalCommitLog", "Milliseconds between flushes with ASYNC_FLUSH.";
    Live sync_flush_max_delay: Int<0, 10> = int(2), "syncFlushMaxDelayMillis", "The longest that a flush waits for more messages with SYNC_FLUSH, which it does only under a steady load; 0 for never.";
    Live sync_flush_timeout: Millis = int(5000), "syncFlushTimeout", "Milliseconds that a send waits for its flush.";
    Live append_busy_timeout: Millis = int(1000), "osPageCacheBusyTimeOutMills", "Milliseconds that one append may take before other sends are refused.";
    Live delete_when: String = "04".to_owned(), "deleteWhen", "Hours of the day, in local time, at which expired files are deleted.";
    Live file_reserved_time: Int<1, 876_000> = int(72), "fileReservedTime", "Hours that files are kept.";
    Live disk_max_used_space_ratio: Percent = int(75), "diskMaxUsedSpaceRatio", "Disk usage in percent at which expired files are deleted at any hour.";
    Live disk_space_clean_forcibly_ratio: Percent = int(85), "diskSpaceCleanForciblyRatio", "Disk usage in percent at which files are deleted before they expire.";
    Live disk_space_warning_level_ratio: Percent = int(90), "diskSpaceWarningLevelRatio", "Disk usage in percent at which writes are refused.";
    Live max_message_size: Int<1, 15_728_640> = int(4_194_304), "maxMessageSize", "Maximum size of a message body in bytes.";
    Restart message_index_enable: bool = true, "messageIndexEnable", "Whether message keys are indexed.";
    Restart max_hash_slot_num: Int<1, 100_000_000> = int(5_000_000), "maxHashSlotNum", "Number of hash slots in a key index file.";
    Restart max_index_num: Int<2, 400_000_000> = int(20_000_000), "maxIndexNum", "Number of entries in a key index file.";
    Restart check_crc_on_recover: bool = true, "checkCRCOnRecover", "Whether recovery verifies the CRC of message bodies.";
    Live scrub_bytes_per_second: Int<0, { 1 << 40 }> = int(4_194_304), "scrubBytesPerSecond", "Bytes of the log that the background scrub verifies per second; 0 turns it off.";
    Live scrub_interval_seconds: Int<0, 31_536_000> = int(86_400), "scrubIntervalSeconds", "Seconds between the end of one scrub pass and the start of the next.";
    Live skip_damaged_records: bool = false, "skipDamagedRecords", "Whether consumers skip a damaged message even though an unreachable member may have a good copy, and whether the archive gives up a damaged object.";
    Restart archive_url: String = String::new(), "archiveUrl", "Where the log is archived: s3://, gs:// or az:// with a bucket and a prefix, or file:// with a folder. Empty turns the archive off.";
    Restart archive_incarnation: String = String::new(), "archiveIncarnation", "Id under which this cluster writes to the archive. Required with archiveUrl, the same on all its brokers, and new for each new or restored cluster.";
    Restart archive_endpoint: String = String::new(), "archiveEndpoint", "Server of an S3-compatible or other private store for archiveUrl, such as https://minio:9000.";
    Restart archive_region: String = String::new(), "archiveRegion", "Region of the S3 bucket in archiveUrl.";
    Restart archive_virtual_hosted: bool = false, "archiveVirtualHosted", "Whether the host name in archiveEndpoint includes the bucket, as Aliyun OSS requires.";
    Restart archive_ca_file: Option<PathBuf> = None, "archiveCaFile", "File with PEM certificates that are trusted for archiveEndpoint, beside the public ones.";
    Restart archive_credentials_dir: Option<PathBuf> = None, "archiveCredentialsDir", "Folder with one file for each credential of archiveUrl, named like its environment variable. Without it, the environment or the workload identity is used. Changes apply without a restart.";
    Restart archive_encryption: String = String::new(), "archiveEncryption", "Server-side encryption in S3: AES256, aws:kms or aws:kms:dsse.";
    Restart archive_kms_key_id: String = String::new(), "archiveKmsKeyId", "KMS key for archiveEncryption.";
    Live archive_interval_millis: Int<100, 3_600_000> = int(30_000), "archiveIntervalMillis", "Milliseconds between uploads, which is the most that a disaster loses while the bucket responds.";
    Live archive_recovery_window_millis: Int<1000, 3_153_600_000_000> = int(604_800_000), "archiveRecoveryWindowMillis", "Milliseconds that a restore can go back.";
    Live archive_grace_millis: Int<0, 31_536_000_000> = int(86_400_000), "archiveGraceMillis", "Milliseconds for which objects stay after they leave the recovery window, so that a running restore can finish.";
    Live archive_give_up: String = String::new(), "archiveGiveUp", "Confirms the loss of retained messages. A comma-separated list of what an error or the archive's status names: the URL of a former archive, an incarnation or a replaced log.";
    Live archive_max_bytes_per_second: Int<0, { 1 << 40 }> = int(67_108_864), "archiveMaxBytesPerSecond", "Bytes of the log that are uploaded per second at most; 0 means no limit.";
    Live archive_retention_millis: Int<0, 3_153_600_000_000> = int(0), "archiveRetentionMillis", "Milliseconds for which topics without a retention of their own keep their messages, if there is an archive; 0 means as long as the log.";
    Live archive_compaction_bytes_per_second: Int<0, { 1 << 40 }> = int(67_108_864), "archiveCompactionBytesPerSecond", "Bytes that compaction reads from and writes to the archive per second at most; 0 means no limit.";
    Live archive_read_cache_bytes: Int<{ 1 << 20 }, { 1 << 40 }> = int(268_435_456), "archiveReadCacheBytes", "Memory for messages and indexes that were read from the archive; by default at most a quarter of the container's memory.";
    Live archive_read_ahead_bytes: Int<0, { 1 << 30 }> = int(16_777_216), "archiveReadAheadBytes", "Bytes of a queue that are fetched from the archive ahead of a consumer; by default at most 1/64 of the container's memory.";
    Live archive_when_full: WhenFull = WhenFull::Gap, "archiveWhenFull", "Whether log that is not archived is deleted at diskSpaceCleanForciblyRatio, which leaves a gap in the archive, or is kept until sends are refused.";
    Restart restore_url: String = String::new(), "restoreUrl", "Archive from which an empty store is restored, in the forms of archiveUrl.";
    Restart restore_endpoint: String = String::new(), "restoreEndpoint", "Server of an S3-compatible or other private store for restoreUrl, such as https://minio:9000.";
    Restart restore_region: String = String::new(), "restoreRegion", "Region of the S3 bucket in restoreUrl.";
    Restart restore_virtual_hosted: bool = false, "restoreVirtualHosted", "Whether the host name in restoreEndpoint includes the bucket, as Aliyun OSS requires.";
    Restart restore_ca_file: Option<PathBuf> = None, "restoreCaFile", "File with PEM certificates that are trusted for restoreEndpoint, beside the public ones.";
    Restart restore_credentials_dir: Option<PathBuf> = None, "restoreCredentialsDir", "Folder with one file for each credential of restoreUrl, named like its environment variable. Without it, the environment or the workload identity is used. Changes apply without a restart.";
    Restart restore_cluster: String = String::new(), "restoreCluster", "Cluster to restore; brokerClusterName when empty, and it must equal that name.";
    Restart restore_incarnation: String = String::new(), "restoreIncarnation", "Incarnation to restore; may be empty when the choice is evident.";
    Restart restore_time: String = String::new(), "restoreTime", "Moment to restore, as an RFC 3339 time; the latest when empty.";
    Restart restore_mode: RestoreMode = RestoreMode::Restore, "restoreMode", "Restore ends at restoreTime. Standby follows the archive. Promote follows it to a sealed end. ForcePromote ends with what can still be read. Wait leaves the restore to another member of the group. Completed restores nothing, and only reaches the source for the messages that are older than the restored log.";
    Restart restore_accept_gaps: bool = false, "restoreAcceptGaps", "Whether a restore goes on past gaps and damaged objects, whose messages are then missing.";
    Live migrate_namesrv_addr: String = String::new(), "migrateNamesrvAddr", "NameServers of a Java cluster, separated by semicolons. An empty store follows the master of the same brokerName there and serves nobody until a cut-over. Afterwards the broker also registers with them, for as long as this key is set.";
    Restart migrate_credentials_dir: Option<PathBuf> = None, "migrateCredentialsDir", "Folder with the files accessKey and secretKey of an administrator of that cluster. Changes apply without a restart.";
    Restart migrate_ha_address: String = String::new(), "migrateHaAddress", "Host and port of the old master's replication port; its registered host and its haListenPort when empty.";
    Live migrate_ordered_pop_wait_millis: Int<0, 86_400_000> = int(60_000), "migrateOrderedPopWaitMillis", "The longest invisible time of ordered and lite pops on the old master. After a cut-over, they wait for one route refresh and this time; 0 means that they do not wait.";
    Live migrate_max_bytes_per_second: Int<0, { 1 << 40 }> = int(0), "migrateMaxBytesPerSecond", "Bytes of the old master's log that are copied per second at most, except for the last ones of a cut-over; 0 means no limit.";
    Restart saved_tails_max_bytes: Int<1_048_576, { i64::MAX }> = int(1 << 30), "savedTailsMaxBytes", "Maximum bytes of truncated log that are kept for resending.";
    Restart cached_log_bytes_min: Int<67_108_864, { i64::MAX }> = int(268_435_456), "cachedLogBytesMin", "Has no effect: the kernel decides how much of the commit log stays in the page cache.";
    Restart access_message_in_memory_max_ratio: Int<0, 100> = int(40), "accessMessageInMemoryMaxRatio", "Percentage of memory; a consumer further behind the end of the log than this counts as lagging.";
    Live max_transfer_bytes_in_memory: Bytes32 = int(262_144), "maxTransferBytesOnMessageInMemory", "Maximum bytes returned by a pull near the end of the log.";
    Live max_transfer_count_in_memory: Int<1, 4096> = int(32), "maxTransferCountOnMessageInMemory", "Maximum number of messages returned by a pull near the end of the log.";
    Live max_transfer_bytes_on_disk: Bytes32 = int(65_536), "maxTransferBytesOnMessageInDisk", "Maximum bytes returned by a pull of a lagging consumer.";
    Live max_transfer_count_on_disk: Int<1, 4096> = int(8), "maxTransferCountOnMessageInDisk", "Maximum number of messages returned by a pull of a lagging consumer.";
    Live cold_read_cpu_percent: Percent = int(25), "coldReadCpuPercent", "Percentage of its time for which a thread that reads from the disk or the archive may use a core while the broker also serves sends or cached reads.";
    Live cold_data_flow_control_enable: bool = false, "coldDataFlowControlEnable", "Whether consumer groups are held to the thresholds for cold reads.";
    Live cg_cold_read_threshold: Int<0, { i64::MAX }> = int(3_145_728), "cgColdReadThreshold", "Bytes of cold reads that a consumer group gets in five seconds.";
    Live global_cold_read_threshold: Int<0, { i64::MAX }> = int(104_857_600), "globalColdReadThreshold", "Bytes of cold reads that all consumer groups together get in five seconds.";
    Live cold_read_group_thresholds: BTreeMap<String, Int<0, { i64::MAX }>> = BTreeMap::new(), "coldReadGroupThresholds", "Thresholds of single groups in place of cgColdReadThreshold, such as billing=50000000;audit=1000000.";
    Live data_read_ahead_enable: bool = true, "dataReadAheadEnable", "Whether a consumer's read from the disk also fetches the log behind it.";
    Live broker_permission: Int<0, 7> = int(6), "brokerPermission", "Permission bits of the broker: 4 allows reads, 2 allows writes.";
    Live default_topic_queue_nums: Int<1, 1024> = int(8), "defaultTopicQueueNums", "Maximum number of queues of an automatically created topic.";
    Live auto_create_topic_enable: bool = true, "autoCreateTopicEnable", "Whether a send may create its topic.";
    Live auto_create_subscription_group: bool = true, "autoCreateSubscriptionGroup", "Whether a consumer may create its group.";
    Live topics_of_clients_max: Int<0, 10_000_000> = int(50_000), "autoCreateTopicMax", "Number of topics at which automatic creation stops; an administrator can still create more.";
    Live groups_of_clients_max: Int<0, 10_000_000> = int(50_000), "autoCreateSubscriptionGroupMax", "Number of groups at which automatic creation stops; an administrator can still create more.";
    Restart cluster_topic_enable: bool = true, "clusterTopicEnable", "Whether the topic named after the cluster can be used.";
    Restart broker_topic_enable: bool = true, "brokerTopicEnable", "Whether the topic named after the broker can be used.";
    Restart trace_topic_enable: bool = false, "traceTopicEnable", "Whether the trace topic exists.";
    Restart msg_trace_topic_name: String = "RMQ_SYS_TRACE_TOPIC".to_owned(), "msgTraceTopicName", "Name of the trace topic.";
    Live trace_on: bool = true, "traceOn", "Whether responses tell clients to trace messages.";
    Restart region_id: String = "DefaultRegion".to_owned(), "regionId", "Region reported to clients.";
    Live long_polling_enable: bool = true, "longPollingEnable", "Whether a pull waits for messages as long as it requests (long polling).";
    Live short_polling_time_mills: Millis = int(1000), "shortPollingTimeMills", "Milliseconds that a pull waits at most when long polling is off.";
    Live enable_property_filter: bool = true, "enablePropertyFilter", "Whether subscriptions may use SQL92 filters.";
    Live lite_pull_message_enable: bool = true, "litePullMessageEnable", "Whether lite pull requests (code 361) are served.";
    Live validate_system_topic: bool = true, "validateSystemTopicWhenUpdateTopic", "Whether requests to change or delete system topics are refused.";
    Live enable_mixed_message_type: bool = false, "enableMixedMessageType", "Whether message.type may be MIXED.";
    Live clear_retry_topic_on_delete: bool = true, "clearRetryTopicWhenDeleteTopic", "Whether deleting a topic also deletes its pop retry topics.";
    Live use_server_side_reset_offset: bool = true, "useServerSideResetOffset", "Whether offsets are reset on the broker instead of in the clients.";
    Live server_load_balancer_enable: bool = true, "serverLoadBalancerEnable", "Whether the broker assigns queues to consumers (request code 400).";
    Restart namespace_mode: NamespaceMode = NamespaceMode::Auto, "namespaceMode", "Whether topic T of a client with a 5.x namespace means namespace%T: if that topic exists (AUTO), never, as in Java (IGNORE), or always (PREFIX). Set the same value on NameServers and proxies.";
    Live default_message_request_mode: RequestMode = RequestMode::Pull, "defaultMessageRequestMode", "Request mode of groups that have none set.";
    Live default_pop_share_queue_num: Int<-1, 65_536> = int(-1), "defaultPopShareQueueNum", "How many other consumers share their queues with a consumer in POP mode.";
    Live enable_retry_topic_v2: bool = false, "enableRetryTopicV2", "Whether popped messages are redelivered through %RETRY%group+topic instead of %RETRY%group_topic.";
    Live pop_from_retry_probability: Int<0, 100> = int(20), "popFromRetryProbability", "Percentage of pop requests that read the retry topic first.";
    Live pop_from_retry_probability_for_priority: Int<0, 100> = int(0), "popFromRetryProbabilityForPriority", "Percentage of pop requests by priority that read the retry topic first.";
    Live priority_order_asc: bool = true, "priorityOrderAsc", "Whether a higher number is a higher priority.";
    Live init_pop_offset_by_check_msg_in_mem: bool = true, "initPopOffsetByCheckMsgInMem", "Whether a new group pops a topic from its first message if that message is still in memory.";
    Restart pop_polling_size: Int<1, 1_000_000> = int(1024), "popPollingSize", "Maximum number of waiting pop requests per group, topic and queue.";
    Restart max_pop_polling_size: Int<1, 10_000_000> = int(200_000), "maxPopPollingSize", "Maximum number of waiting pop requests in total.";
    Restart pop_ck_stay_buffer_time: Int<10, 600_000> = int(10_000), "popCkStayBufferTime", "Milliseconds that a pop checkpoint is held only in memory.";
    Restart pop_ck_max_buffer_size: Int<1, 10_000_000> = int(20_000), "popCkMaxBufferSize", "Maximum number of pop checkpoints per queue held only in memory; further ones are written immediately.";
    Live enable_lmq: bool = true, "enableLmq", "Whether messages for light queues and lite topics are accepted. Stored ones can be read either way.";
    Live enable_multi_dispatch: bool = true, "enableMultiDispatch", "The same as enableLmq; both must be on.";
    Live enable_lmq_quota: bool = false, "enableLmqQuota", "Whether maxLmqConsumeQueueNum applies.";
    Live max_lmq_consume_queue_num: Int<0, 2_147_483_647> = int(20_000), "maxLmqConsumeQueueNum", "Number of light queues and lite topics at which a send that needs another one is refused, with enableLmqQuota.";
    Live light_offsets_max: Int<0, 100_000_000> = int(10_000_000), "lightOffsetsMax", "Number of consumer offsets in light queues and lite topics at which new ones are refused.";
    Live max_lite_subscription_count: Int<0, 2_147_483_647> = int(100_000), "maxLiteSubscriptionCount", "Maximum number of subscriptions to lite topics.";
    Live min_lite_ttl: Int<0, { i64::MAX }> = int(900_000), "minLiteTTl", "Milliseconds that a lite topic stays at least after its last message.";
    Live lite_ttl_check_interval: Millis = int(120_000), "liteTtlCheckInterval", "Milliseconds between searches for expired lite topics.";
    Live lite_subscription_check_timeout_mills: Millis = int(180_000), "liteSubscriptionCheckTimeoutMills", "Milliseconds after which the lite subscriptions of a silent client are removed.";
    Live reject_transaction_message: bool = false, "rejectTransactionMessage", "Whether new transactions are refused. Open ones can still be ended.";
    Live transaction_timeout: Int<0, 86_400_000> = int(6000), "transactionTimeOut", "Milliseconds before a producer is first asked about an open transaction.";
    Live transaction_check_interval: Millis = int(30_000), "transactionCheckInterval", "Milliseconds between checks of an open transaction.";
    Live transaction_check_max: Int<1, 2_147_483_647> = int(15), "transactionCheckMax", "Number of checks after which a transaction is abandoned.";
    Live transaction_open_max: Int<1, 1_000_000> = int(100_000), "transactionOpenMax", "Number of open transactions at which new ones are refused.";
    Live store_reply_message_enable: bool = true, "storeReplyMessageEnable", "Whether reply messages are also stored.";
    Live register_name_server_period: Int<10_000, 60_000> = int(30_000), "registerNameServerPeriod", "Milliseconds between registrations with the NameServers.";
    Live register_broker_timeout_mills: Millis = int(24_000), "registerBrokerTimeoutMills", "Timeout of a NameServer registration in milliseconds.";
    Live channel_expired_timeout: Millis = int(120_000), "channelExpiredTimeout", "Milliseconds without a heartbeat after which a client is removed.";
    Live subscription_expired_timeout: Millis = int(600_000), "subscriptionExpiredTimeout", "Milliseconds after which an outdated subscription is removed.";
    Live flush_consumer_offset_interval: Millis = int(5000), "flushConsumerOffsetInterval", "Milliseconds between writes of consumer offsets.";
    Live timer_wheel_enable: bool = true, "timerWheelEnable", "Whether new timer messages are accepted; pending ones are delivered either way.";
    Live timer_max_delay_sec: Int<1, 2_147_483_647> = int(259_200), "timerMaxDelaySec", "Longest delay of a timer message, in seconds.";
    Live recall_message_enable: bool = true, "recallMessageEnable", "Whether timer messages can be recalled.";
    Live allow_recall_when_broker_not_writeable: bool = true, "allowRecallWhenBrokerNotWriteable", "Whether a broker without write permission accepts recalls.";
    Restart message_delay_level: String = "1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h".to_owned(), "messageDelayLevel", "Delay of each delay level, separated by spaces.";
    Restart server_channel_max_idle_time_seconds: Int<1, 86_400> = int(120), "serverChannelMaxIdleTimeSeconds", "Seconds after which an idle connection is closed.";
    Restart server_selector_threads: Int<0, 64> = int(0), "serverSelectorThreads", "Number of I/O threads; 0 means half the CPU cores, at most 8.";
    Restart authentication_enabled: bool = false, "authenticationEnabled", "Whether every request must be signed by a user or come from a server.";
    Restart authorization_enabled: bool = false, "authorizationEnabled", "Whether normal users are limited to their policies.";
    Restart auth_audit_only: bool = false, "authAuditOnly", "Whether requests that would be denied are logged and served. Changes of users still need a Super user.";
    Restart auth_key_file: Option<PathBuf> = None, "authKeyFile", "File with the keys of stored passwords, one per line. The first encrypts and all decrypt. Changes apply without a restart.";
    Restart init_authentication_user: Option<InitialUser> = None, "initAuthenticationUser", "A Super user that exists as long as this key is set. Never printed.";
    Restart init_authentication_user_file: Option<PathBuf> = None, "initAuthenticationUserFile", "File with the value of initAuthenticationUser, read at the start.";
    Restart authentication_whitelist: RequestCodes = RequestCodes::default(), "authenticationWhitelist", "Requests that need no signature, if they need no permission either.";
    Restart authorization_whitelist: RequestCodes = RequestCodes::default(), "authorizationWhitelist", "Requests that need no permission. Those for servers and Super users cannot be opened.";
    Restart enable_proxy_protocol: bool = false, "enableProxyProtocol", "Whether a connection may start with a PROXY protocol header, whose client address is then trusted.";
    Restart server_connections_max: Int<1, 1_000_000> = int(50_000), "serverConnectionsMax", "Maximum number of open connections.";
    Live default_query_max_num: Int<1, 64> = int(32), "defaultQueryMaxNum", "Number of messages returned by a key query that sets no limit.";
    Live start_accept_send_request_time_stamp: Int<0, { i64::MAX }> = int(0), "startAcceptSendRequestTimeStamp", "Sends are refused before this Unix time in milliseconds.";
    Live admin_queue_capacity: Int<1, 1_000_000> = int(10_000), "adminBrokerThreadPoolQueueCapacity", "Maximum number of queued admin requests.";
    Live wait_time_mills_in_admin_queue: Millis = int(5000), "waitTimeMillsInAdminBrokerQueue", "Milliseconds that an admin request may stay queued.";
    Live wait_time_mills_in_send_queue: Millis = int(200), "waitTimeMillsInSendQueue", "Milliseconds that a send may wait for the preceding append.";
    Live held_pulls_max: Int<1, 10_000_000> = int(200_000), "pullThreadPoolQueueCapacity", "Maximum number of pulls that wait for a message.";
    Live parked_sends_max: Int<1, 10_000_000> = int(10_000), "sendThreadPoolQueueCapacity", "Maximum number of sends that wait for their flush.";
}
