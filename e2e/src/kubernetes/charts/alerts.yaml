# Cases for each alert. A series has one value a minute from minute 0: `1x4` is five ones, `_x4` is four minutes
# without a sample, and `stale` ends a series. alerts.rs defines the targets, such as `$master`. `$demoted` is
# the same pod with another role label, and `$recreated` is its replacement. `$second` and `$third` are the other controllers.
RocketMQPodDown:
- name: the first fault
  series:
    up{$master}: 1x4 0x4 1x4
  quiet: [6, 11]
  fires: [7]
- name: a change of role does not restart the wait
  series:
    up{$master}: 0x1 stale
    up{$demoted}: _x2 0x2
  quiet: [1]
  fires: [2]
RocketMQNoControllerLeads:
- name: the first fault
  series:
    rocketmq_controller_voters{$controller}: 3x13
    rocketmq_controller_leads{$controller}: 1x4 0x3 1x4
    rocketmq_controller_leads{$second}: "0x13"
    rocketmq_controller_leads{$third}: "0x13"
  quiet: [5, 10]
  fires: [6]
- name: two of three are down, and the last one still claims to lead
  series:
    rocketmq_controller_voters{$controller}: 3x9
    rocketmq_controller_leads{$controller}: 1x9
    rocketmq_controller_leads{$second}: 0x2 stale
    rocketmq_controller_leads{$third}: 0x4 stale
    up{$controller}: 1x9
    up{$second}: 1x2 0x6
    up{$third}: 1x4 0x4
  quiet: [4, 5]
  fires: [6, 9]
- name: two of three pods are gone, and the last one follows
  series:
    rocketmq_controller_voters{$second}: 3x4 stale
    rocketmq_controller_leads{$controller}: "0x9"
    rocketmq_controller_leads{$second}: 1x4 stale
    rocketmq_controller_leads{$third}: 0x4 stale
  quiet: [5]
  fires: [6]
- name: all links are cut, and the old leader still claims to lead
  series:
    rocketmq_controller_voters{$controller}: 3x9
    rocketmq_controller_leads{$controller}: 1x9
    rocketmq_controller_leads{$second}: "0x9"
    rocketmq_controller_leads{$third}: "0x9"
    rocketmq_ready{$second}: 1x4 0x4
    rocketmq_ready{$third}: 1x4 0x4
  quiet: [5]
  fires: [6]
- name: every controller is down
  series:
    rocketmq_controller_voters{$controller}: 3x4 stale
    rocketmq_controller_leads{$controller}: 1x4 stale
    rocketmq_controller_leads{$second}: 0x4 stale
    up{$controller}: 1x4 0x4
  quiet: [5]
  fires: [6]
- name: a single controller waits for two that are being added, and then they vote and are lost
  series:
    rocketmq_controller_leads{$controller}: 1x9
    rocketmq_controller_voters{$controller}: 1x4 3x4
  quiet: [4, 5]
  fires: [6]
- name: only a broker is down
  series:
    up{$master}: "0x9"
  quiet: [9]
RocketMQRivalLeaders:
- name: a deposed leader does not notice
  series:
    rocketmq_controller_leads{$controller}: 1x7 0x2
    rocketmq_controller_leads{$second}: 0x4 1x5
  quiet: [5, 9]
  fires: [6]
RocketMQQuorumDegraded:
- name: one is gone, and then a second, which is critical instead
  series:
    rocketmq_controller_leads{$controller}: 1x20
    rocketmq_controller_leads{$second}: 0x14 stale
    rocketmq_controller_leads{$third}: 0x6 stale
  quiet: [6, 11, 16]
  fires: [12]
- name: one knows no leader
  series:
    rocketmq_controller_leads{$controller}: 1x9
    rocketmq_controller_leads{$second}: "0x9"
    rocketmq_controller_leads{$third}: "0x9"
    rocketmq_ready{$third}: 1 0x6 1x2
  quiet: [5, 9]
  fires: [6]
RocketMQNoSuccessor:
- name: the last replica leaves the set
  series:
    rocketmq_replication_master{$master}: 1x20
    rocketmq_replication_master{$replica}: "0x20"
    rocketmq_replication_lag_bytes{$master,in_sync="true"}: 0x6 stale _x6 0x5
    rocketmq_replication_lag_bytes{$master,in_sync="false"}: _x7 9x6 stale
  quiet: [6, 11, 16]
  fires: [12]
- name: the last replica is in the set and down
  series:
    rocketmq_replication_master{$master}: 1x20
    rocketmq_replication_master{$replica}: 0x6 stale
    rocketmq_replication_lag_bytes{$master,in_sync="true"}: "0x20"
  quiet: [11]
  fires: [12]
- name: the last replica is in the set and cannot write
  series:
    rocketmq_replication_master{$master}: 1x20
    rocketmq_replication_master{$replica}: "0x20"
    rocketmq_replication_lag_bytes{$master,in_sync="true"}: "0x20"
    rocketmq_store_io_fault{$replica}: 0x6 1x13
  quiet: [11]
  fires: [12]
RocketMQInodesNearlyFull:
- name: the first fault
  series:
    rocketmq_storage_inodes_used_percent{$master}: 89x4 90x3 45x4
  quiet: [5, 10]
  fires: [6]
RocketMQOpenFilesExhausted:
- name: the first refusal
  series:
    rocketmq_open_files_refused_connections_total{$proxy}: 0x4 7x20
  quiet: [4, 20]
  fires: [5]
RocketMQOneWayRefused:
- name: the refusals of one failover
  series:
    rocketmq_oneway_refused_total{$master,client="10.0.0.1",request_code="15",cause="service_not_available"}: _x5 9x30
  quiet: [6, 14, 20, 21, 30]
- name: a client that is refused every minute
  series:
    rocketmq_oneway_refused_total{$master,client="10.0.0.1",request_code="37",cause="system_error"}: _x5 1+1x30
  quiet: [4, 19]
  fires: [21, 30]
RocketMQGroupNotWritable:
- name: the first fault
  series:
    rocketmq_replication_writable{$master}: 1x4 0x3 1x4
  quiet: [5, 10]
  fires: [6]
- name: every member is down
  series:
    rocketmq_replication_writable{$master}: 1x4 stale
    up{$master}: 1x4 0x4
    up{$replica}: "0x9"
    up{$proxy}: "0x9"
  quiet: [4, 5]
  fires: [6]
- name: a standby or a restore loses one member and then all
  series:
    rocketmq_restore_planned_bytes{$replica}: 9x9 stale
    up{$replica}: 1x9 0x60
    up{$recreated}: 1x4 0x65
  quiet: [4, 9, 60]
- name: a restore replaces a cluster that served a moment ago
  series:
    rocketmq_store_io_fault{$master}: 0x1 stale
    rocketmq_restore_planned_bytes{$replica}: _x2 9x9
    up{$recreated}: _x2 0x9
  quiet: [9]
- name: a follower runs and then goes down
  series:
    rocketmq_migration_phase{$master,phase="Following"}: 1x9 stale
    rocketmq_replication_writable{$master}: 0x9 stale
    up{$master}: 1x9 0x60
  quiet: [4, 60]
- name: a group goes down after its cut-over
  series:
    rocketmq_migration_phase{$master,phase="Following"}: 1x2 stale
    rocketmq_migration_phase{$master,phase="Merging"}: _x3 1x1 stale
    up{$master}: 1x4 0x4
  quiet: [5]
  fires: [6]
- name: a promoted standby goes down
  series:
    rocketmq_restore_planned_bytes{$master}: 9x2 stale
    rocketmq_store_io_fault{$master}: _x3 0x1 stale
    up{$master}: 1x4 0x4
  quiet: [5]
  fires: [6]
RocketMQGroupWaiting:
- name: the first fault
  series:
    rocketmq_controller_groups_waiting{$controller}: 0x4 1x3 0x4
  quiet: [5, 10]
  fires: [6]
RocketMQMemberDiverged:
- name: the first fault
  series:
    rocketmq_replication_diverged{$master}: 0x4 1x3 0x4
  quiet: [5, 10]
  fires: [6]
RocketMQMemberUntrusted:
- name: the first fault
  series:
    rocketmq_replication_trusted{$master}: 1x4 0x17 1x4
  quiet: [19, 24]
  fires: [20]
- name: a change of role does not restart the wait
  series:
    rocketmq_replication_trusted{$master}: 0x7 stale
    rocketmq_replication_trusted{$demoted}: _x8 0x15
  quiet: [14]
  fires: [15]
RocketMQControllersUnreachable:
- name: the first fault
  series:
    rocketmq_replication_controllers_reachable{$master}: 1x4 0x4 1x4
  quiet: [6, 11]
  fires: [7]
RocketMQStorageFault:
- name: the first fault
  series:
    rocketmq_store_io_fault{$master}: 0x4 1x3 0x4
  quiet: [5, 10]
  fires: [6]
RocketMQVolumeHung:
- name: a short wait, and then a hang that outlasts the failover
  series:
    rocketmq_store_volume_wait_seconds{$master}: 0 2 12 stale
    rocketmq_store_volume_wait_seconds{$demoted}: _x3 72 0
  quiet: [1, 4]
  fires: [2, 3]
RocketMQMemberCutOff:
- name: no NameServer, beside a member that is only slow
  series:
    rocketmq_replication_impaired{$master,kind="NoNameServer"}: 0x4 1x3 0
    rocketmq_replication_impaired{$replica,kind="Starved"}: 1x9
  quiet: [5, 9]
  fires: [6]
RocketMQClockUnconfirmed:
- name: the wait after a long stop, and then a clock that stays wrong
  series:
    rocketmq_clock_unconfirmed{$master}: 1x4 0x4 1x19 0
  quiet: [4, 24, 30]
  fires: [25]
RocketMQStoredStateFull:
- name: a limit is lowered below what two users hold, and sessions do not count
  series:
    rocketmq_state_bytes{$master,pool="stored",kind="Topic",user="a"}: 60x20
    rocketmq_state_bytes{$master,pool="stored",kind="Group",user="b"}: 60x20
    rocketmq_state_bytes{$master,pool="session",kind="Client",user="a"}: 900x20
    rocketmq_state_limit_bytes{$master,pool="stored"}: 1000x6 100x7 1000x5
  quiet: [6, 11, 16]
  fires: [12]
RocketMQMemberSlow:
- name: a change of role and of kind does not restart the wait
  series:
    rocketmq_replication_impaired{$master,kind="Starved"}: 0 1x2 stale
    rocketmq_replication_impaired{$demoted,kind="SlowVolume"}: _x4 1x3 0
  quiet: [5, 8]
  fires: [6]
- name: a broker without controllers
  series:
    rocketmq_store_flushes_total{$master}: 0+10x20
    rocketmq_store_flush_seconds_total{$master}: 0+1x9 60+50x10
  quiet: [9, 14]
  fires: [16]
RocketMQSendsFailing:
- name: one failover, and then lasting failures
  series:
    rocketmq_rpc_latency_count{$master,request_code="send_message_v2",response_code="success"}: 0+100x20
    rocketmq_rpc_latency_count{$master,request_code="send_message_v2",response_code="system_busy"}: 0 0 90x7 120+30x10
    rocketmq_rpc_latency_count{$master,request_code="pull_message",response_code="pull_not_found"}: 0+100x20
  quiet: [3, 4, 5, 6, 12]
  fires: [13]
- name: the proxies reach no broker
  series:
    rocketmq_proxy_requests_total{$proxy,rpc="SendMessage",code="20000"}: 0+100x5 500x9
    rocketmq_proxy_requests_total{$proxy,rpc="SendMessage",code="50400"}: _x6 100+100x9
  quiet: [6]
  fires: [10]
RocketMQSendsSlow:
- name: from 2 ms to a second
  series:
    rocketmq_rpc_latency_count{$master,request_code="send_message_v2"}: 0+10x20
    rocketmq_rpc_latency_sum{$master,request_code="send_message_v2"}: 0+20x9 10000+10000x10
  quiet: [9, 14]
  fires: [15]
RocketMQBrokerNotReady:
- name: the first fault
  series:
    rocketmq_ready{$master}: 1 0x11 1
  quiet: [10, 13]
  fires: [11]
- name: a standby and its proxy
  series:
    rocketmq_ready{$master}: "0x15"
    rocketmq_ready{$proxy}: "0x15"
    rocketmq_restore_planned_bytes{$master}: 1x15
  quiet: [15]
RocketMQInSyncSetSmall:
- name: only the master's count matters
  series:
    rocketmq_replication_master{$master}: 1x20
    rocketmq_replication_in_sync_brokers{$master}: 3 1x16 3
    rocketmq_replication_master{$replica}: "0x20"
    rocketmq_replication_in_sync_brokers{$replica}: 3x20
  quiet: [15, 18]
  fires: [16]
RocketMQLogDamaged:
- name: the first fault
  series:
    rocketmq_store_damaged_ranges{$master}: 0x4 1x7 0x4
  quiet: [9, 14]
  fires: [10]
- name: a change of role does not restart the wait
  series:
    rocketmq_store_damaged_ranges{$master}: 1x2 stale
    rocketmq_store_damaged_ranges{$demoted}: _x3 1x5
  quiet: [4]
  fires: [5]
RocketMQDamageRepaired:
- name: the first repair
  series:
    rocketmq_store_damage_repaired_total{$master}: 0x4 1x70
  quiet: [4, 70]
  fires: [5, 60]
- name: a repair before the first scrape
  series:
    rocketmq_store_damage_repaired_total{$recreated}: _x5 1x70
  quiet: [4, 70]
  fires: [5]
- name: a repair at a change of role
  series:
    rocketmq_store_damage_repaired_total{$master}: 0x4 stale
    rocketmq_store_damage_repaired_total{$demoted}: _x5 1x4
  quiet: [4]
  fires: [5]
RocketMQTruncatedMessagesSaved:
- name: a master truncates as it becomes a replica
  series:
    rocketmq_store_saved_tails{$master}: 0x4 stale
    rocketmq_store_saved_tails{$demoted}: _x5 1x70
  quiet: [4, 70]
  fires: [5, 60]
- name: a member returns after a long time and truncates before its first scrape
  series:
    rocketmq_store_saved_tails{$master}: 0x4 stale
    rocketmq_store_saved_tails{$recreated}: _x80 1x4
  quiet: [79]
  fires: [80]
- name: an old tail survives the replacement of its pod, is removed, and a new one is saved
  series:
    rocketmq_store_saved_tails{$master}: 1x69 stale
    rocketmq_store_saved_tails{$recreated}: _x80 1x64 0x4 1x4
  quiet: [80, 135, 149]
  fires: [150]
RocketMQReplicaBehind:
- name: the first fault
  series:
    rocketmq_replication_lag_bytes{$master,broker_id="2"}: 0x4 300000000x12 0x4
  quiet: [14, 19]
  fires: [15]
RocketMQDiskNearlyFull:
- name: below the level of early deletion, and not at ordinary expiry or at the default threshold of autoExpand
  series:
    rocketmq_storage_disk_used_percent{$master,storage_type="local",storage_medium="disk"}: 76x2 82x2 83x3 70x4
    rocketmq_storage_disk_limit_percent{$master}: 85x20
  quiet: [2, 5, 6, 11]
  fires: [7]
- name: a lower level is configured
  series:
    rocketmq_storage_disk_used_percent{$master}: 50x2 60x3
    rocketmq_storage_disk_limit_percent{$master}: 60x9
  quiet: [2]
  fires: [4]
- name: the broker refuses sends instead of deleting early
  series:
    rocketmq_storage_disk_used_percent{$master}: 86x2 88x3
    rocketmq_storage_disk_limit_percent{$master}: 90x9
  quiet: [2]
  fires: [4]
- name: a change of role does not restart the wait
  series:
    rocketmq_storage_disk_used_percent{$master}: 70 83 stale
    rocketmq_storage_disk_used_percent{$demoted}: _x2 83x5
    rocketmq_storage_disk_limit_percent{$master}: 85x1 stale
    rocketmq_storage_disk_limit_percent{$demoted}: _x2 85x5
  quiet: [1]
  fires: [2]
RocketMQMessagesAtRisk:
- name: a stopped group is started in time
  series:
    rocketmq_consumer_time_to_loss_seconds{$master,consumer_group="g",topic="t"}: _x5 7200-60x4 stale
    rocketmq_storage_disk_used_percent{$master}: 81x20
  quiet: [4, 5, 11]
  fires: [6]
RocketMQMessagesLost:
- name: a loss that both members report outlasts the master, and ends after an hour
  series:
    rocketmq_consumer_last_loss_timestamp_seconds{$master,consumer_group="g",topic="t",cause="DeletedEarly"}: _x5 300x4 stale
    rocketmq_consumer_last_loss_timestamp_seconds{$replica,consumer_group="g",topic="t",cause="DeletedEarly"}: _x5 300x70
  quiet: [4, 66]
  fires: [5, 20, 64]
RocketMQConsumersBehind:
- name: the first fault
  series:
    rocketmq_consumer_lag_latency{$master,consumer_group="g",topic="t"}: 0x4 1900000x12 0x4
  quiet: [14, 19]
  fires: [15]
RocketMQDeadLetters:
- name: the series begins at 1, and a second message follows
  series:
    rocketmq_send_to_dlq_messages_total{$master,consumer_group="g",topic="t"}: _x5 1x19 2x15
  quiet: [4, 16, 24, 36]
  fires: [5, 14, 25]
- name: a failed scrape and a change of role are no events
  series:
    rocketmq_send_to_dlq_messages_total{$master,consumer_group="g",topic="t"}: 3x14 stale 3x3 stale
    rocketmq_send_to_dlq_messages_total{$demoted,consumer_group="g",topic="t"}: _x21 3x15
  quiet: [14, 16, 21, 25, 30, 31]
- name: the count begins again after a restart
  series:
    rocketmq_send_to_dlq_messages_total{$master,consumer_group="g",topic="t"}: 3x14 stale _ 1x4
  quiet: [14]
  fires: [17]
- name: the count begins again in a new pod
  series:
    rocketmq_send_to_dlq_messages_total{$master,consumer_group="g",topic="t"}: 1x14 stale
    rocketmq_send_to_dlq_messages_total{$recreated,consumer_group="g",topic="t"}: _x17 1x4
  quiet: [14]
  fires: [17]
RocketMQQuotaThrottling:
- name: a client that stays at its limit
  series:
    rocketmq_quota_throttled_seconds_total{$master,kind="user",name="app",limit="sendBytesPerSecond"}: 0x4 60+60x19 1200x9
  quiet: [14, 32]
  fires: [19]
- name: short bursts
  series:
    rocketmq_quota_throttled_seconds_total{$master,kind="user",name="app",limit="sendBytesPerSecond"}: 0+5x30
  quiet: [30]
RocketMQQuotaRefusing:
- name: the first refusals
  series:
    rocketmq_quota_refused_total{$master,kind="user",name="app",limit="connections"}: 0x4 3x24
  quiet: [4, 25]
  fires: [6]
RocketMQCertificateEnds:
- name: a certificate for a year reaches the last 14 days
  series:
    rocketmq_proxy_certificate_end_timestamp_seconds{$proxy}: 1209870x70
    rocketmq_proxy_certificate_lifetime_seconds{$proxy}: 31536000x70
  quiet: [64]
  fires: [65]
- name: a certificate for 8 days is quiet when its renewal is due
  series:
    rocketmq_proxy_certificate_end_timestamp_seconds{$proxy}: 230400x70
    rocketmq_proxy_certificate_lifetime_seconds{$proxy}: 691200x70
  quiet: [70]
- name: a certificate for 8 days reaches its last day
  series:
    rocketmq_proxy_certificate_end_timestamp_seconds{$proxy}: 86670x70
    rocketmq_proxy_certificate_lifetime_seconds{$proxy}: 691200x70
  quiet: [64]
  fires: [65]
RocketMQTlsCertificateExpiring:
- name: a certificate for a year reaches the last 7 days
  series:
    rocketmq_tls_certificate_expiry_timestamp_seconds{$master,certificate="peer"}: 605070x70
    rocketmq_tls_certificate_lifetime_seconds{$master,certificate="peer"}: 31536000x70
  quiet: [64]
  fires: [65]
- name: a certificate for 8 days is quiet when its renewal is due
  series:
    rocketmq_tls_certificate_expiry_timestamp_seconds{$master,certificate="peer"}: 230400x70
    rocketmq_tls_certificate_lifetime_seconds{$master,certificate="peer"}: 691200x70
  quiet: [70]
- name: a certificate for 8 days reaches its last day
  series:
    rocketmq_tls_certificate_expiry_timestamp_seconds{$master,certificate="peer"}: 86670x70
    rocketmq_tls_certificate_lifetime_seconds{$master,certificate="peer"}: 691200x70
  quiet: [64]
  fires: [65]
RocketMQTlsReloadFailing:
- name: the first fault
  series:
    rocketmq_tls_reload_failing{$master}: 0x4 1x12 0x4
  quiet: [14, 19]
  fires: [15]
RocketMQObjectLost:
- name: a Secret is deleted and restored
  series:
    rocketmq_operator_object_lost{namespace="system",cluster_namespace="mq",cluster_name="shop"}: 0x4 1x4 0x4
  quiet: [6, 11]
  fires: [7]
- name: it is another cluster's
  series:
    rocketmq_operator_object_lost{namespace="system",cluster_namespace="other",cluster_name="shop"}: 1x9
  quiet: [9]
RocketMQArchiveFailing:
- name: the first fault
  series:
    rocketmq_archive_failing{$master}: 0x4 1x4 0x4
    rocketmq_archive_failing{$replica}: "0x14"
  quiet: [6, 11]
  fires: [7]
- name: credentials that never worked, across a failover
  series:
    rocketmq_archive_failing{$master}: 1 stale
    rocketmq_archive_failing{$replica}: 0 1x4
  quiet: [1]
  fires: [2]
RocketMQArchiveBehind:
- name: the first outage
  series:
    rocketmq_archive_behind_seconds{$master}: 20x4 80+60x14 20x4
    rocketmq_archive_interval_seconds{$master}: 30x24
  quiet: [16, 21]
  fires: [17]
- name: a long interval is no delay
  series:
    rocketmq_archive_behind_seconds{$master}: 0+60x60
    rocketmq_archive_interval_seconds{$master}: 3600x60
  quiet: [60]
RocketMQArchiveGap:
- name: the first gap, until it leaves the window
  series:
    rocketmq_archive_gaps{$master}: 0x4 1x9 0x9
  quiet: [4, 21]
  fires: [5, 14]
- name: a gap before the first scrape stays through a failover
  series:
    rocketmq_archive_gaps{$master}: _x5 1x1 stale
    rocketmq_archive_gaps{$replica}: _x9 1x9
  quiet: [4]
  fires: [5, 8, 15]
RocketMQArchiveCheckFailing:
- name: objects are missing until they are put back
  series:
    rocketmq_archive_check_failing{$master}: 0x4 1x9 0x4
  quiet: [9, 16]
  fires: [10, 14]
- name: a short outage during a check
  series:
    rocketmq_archive_check_failing{$master}: 0x4 1x2 0x9
  quiet: [7, 11]
RocketMQArchiveReadsFailing:
- name: the bucket is away for twenty minutes
  series:
    rocketmq_archive_read_failures_total{$replica,reason="Unreachable"}: 0x4 10+10x19 200x9
  quiet: [13, 32]
  fires: [17]
- name: a single failure
  series:
    rocketmq_archive_read_failures_total{$master,reason="Unreachable"}: 0x4 1x24
  quiet: [6, 16]
RocketMQArchiveMessagesSkipped:
- name: the first skipped messages
  series:
    rocketmq_archive_read_skipped_messages_total{$master}: 0x4 40x74
  quiet: [4, 75]
  fires: [6]
RocketMQStandbyBehind:
- name: the source stops writing
  series:
    rocketmq_standby_behind_seconds{$replica}: 30+60x29 30x4
  quiet: [24, 31]
  fires: [25]
- name: an idle source writes every ten minutes
  series:
    rocketmq_standby_behind_seconds{$replica}: 30+60x10 30+60x10 30+60x10
  quiet: [10, 21, 32]
RocketMQRestoreFailing:
- name: a source that could never be read
  series:
    rocketmq_restore_failing{$replica}: 1x7 0x4
  quiet: [4, 9]
  fires: [5]
RocketMQMigrationFailing:
- name: the old master cannot be reached for a while
  series:
    rocketmq_migration_failing{$master}: 0x4 1x4 0x4
    rocketmq_migration_stray_bytes{$master}: "0x14"
  quiet: [6, 11]
  fires: [7]
- name: the old master takes messages after the cut-over
  series:
    rocketmq_migration_failing{$master}: "0x9"
    rocketmq_migration_stray_bytes{$master}: 0x4 300x4
  quiet: [6]
  fires: [7]
RocketMQOrderedTopicClosed:
- name: the first fault
  series:
    rocketmq_order_closed{$master}: 0x4 1x4 0x4
  quiet: [6, 11]
  fires: [7]
RocketMQOrderedScalingLate:
- name: the first fault
  series:
    rocketmq_order_changing{$master}: 0x4 1x64 0x4
  quiet: [64, 71]
  fires: [65]
