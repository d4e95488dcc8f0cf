apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  annotations:
    rocketmq.rs/applied-hash: d175f2dea6e30e2f
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-namesrv
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  annotations:
    rocketmq.rs/applied-hash: 22ee07ccc7bdd491
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-broker
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  annotations:
    rocketmq.rs/applied-hash: bb97a68d438a8201
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          rocketmq.rs/cluster: shop
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: rocketmq-system
      podSelector:
        matchLabels:
          app.kubernetes.io/name: rocketmq-operator
    - ipBlock:
        cidr: 10.0.0.0/8
    ports:
    - port: 30100
      protocol: TCP
    - port: 30098
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: broker
          app.kubernetes.io/instance: shop
          app.kubernetes.io/name: rocketmq
          rocketmq.rs/cluster: shop
    ports:
    - port: 30101
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
      rocketmq.rs/group: "0"
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  annotations:
    rocketmq.rs/applied-hash: 3a8b72d66ccc2afc
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-broker
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ingress:
  - ports:
    - port: 5557
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
  policyTypes:
  - Ingress
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  annotations:
    rocketmq.rs/applied-hash: 93e9c9bcafe1f2ea
  labels:
    app.kubernetes.io/managed-by: rmq-operator
    release: prometheus
    rocketmq.rs/cluster: shop
  name: shop
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  podMetricsEndpoints:
  - path: /metrics
    port: http-metrics
  podTargetLabels:
  - rocketmq.rs/cluster
  - rocketmq.rs/group
  - rocketmq.rs/role
  selector:
    matchLabels:
      rocketmq.rs/cluster: shop
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  annotations:
    rocketmq.rs/applied-hash: fd19779c2ba51190
  labels:
    app.kubernetes.io/managed-by: rmq-operator
    release: prometheus
    rocketmq.rs/cluster: shop
  name: shop
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  groups:
  - name: shop
    rules:
    - alert: RocketMQPodDown
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqpoddown
        summary: "shop: a pod does not respond to metrics scrapes"
      expr: >-
        max without (rocketmq_rs_role) (up{namespace="mq",rocketmq_rs_cluster="shop"})
        == 0
      for: 2m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQNoControllerLeads
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqnocontrollerleads
        summary: "shop: the controllers have no leader, so a lost master is not replaced: {{ if lt $value 2.0 }}only {{ $value }} of 3 can be reached; start the others{{ else }}{{ $value }} of 3 respond; check their volumes for slow flushes, and the links between them{{ end }}"
      expr: >-
        (count(rocketmq_controller_leads{namespace="mq",rocketmq_rs_cluster="shop"}) or
        0 *
        count(up{namespace="mq",rocketmq_rs_cluster="shop",pod=~".+-controller-[0-9]+"})) unless
        (max(rocketmq_controller_leads{namespace="mq",rocketmq_rs_cluster="shop"}) == 1 and
        count(rocketmq_controller_leads{namespace="mq",rocketmq_rs_cluster="shop"} unless on (pod)
        rocketmq_ready{namespace="mq",rocketmq_rs_cluster="shop"} == 0) * 2 >
        max(rocketmq_controller_voters{namespace="mq",rocketmq_rs_cluster="shop"} and on (pod)
        rocketmq_controller_leads{namespace="mq",rocketmq_rs_cluster="shop"} == 1))
      for: 1m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQRivalLeaders
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqrivalleaders
        summary: "shop: more than one controller claims to lead: check their volumes, and the links between them"
      expr: sum(rocketmq_controller_leads{namespace="mq",rocketmq_rs_cluster="shop"}) > 1
      for: 1m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQQuorumDegraded
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqquorumdegraded
        summary: "shop: only {{ $value }} of 3 controllers follow a leader{{ if eq $value 2.0 }}, so failover stops if one more fails{{ end }}: kubectl rmq status names the others"
      expr: >-
        count(rocketmq_controller_leads{namespace="mq",rocketmq_rs_cluster="shop"}
        unless on (pod) rocketmq_ready{namespace="mq",rocketmq_rs_cluster="shop"} == 0) < 3
        >= 2 and max(rocketmq_controller_leads{namespace="mq",rocketmq_rs_cluster="shop"})
        == 1
      for: 5m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQGroupNotWritable
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqgroupnotwritable
        summary: "shop: no member of a broker group accepts sends"
      expr: >-
        max by (rocketmq_rs_group)
        (rocketmq_replication_writable{namespace="mq",rocketmq_rs_cluster="shop"} or
        up{namespace="mq",rocketmq_rs_cluster="shop",rocketmq_rs_group!=""} == 0 unless on (rocketmq_rs_group)
        (rocketmq_restore_planned_bytes{namespace="mq",rocketmq_rs_cluster="shop"} or
        last_over_time(rocketmq_restore_planned_bytes{namespace="mq",rocketmq_rs_cluster="shop"}[1d]) unless on
        (rocketmq_rs_group)
        last_over_time(rocketmq_store_io_fault{namespace="mq",rocketmq_rs_cluster="shop"}[1d]))) == 0 unless on (rocketmq_rs_group)
        (last_over_time(rocketmq_migration_phase{namespace="mq",rocketmq_rs_cluster="shop"}[1d]) unless on
        (rocketmq_rs_group)
        last_over_time(rocketmq_migration_phase{namespace="mq",rocketmq_rs_cluster="shop",phase=~"Promoting|Merging|Completed"}[1d]))
      for: 1m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQGroupWaiting
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqgroupwaiting
        summary: "shop: a broker group is waiting for a master: kubectl rmq status shows the cause and the command to run"
      expr: >-
        max(rocketmq_controller_groups_waiting{namespace="mq",rocketmq_rs_cluster="shop"}) > 0
      for: 1m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQMemberDiverged
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqmemberdiverged
        summary: "shop: a member has a diverged or foreign log and cannot rejoin its group: kubectl rmq status shows the command to run"
      expr: >-
        max without (rocketmq_rs_role)
        (rocketmq_replication_diverged{namespace="mq",rocketmq_rs_cluster="shop"}) == 1
      for: 1m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQMemberUntrusted
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqmemberuntrusted
        summary: "shop: a member has not caught up since it started, so an election cannot rely on its log"
      expr: >-
        max without (rocketmq_rs_role)
        (rocketmq_replication_trusted{namespace="mq",rocketmq_rs_cluster="shop"}) == 0
      for: 15m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQControllersUnreachable
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqcontrollersunreachable
        summary: "shop: a broker cannot reach any controller"
      expr: >-
        max without (rocketmq_rs_role)
        (rocketmq_replication_controllers_reachable{namespace="mq",rocketmq_rs_cluster="shop"}) == 0
      for: 2m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQStorageFault
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqstoragefault
        summary: "shop: a broker cannot read or write its volume"
      expr: >-
        max without (rocketmq_rs_role)
        (rocketmq_store_io_fault{namespace="mq",rocketmq_rs_cluster="shop"}) == 1
      for: 1m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQVolumeHung
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqvolumehung
        summary: "shop: flushes on {{ $labels.pod }} have hung for {{ printf \"%.0f\" $value }} s"
      expr: >-
        max without (rocketmq_rs_role)
        (rocketmq_store_volume_wait_seconds{namespace="mq",rocketmq_rs_cluster="shop"}) > 10
      for: 0m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQMemberCutOff
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqmembercutoff
        summary: "shop: {{ $labels.pod }} runs, but is cut off from servers that it needs ({{ $labels.kind }})"
      expr: >-
        max without (rocketmq_rs_role)
        (rocketmq_replication_impaired{namespace="mq",rocketmq_rs_cluster="shop",kind=~"NoReplicas|NoNameServer"}) == 1
      for: 1m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQClockUnconfirmed
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqclockunconfirmed
        summary: "shop: the clock of {{ $labels.pod }} disagrees with those of the other servers"
      expr: >-
        max without (rocketmq_rs_role)
        (rocketmq_clock_unconfirmed{namespace="mq",rocketmq_rs_cluster="shop"}) == 1
      for: 15m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQStoredStateFull
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqstoredstatefull
        summary: "shop: a broker group is near storedStateBytesMax, at which it refuses new topics, consumer groups and offsets"
      expr: >-
        max by (rocketmq_rs_group) (sum without (kind, user)
        (rocketmq_state_bytes{namespace="mq",rocketmq_rs_cluster="shop",pool="stored"}) /
        rocketmq_state_limit_bytes{namespace="mq",rocketmq_rs_cluster="shop",pool="stored"}) > 0.9
      for: 5m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQMemberSlow
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqmemberslow
        summary: "shop: {{ $labels.pod }} has a slow volume or too little processor time"
      expr: >-
        max without (rocketmq_rs_role, kind)
        (rocketmq_replication_impaired{namespace="mq",rocketmq_rs_cluster="shop",kind=~"SlowVolume|Starved"} == 1 or
        rate(rocketmq_store_flush_seconds_total{namespace="mq",rocketmq_rs_cluster="shop"}[2m]) /
        rate(rocketmq_store_flushes_total{namespace="mq",rocketmq_rs_cluster="shop"}[2m]) > 2)
      for: 5m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQSendsFailing
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqsendsfailing
        summary: "shop: more than 5% of the sends to a broker group or to the proxies fail"
      expr: >-
        sum by (rocketmq_rs_group)
        (rate(rocketmq_rpc_latency_count{namespace="mq",rocketmq_rs_cluster="shop",request_code=~"send_message|send_message_v2|send_batch_message",response_code!="success"}[2m])) / sum by (rocketmq_rs_group) (rate(rocketmq_rpc_latency_count{namespace="mq",rocketmq_rs_cluster="shop",request_code=~"send_message|send_message_v2|send_batch_message"}[2m])) > 0.05 or sum by (rocketmq_rs_group) (rate(rocketmq_proxy_requests_total{namespace="mq",rocketmq_rs_cluster="shop",rpc="SendMessage",code!="20000"}[2m])) / sum by (rocketmq_rs_group) (rate(rocketmq_proxy_requests_total{namespace="mq",rocketmq_rs_cluster="shop",rpc="SendMessage"}[2m])) > 0.05
      for: 3m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQSendsSlow
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqsendsslow
        summary: "shop: sends to a broker group take more than 250 ms on average"
      expr: >-
        sum by (rocketmq_rs_group)
        (rate(rocketmq_rpc_latency_sum{namespace="mq",rocketmq_rs_cluster="shop",request_code=~"send_message|send_message_v2|send_batch_message"}[2m])) / sum by (rocketmq_rs_group) (rate(rocketmq_rpc_latency_count{namespace="mq",rocketmq_rs_cluster="shop",request_code=~"send_message|send_message_v2|send_batch_message"}[2m])) > 250
      for: 5m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQBrokerNotReady
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqbrokernotready
        summary: "shop: {{ $labels.pod }} runs but is not ready"
      expr: >-
        max without (rocketmq_rs_role)
        (rocketmq_ready{namespace="mq",rocketmq_rs_cluster="shop",rocketmq_rs_group!=""}) == 0 unless on (rocketmq_rs_group)
        rocketmq_restore_planned_bytes{namespace="mq",rocketmq_rs_cluster="shop"}
      for: 10m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQInSyncSetSmall
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqinsyncsetsmall
        summary: "shop: a broker group has fewer members in sync than it should, so the next fault may stop it"
      expr: >-
        max by (rocketmq_rs_group)
        (rocketmq_replication_in_sync_brokers{namespace="mq",rocketmq_rs_cluster="shop"} and
        rocketmq_replication_master{namespace="mq",rocketmq_rs_cluster="shop"} == 1) < 3
      for: 15m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQNoSuccessor
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqnosuccessor
        summary: "shop: no replica of a broker group could take over, so losing its master now stops the group"
      expr: >-
        max by (rocketmq_rs_group)
        (rocketmq_replication_master{namespace="mq",rocketmq_rs_cluster="shop"} == 1) * 3 > 1 unless on (rocketmq_rs_group)
        (rocketmq_replication_lag_bytes{namespace="mq",rocketmq_rs_cluster="shop",in_sync="true"} and on
        (rocketmq_rs_group)
        (rocketmq_replication_master{namespace="mq",rocketmq_rs_cluster="shop"} == 0 unless on (pod)
        (rocketmq_replication_trusted{namespace="mq",rocketmq_rs_cluster="shop"} == 0 or
        rocketmq_store_io_fault{namespace="mq",rocketmq_rs_cluster="shop"} == 1 or
        rocketmq_replication_impaired{namespace="mq",rocketmq_rs_cluster="shop",kind="HungVolume"} == 1)))
      for: 5m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQLogDamaged
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqlogdamaged
        summary: "shop: a log has damaged records that no member has repaired"
      expr: >-
        max without (rocketmq_rs_role)
        (rocketmq_store_damaged_ranges{namespace="mq",rocketmq_rs_cluster="shop"}) > 0
      for: 5m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQDamageRepaired
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqdamagerepaired
        summary: "shop: a broker repaired damaged records from another member: check its volume"
      expr: >-
        (increase(max without (rocketmq_rs_role)
        (rocketmq_store_damage_repaired_total{namespace="mq",rocketmq_rs_cluster="shop"})[1h:30s]) > 0 or max without
        (rocketmq_rs_role)
        (rocketmq_store_damage_repaired_total{namespace="mq",rocketmq_rs_cluster="shop"}) - (last_over_time(max without (rocketmq_rs_role)
        (rocketmq_store_damage_repaired_total{namespace="mq",rocketmq_rs_cluster="shop"})[5m:30s] offset 1h)
        or 0 * max without (rocketmq_rs_role)
        (rocketmq_store_damage_repaired_total{namespace="mq",rocketmq_rs_cluster="shop"}))) > 0
      for: 0m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQTruncatedMessagesSaved
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqtruncatedmessagessaved
        summary: "shop: a member truncated its log and saved the messages: rocketmq admin truncated list shows them"
      expr: >-
        (max without (rocketmq_rs_role, instance)
        (rocketmq_store_saved_tails{namespace="mq",rocketmq_rs_cluster="shop"}) > min_over_time(max without (rocketmq_rs_role,
        instance)
        (rocketmq_store_saved_tails{namespace="mq",rocketmq_rs_cluster="shop"})[1h:1m]) or max without (rocketmq_rs_role, instance)
        (rocketmq_store_saved_tails{namespace="mq",rocketmq_rs_cluster="shop"}) - (last_over_time(max without
        (rocketmq_rs_role, instance)
        (rocketmq_store_saved_tails{namespace="mq",rocketmq_rs_cluster="shop"})[1d:1m] offset 1h) or 0 * max without (rocketmq_rs_role, instance)
        (rocketmq_store_saved_tails{namespace="mq",rocketmq_rs_cluster="shop"}))) > 0
      for: 0m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: info
    - alert: RocketMQReplicaBehind
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqreplicabehind
        summary: "shop: a replica is more than 256 MiB behind its master"
      expr: >-
        max by (rocketmq_rs_group)
        (rocketmq_replication_lag_bytes{namespace="mq",rocketmq_rs_cluster="shop"}) > 268435456
      for: 10m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQDiskNearlyFull
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqdisknearlyfull
        summary: "shop: the volume of {{ $labels.pod }} is {{ $value }}% full, near the level at which the broker deletes messages early or refuses sends: enlarge it"
      expr: >-
        max without (rocketmq_rs_role, storage_type, storage_medium)
        (rocketmq_storage_disk_used_percent{namespace="mq",rocketmq_rs_cluster="shop"}) > max without
        (rocketmq_rs_role, storage_type, storage_medium)
        (rocketmq_storage_disk_limit_percent{namespace="mq",rocketmq_rs_cluster="shop"}) - 3 and (max without
        (rocketmq_rs_role, storage_type, storage_medium)
        (rocketmq_storage_disk_used_percent{namespace="mq",rocketmq_rs_cluster="shop"}) > 0 or max without (rocketmq_rs_role,
        storage_type, storage_medium)
        (rocketmq_storage_disk_used_percent{namespace="mq",rocketmq_rs_cluster="shop"}) >= max without (rocketmq_rs_role, storage_type, storage_medium)
        (rocketmq_storage_disk_limit_percent{namespace="mq",rocketmq_rs_cluster="shop"}))
      for: 1m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQInodesNearlyFull
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqinodesnearlyfull
        summary: "shop: the volume of {{ $labels.pod }} has used {{ $value }}% of its inodes: enlarge it, or delete unused topics"
      expr: >-
        max without (rocketmq_rs_role)
        (rocketmq_storage_inodes_used_percent{namespace="mq",rocketmq_rs_cluster="shop"}) >= 90
      for: 1m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQOpenFilesExhausted
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqopenfilesexhausted
        summary: "shop: {{ $labels.pod }} closes new connections because it is near its limit of open files: raise that limit"
      expr: >-
        (increase(max without (rocketmq_rs_role)
        (rocketmq_open_files_refused_connections_total{namespace="mq",rocketmq_rs_cluster="shop"})[10m:30s]) > 0 or max without
        (rocketmq_rs_role)
        (rocketmq_open_files_refused_connections_total{namespace="mq",rocketmq_rs_cluster="shop"}) - (last_over_time(max without (rocketmq_rs_role)
        (rocketmq_open_files_refused_connections_total{namespace="mq",rocketmq_rs_cluster="shop"})[5m:30s] offset 10m) or 0 * max without (rocketmq_rs_role) (rocketmq_open_files_refused_connections_total{namespace="mq",rocketmq_rs_cluster="shop"}))) > 0
      for: 0m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQOneWayRefused
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqonewayrefused
        summary: "shop: one-way requests with code {{ $labels.request_code }} keep being refused ({{ $labels.cause }}), and their clients are not told"
      expr: >-
        max by (request_code, cause) (increase(max without (rocketmq_rs_role)
        (rocketmq_oneway_refused_total{namespace="mq",rocketmq_rs_cluster="shop"})[10m:30s]) > 0
        or max without (rocketmq_rs_role)
        (rocketmq_oneway_refused_total{namespace="mq",rocketmq_rs_cluster="shop"}) - (last_over_time(max without (rocketmq_rs_role)
        (rocketmq_oneway_refused_total{namespace="mq",rocketmq_rs_cluster="shop"})[5m:30s]
        offset 10m) or 0 * max without (rocketmq_rs_role)
        (rocketmq_oneway_refused_total{namespace="mq",rocketmq_rs_cluster="shop"}))) > 0
      for: 15m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQMessagesAtRisk
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqmessagesatrisk
        summary: "shop: a volume deletes unread messages of {{ $labels.consumer_group }} in {{ $value | humanizeDuration }} at the present rate: enlarge it, or start or add consumers"
      expr: >-
        min by (consumer_group)
        (rocketmq_consumer_time_to_loss_seconds{namespace="mq",rocketmq_rs_cluster="shop"} and on (pod)
        rocketmq_storage_disk_used_percent{namespace="mq",rocketmq_rs_cluster="shop"} > 0)
      for: 1m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQMessagesLost
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqmessageslost
        summary: "shop: messages of {{ $labels.topic }} were lost before they were consumed ({{ $labels.cause }}): rocketmq admin group progress lists them"
      expr: >-
        max by (consumer_group, topic, cause)
        (rocketmq_consumer_last_loss_timestamp_seconds{namespace="mq",rocketmq_rs_cluster="shop"}) > time() - 3600
      for: 0m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQConsumersBehind
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqconsumersbehind
        summary: "shop: a consumer group has an unconsumed message that is more than 30 minutes old"
      expr: >-
        max by (consumer_group, topic)
        (rocketmq_consumer_lag_latency{namespace="mq",rocketmq_rs_cluster="shop"}) > 1800000
      for: 10m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQDeadLetters
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqdeadletters
        summary: "shop: messages of a consumer group were moved to the dead-letter queue"
      expr: >-
        max by (consumer_group) (increase(max without (rocketmq_rs_role)
        (rocketmq_send_to_dlq_messages_total{namespace="mq",rocketmq_rs_cluster="shop"})[10m:30s]) > 0
        or max without (rocketmq_rs_role)
        (rocketmq_send_to_dlq_messages_total{namespace="mq",rocketmq_rs_cluster="shop"}) - (last_over_time(max without
        (rocketmq_rs_role)
        (rocketmq_send_to_dlq_messages_total{namespace="mq",rocketmq_rs_cluster="shop"})[5m:30s] offset 10m) or 0 * max without (rocketmq_rs_role)
        (rocketmq_send_to_dlq_messages_total{namespace="mq",rocketmq_rs_cluster="shop"}))) > 0
      for: 0m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQQuotaThrottling
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqquotathrottling
        summary: "shop: a quota slows a user, topic or consumer group most of the time: rocketmq admin quota usage shows it"
      expr: >-
        max by (kind, name, limit)
        (rate(rocketmq_quota_throttled_seconds_total{namespace="mq",rocketmq_rs_cluster="shop"}[5m])) > 0.5
      for: 10m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQQuotaRefusing
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqquotarefusing
        summary: "shop: a quota has refused requests, which clients see as errors: rocketmq admin quota usage shows it"
      expr: >-
        max by (kind, name, limit) (increase(max without (rocketmq_rs_role)
        (rocketmq_quota_refused_total{namespace="mq",rocketmq_rs_cluster="shop"})[10m:30s]) > 0 or
        max without (rocketmq_rs_role)
        (rocketmq_quota_refused_total{namespace="mq",rocketmq_rs_cluster="shop"}) - (last_over_time(max without (rocketmq_rs_role)
        (rocketmq_quota_refused_total{namespace="mq",rocketmq_rs_cluster="shop"})[5m:30s] offset
        10m) or 0 * max without (rocketmq_rs_role)
        (rocketmq_quota_refused_total{namespace="mq",rocketmq_rs_cluster="shop"}))) > 0
      for: 0m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQCertificateEnds
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqcertificateends
        summary: "shop: the proxy certificate expires soon or has expired"
      expr: >-
        min(rocketmq_proxy_certificate_end_timestamp_seconds{namespace="mq",rocketmq_rs_cluster="shop"} - clamp_max(rocketmq_proxy_certificate_lifetime_seconds{namespace="mq",rocketmq_rs_cluster="shop"} / 8, 1209600)) - time() < 0
      for: 1h
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQTlsCertificateExpiring
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqtlscertificateexpiring
        summary: "shop: a certificate or CA that a server uses expires soon or has expired"
      expr: >-
        min(rocketmq_tls_certificate_expiry_timestamp_seconds{namespace="mq",rocketmq_rs_cluster="shop"} - clamp_max(rocketmq_tls_certificate_lifetime_seconds{namespace="mq",rocketmq_rs_cluster="shop"} / 8, 604800)) - time() < 0
      for: 1h
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQTlsReloadFailing
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqtlsreloadfailing
        summary: "shop: a server cannot load its renewed certificate and keeps the old one"
      expr: >-
        max without (rocketmq_rs_role)
        (rocketmq_tls_reload_failing{namespace="mq",rocketmq_rs_cluster="shop"}) == 1
      for: 10m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQObjectLost
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqobjectlost
        summary: "shop: the CA is lost, or a Secret or another object without which pods cannot start: delete no pod; kubectl rmq status names the object"
      expr: >-
        max(rocketmq_operator_object_lost{cluster_namespace="mq",cluster_name="shop"})
        == 1
      for: 2m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQArchiveFailing
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqarchivefailing
        summary: "shop: a broker group cannot write to its archive: rocketmq admin archive status shows the cause"
      expr: >-
        max by (rocketmq_rs_group)
        (rocketmq_archive_failing{namespace="mq",rocketmq_rs_cluster="shop"}) == 1
      for: 2m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQArchiveBehind
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqarchivebehind
        summary: "shop: a broker group's archive is behind, so a disaster would lose more than one interval"
      expr: >-
        max by (rocketmq_rs_group)
        (rocketmq_archive_behind_seconds{namespace="mq",rocketmq_rs_cluster="shop"} -
        rocketmq_archive_interval_seconds{namespace="mq",rocketmq_rs_cluster="shop"}) > 120
      for: 10m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQArchiveGap
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqarchivegap
        summary: "shop: a broker group's archive lacks a part of its log, which no restore can bring back"
      expr: >-
        max by (rocketmq_rs_group)
        (max_over_time(rocketmq_archive_gaps{namespace="mq",rocketmq_rs_cluster="shop"}[5m])) > 0
      for: 0m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQArchiveCheckFailing
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqarchivecheckfailing
        summary: "shop: a broker group has lost objects of its archive or cannot check it: rocketmq admin archive status shows the cause"
      expr: >-
        max by (rocketmq_rs_group)
        (rocketmq_archive_check_failing{namespace="mq",rocketmq_rs_cluster="shop"}) == 1
      for: 5m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQArchiveReadsFailing
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqarchivereadsfailing
        summary: "shop: a broker cannot read retained messages from the archive, so their consumers wait"
      expr: >-
        sum by (rocketmq_rs_group, reason)
        (rate(rocketmq_archive_read_failures_total{namespace="mq",rocketmq_rs_cluster="shop"}[5m])) > 0
      for: 10m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQArchiveMessagesSkipped
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqarchivemessagesskipped
        summary: "shop: a consumer skipped retained messages that the archive lacks"
      expr: >-
        (increase(max without (rocketmq_rs_role)
        (rocketmq_archive_read_skipped_messages_total{namespace="mq",rocketmq_rs_cluster="shop"})[1h:30s]) > 0 or max without
        (rocketmq_rs_role)
        (rocketmq_archive_read_skipped_messages_total{namespace="mq",rocketmq_rs_cluster="shop"}) - (last_over_time(max without (rocketmq_rs_role)
        (rocketmq_archive_read_skipped_messages_total{namespace="mq",rocketmq_rs_cluster="shop"})[5m:30s] offset 1h) or 0 * max without (rocketmq_rs_role) (rocketmq_archive_read_skipped_messages_total{namespace="mq",rocketmq_rs_cluster="shop"}))) > 0
      for: 0m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQStandbyBehind
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqstandbybehind
        summary: "shop: a standby is more than 20 minutes behind its source"
      expr: >-
        max by (rocketmq_rs_group)
        (rocketmq_standby_behind_seconds{namespace="mq",rocketmq_rs_cluster="shop"}) > 1200
      for: 5m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQRestoreFailing
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqrestorefailing
        summary: "shop: a restore or a standby cannot go on: kubectl rmq status shows the cause"
      expr: >-
        max by (rocketmq_rs_group)
        (rocketmq_restore_failing{namespace="mq",rocketmq_rs_cluster="shop"}) == 1
      for: 5m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQMigrationFailing
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqmigrationfailing
        summary: "shop: a broker group cannot go on with its migration, or its old master has taken messages since the cut-over: kubectl rmq status shows which"
      expr: >-
        max by (rocketmq_rs_group)
        (rocketmq_migration_failing{namespace="mq",rocketmq_rs_cluster="shop"} +
        rocketmq_migration_stray_bytes{namespace="mq",rocketmq_rs_cluster="shop"}) > 0
      for: 2m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
    - alert: RocketMQOrderedTopicClosed
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqorderedtopicclosed
        summary: "shop: a topic that keeps its order refuses sends until its masters agree on its queues"
      expr: >-
        max by (topic)
        (rocketmq_order_closed{namespace="mq",rocketmq_rs_cluster="shop"}) == 1
      for: 2m
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: critical
    - alert: RocketMQOrderedScalingLate
      annotations:
        runbook_url: docs/kubernetes/runbooks.md#rocketmqorderedscalinglate
        summary: "shop: a topic that keeps its order has been changing its queues for an hour"
      expr: >-
        max by (topic)
        (rocketmq_order_changing{namespace="mq",rocketmq_rs_cluster="shop"}) == 1
      for: 1h
      labels:
        namespace: mq
        rocketmq_rs_cluster: shop
        severity: warning
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: 8ec5ceb9dc98fa41
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-namesrv
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ports:
  - appProtocol: tcp
    name: remoting
    nodePort: 30099
    port: 9876
    protocol: TCP
    targetPort: remoting
  selector:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: 60359065f4d3b030
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-namesrv-hl
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  clusterIP: None
  ports:
  - appProtocol: tcp
    name: remoting
    port: 9876
    protocol: TCP
    targetPort: remoting
  - appProtocol: tcp
    name: http-metrics
    port: 5557
    protocol: TCP
    targetPort: http-metrics
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
---
apiVersion: v1
data:
  namesrv.conf: |
    # Written by the operator; change the RocketMQCluster instead.
kind: ConfigMap
metadata:
  annotations:
    rocketmq.rs/applied-hash: c1079b45cb434a63
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-namesrv
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    rocketmq.rs/applied-hash: b3b4297a288aaba5
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-namesrv
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 3
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: namesrv
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
  serviceName: shop-namesrv-hl
  template:
    metadata:
      annotations:
        rocketmq.rs/config-hash: af63c74c8601c8dd
      labels:
        app.kubernetes.io/component: namesrv
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: rmq-operator
        app.kubernetes.io/name: rocketmq
        app.kubernetes.io/part-of: rocketmq
        app.kubernetes.io/version: "0.1.0"
        rocketmq.rs/cluster: shop
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: namesrv
                  app.kubernetes.io/instance: shop
                  app.kubernetes.io/name: rocketmq
                  rocketmq.rs/cluster: shop
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - namesrv
        - -c
        - /etc/rocketmq/namesrv.conf
        - --data
        - /var/lib/rocketmq
        - --listen
        - 0.0.0.0:9876
        - --http
        - 0.0.0.0:5557
        - --log-format
        - json
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        - name: POD_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.podIP
        - name: HOST_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.hostIP
        image: rocketmq:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: http-metrics
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: namesrv
        ports:
        - containerPort: 9876
          name: remoting
          protocol: TCP
        - containerPort: 5557
          name: http-metrics
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: http-metrics
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          requests:
            cpu: 25m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 3600
          httpGet:
            path: /startupz
            port: http-metrics
            scheme: HTTP
          periodSeconds: 1
          timeoutSeconds: 3
        volumeMounts:
        - mountPath: /etc/rocketmq
          name: config
          readOnly: true
        - mountPath: /var/lib/rocketmq
          name: data
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: shop-namesrv
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: namesrv
            app.kubernetes.io/instance: shop
            app.kubernetes.io/name: rocketmq
            rocketmq.rs/cluster: shop
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: shop-namesrv
        name: config
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: namesrv
        app.kubernetes.io/instance: shop
        app.kubernetes.io/name: rocketmq
        rocketmq.rs/cluster: shop
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 1Gi
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  annotations:
    rocketmq.rs/applied-hash: 28c5358cd50a8d0f
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-namesrv
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: namesrv
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  annotations:
    rocketmq.rs/applied-hash: 69a577d0bafd940e
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-namesrv
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          rocketmq.rs/cluster: shop
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: rocketmq-system
      podSelector:
        matchLabels:
          app.kubernetes.io/name: rocketmq-operator
    - ipBlock:
        cidr: 10.0.0.0/8
    ports:
    - port: 9876
      protocol: TCP
  - ports:
    - port: 5557
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: namesrv
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
  policyTypes:
  - Ingress
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  annotations:
    rocketmq.rs/applied-hash: be8c616441c05df1
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-controller
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: ce3e72174fff5172
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-controller-hl
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  clusterIP: None
  ports:
  - appProtocol: tcp
    name: remoting
    port: 9878
    protocol: TCP
    targetPort: remoting
  - appProtocol: tcp
    name: http-metrics
    port: 5557
    protocol: TCP
    targetPort: http-metrics
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: controller
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
---
apiVersion: v1
data:
  shop-controller-0.conf: |
    # Written by the operator; change the RocketMQCluster instead.
    controllerDLegerPeers=n0-shop-controller-0.shop-controller-hl.mq.svc:9878;n1-shop-controller-1.shop-controller-hl.mq.svc:9878;n2-shop-controller-2.shop-controller-hl.mq.svc:9878
    controllerDLegerSelfId=n0
    enableElectUncleanMaster=false
    masterDetectMillis=5000
    masterLeaseMillis=2000
    replicationAck=Quorum:2
  shop-controller-1.conf: |
    # Written by the operator; change the RocketMQCluster instead.
    controllerDLegerPeers=n0-shop-controller-0.shop-controller-hl.mq.svc:9878;n1-shop-controller-1.shop-controller-hl.mq.svc:9878;n2-shop-controller-2.shop-controller-hl.mq.svc:9878
    controllerDLegerSelfId=n1
    enableElectUncleanMaster=false
    masterDetectMillis=5000
    masterLeaseMillis=2000
    replicationAck=Quorum:2
  shop-controller-2.conf: |
    # Written by the operator; change the RocketMQCluster instead.
    controllerDLegerPeers=n0-shop-controller-0.shop-controller-hl.mq.svc:9878;n1-shop-controller-1.shop-controller-hl.mq.svc:9878;n2-shop-controller-2.shop-controller-hl.mq.svc:9878
    controllerDLegerSelfId=n2
    enableElectUncleanMaster=false
    masterDetectMillis=5000
    masterLeaseMillis=2000
    replicationAck=Quorum:2
kind: ConfigMap
metadata:
  annotations:
    rocketmq.rs/applied-hash: 3df6094b4ec911f9
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-controller
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    rocketmq.rs/applied-hash: 8d32385e0547cdd6
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-controller
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 3
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
  serviceName: shop-controller-hl
  template:
    metadata:
      labels:
        app.kubernetes.io/component: controller
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: rmq-operator
        app.kubernetes.io/name: rocketmq
        app.kubernetes.io/part-of: rocketmq
        app.kubernetes.io/version: "0.1.0"
        rocketmq.rs/cluster: shop
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: controller
                  app.kubernetes.io/instance: shop
                  app.kubernetes.io/name: rocketmq
                  rocketmq.rs/cluster: shop
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - controller
        - -c
        - /etc/rocketmq/$(POD_NAME).conf
        - --data
        - /var/lib/rocketmq/controller
        - --listen
        - 0.0.0.0:9878
        - --http
        - 0.0.0.0:5557
        - --log-format
        - json
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        - name: POD_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.podIP
        - name: HOST_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.hostIP
        image: rocketmq:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: http-metrics
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: controller
        ports:
        - containerPort: 9878
          name: remoting
          protocol: TCP
        - containerPort: 5557
          name: http-metrics
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: http-metrics
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 128Mi
          requests:
            cpu: 50m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 3600
          httpGet:
            path: /startupz
            port: http-metrics
            scheme: HTTP
          periodSeconds: 1
          timeoutSeconds: 3
        volumeMounts:
        - mountPath: /etc/rocketmq
          name: config
          readOnly: true
        - mountPath: /var/lib/rocketmq
          name: data
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: shop-controller
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: controller
            app.kubernetes.io/instance: shop
            app.kubernetes.io/name: rocketmq
            rocketmq.rs/cluster: shop
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: shop-controller
        name: config
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: controller
        app.kubernetes.io/instance: shop
        app.kubernetes.io/name: rocketmq
        rocketmq.rs/cluster: shop
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 2Gi
      storageClassName: fast
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  annotations:
    rocketmq.rs/applied-hash: 7e844acb7df00a93
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-controller
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  annotations:
    rocketmq.rs/applied-hash: a9fcde814794035e
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-controller
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          rocketmq.rs/cluster: shop
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: rocketmq-system
      podSelector:
        matchLabels:
          app.kubernetes.io/name: rocketmq-operator
    ports:
    - port: 9878
      protocol: TCP
  - ports:
    - port: 5557
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
  policyTypes:
  - Ingress
---
apiVersion: rocketmq.rs/v1alpha1
kind: BrokerGroup
metadata:
  annotations:
    rocketmq.rs/applied-hash: b4ea4f3917f02b87
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  brokerName: broker-0
  cluster: shop
  drain: false
  index: 0
  members: 4
  minInSync: 2
  storageSize: 20Gi
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: 27d1e64906063e0e
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0-hl
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  clusterIP: None
  ports:
  - appProtocol: tcp
    name: remoting
    port: 30100
    protocol: TCP
    targetPort: remoting
  - appProtocol: tcp
    name: fast-remoting
    port: 30098
    protocol: TCP
    targetPort: fast-remoting
  - appProtocol: tcp
    name: replication
    port: 30101
    protocol: TCP
    targetPort: replication
  - appProtocol: tcp
    name: http-metrics
    port: 5557
    protocol: TCP
    targetPort: http-metrics
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: fb75337edd43c848
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-g0-master
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ports:
  - appProtocol: tcp
    name: remoting
    port: 30100
    protocol: TCP
    targetPort: remoting
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
    rocketmq.rs/role: master
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: dc7cc05a64d73b75
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-g0-replicas
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ports:
  - appProtocol: tcp
    name: remoting
    port: 30100
    protocol: TCP
    targetPort: remoting
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
    rocketmq.rs/readable: "true"
    rocketmq.rs/role: replica
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: 7b96e58bf8f335f8
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0-np30100
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  externalTrafficPolicy: Local
  ports:
  - appProtocol: tcp
    name: remoting
    nodePort: 30100
    port: 30100
    protocol: TCP
    targetPort: remoting
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
    statefulset.kubernetes.io/pod-name: shop-broker-0-0
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: 7496b4d791d256e9
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0-0-ha
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ports:
  - appProtocol: tcp
    name: replication
    port: 30101
    protocol: TCP
    targetPort: replication
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
    statefulset.kubernetes.io/pod-name: shop-broker-0-0
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: 329f3b3ea4e37cf2
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0-np30200
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  externalTrafficPolicy: Local
  ports:
  - appProtocol: tcp
    name: remoting
    nodePort: 30200
    port: 30200
    protocol: TCP
    targetPort: remoting
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
    statefulset.kubernetes.io/pod-name: shop-broker-0-1
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: 2f25f94d53d2a183
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0-1-ha
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ports:
  - appProtocol: tcp
    name: replication
    port: 30101
    protocol: TCP
    targetPort: replication
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
    statefulset.kubernetes.io/pod-name: shop-broker-0-1
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: 8811742433ac81b8
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0-np30300
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  externalTrafficPolicy: Local
  ports:
  - appProtocol: tcp
    name: remoting
    nodePort: 30300
    port: 30300
    protocol: TCP
    targetPort: remoting
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
    statefulset.kubernetes.io/pod-name: shop-broker-0-2
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: d7c26e4bbb90e5a5
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0-2-ha
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ports:
  - appProtocol: tcp
    name: replication
    port: 30101
    protocol: TCP
    targetPort: replication
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
    statefulset.kubernetes.io/pod-name: shop-broker-0-2
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: f3b10c50ccad735e
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0-np30400
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  externalTrafficPolicy: Local
  ports:
  - appProtocol: tcp
    name: remoting
    nodePort: 30400
    port: 30400
    protocol: TCP
    targetPort: remoting
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
    statefulset.kubernetes.io/pod-name: shop-broker-0-3
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: 97fe7e773dd8e90b
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0-3-ha
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ports:
  - appProtocol: tcp
    name: replication
    port: 30101
    protocol: TCP
    targetPort: replication
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
    statefulset.kubernetes.io/pod-name: shop-broker-0-3
  type: ClusterIP
---
apiVersion: v1
data:
  expectedMembers: "4"
  shop-broker-0-0.conf: |
    # Written by the operator; change the RocketMQCluster instead.
    allAckInSyncStateSet=false
    brokerClusterName=shop
    brokerElectionPriority=0
    brokerIP2=10.96.1.2
    brokerName=broker-0
    brokerPermission=5
    controllerAddr=shop-controller-0.shop-controller-hl.mq.svc:9878;shop-controller-1.shop-controller-hl.mq.svc:9878;shop-controller-2.shop-controller-hl.mq.svc:9878
    enableControllerMode=true
    fileReservedTime=48
    flushDiskType=ASYNC_FLUSH
    haMaxTimeSlaveNotCatchup=10000
    inSyncReplicas=2
    minInSyncReplicas=2
    namesrvAddr=shop-namesrv-0.shop-namesrv-hl.mq.svc:9876;shop-namesrv-1.shop-namesrv-hl.mq.svc:9876;shop-namesrv-2.shop-namesrv-hl.mq.svc:9876
    slaveReadEnable=true
  shop-broker-0-1.conf: |
    # Written by the operator; change the RocketMQCluster instead.
    advertisedPort=30200
    allAckInSyncStateSet=false
    brokerClusterName=shop
    brokerElectionPriority=1
    brokerIP1=203.0.113.7
    brokerName=broker-0
    brokerPermission=5
    controllerAddr=shop-controller-0.shop-controller-hl.mq.svc:9878;shop-controller-1.shop-controller-hl.mq.svc:9878;shop-controller-2.shop-controller-hl.mq.svc:9878
    enableControllerMode=true
    fileReservedTime=48
    flushDiskType=ASYNC_FLUSH
    haMaxTimeSlaveNotCatchup=10000
    inSyncReplicas=2
    minInSyncReplicas=2
    namesrvAddr=shop-namesrv-0.shop-namesrv-hl.mq.svc:9876;shop-namesrv-1.shop-namesrv-hl.mq.svc:9876;shop-namesrv-2.shop-namesrv-hl.mq.svc:9876
    slaveReadEnable=true
  shop-broker-0-2.conf: |
    # Written by the operator; change the RocketMQCluster instead.
    advertisedPort=30300
    allAckInSyncStateSet=false
    brokerClusterName=shop
    brokerElectionPriority=2
    brokerName=broker-0
    brokerPermission=5
    controllerAddr=shop-controller-0.shop-controller-hl.mq.svc:9878;shop-controller-1.shop-controller-hl.mq.svc:9878;shop-controller-2.shop-controller-hl.mq.svc:9878
    enableControllerMode=true
    fileReservedTime=48
    flushDiskType=ASYNC_FLUSH
    haMaxTimeSlaveNotCatchup=10000
    inSyncReplicas=2
    minInSyncReplicas=2
    namesrvAddr=shop-namesrv-0.shop-namesrv-hl.mq.svc:9876;shop-namesrv-1.shop-namesrv-hl.mq.svc:9876;shop-namesrv-2.shop-namesrv-hl.mq.svc:9876
    slaveReadEnable=true
  shop-broker-0-3.conf: |
    # Written by the operator; change the RocketMQCluster instead.
    advertisedPort=30400
    allAckInSyncStateSet=false
    asyncLearner=true
    brokerClusterName=shop
    brokerElectionPriority=3
    brokerName=broker-0
    brokerPermission=5
    controllerAddr=shop-controller-0.shop-controller-hl.mq.svc:9878;shop-controller-1.shop-controller-hl.mq.svc:9878;shop-controller-2.shop-controller-hl.mq.svc:9878
    enableControllerMode=true
    fileReservedTime=48
    flushDiskType=ASYNC_FLUSH
    haMaxTimeSlaveNotCatchup=10000
    inSyncReplicas=2
    minInSyncReplicas=2
    namesrvAddr=shop-namesrv-0.shop-namesrv-hl.mq.svc:9876;shop-namesrv-1.shop-namesrv-hl.mq.svc:9876;shop-namesrv-2.shop-namesrv-hl.mq.svc:9876
    slaveReadEnable=true
kind: ConfigMap
metadata:
  annotations:
    rocketmq.rs/applied-hash: 0149800bf44995cb
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    rocketmq.rs/applied-hash: e457d4af2c37f2f6
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 4
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
      rocketmq.rs/group: "0"
  serviceName: shop-broker-0-hl
  template:
    metadata:
      annotations:
        rocketmq.rs/config-hash: 9812c66944337d84
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: rmq-operator
        app.kubernetes.io/name: rocketmq
        app.kubernetes.io/part-of: rocketmq
        app.kubernetes.io/version: "0.1.0"
        rocketmq.rs/cluster: shop
        rocketmq.rs/group: "0"
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/component: broker
                app.kubernetes.io/instance: shop
                app.kubernetes.io/name: rocketmq
                rocketmq.rs/cluster: shop
                rocketmq.rs/group: "0"
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - args:
        - broker
        - -c
        - /etc/rocketmq/$(POD_NAME).conf
        - --data
        - /var/lib/rocketmq/store
        - --listen
        - 0.0.0.0:30100
        - --http
        - 0.0.0.0:5557
        - --log-format
        - json
        - --advertise
        - $(HOST_IP)
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        - name: POD_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.podIP
        - name: HOST_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.hostIP
        - name: ROCKETMQ_EXPECTED_MEMBERS
          valueFrom:
            configMapKeyRef:
              key: expectedMembers
              name: shop-broker-0
              optional: true
        image: rocketmq:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: http-metrics
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: broker
        ports:
        - containerPort: 30100
          name: remoting
          protocol: TCP
        - containerPort: 30098
          name: fast-remoting
          protocol: TCP
        - containerPort: 30101
          name: replication
          protocol: TCP
        - containerPort: 5557
          name: http-metrics
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: http-metrics
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          requests:
            cpu: 100m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 3600
          httpGet:
            path: /startupz
            port: http-metrics
            scheme: HTTP
          periodSeconds: 1
          timeoutSeconds: 3
        volumeMounts:
        - mountPath: /etc/rocketmq
          name: config
          readOnly: true
        - mountPath: /var/lib/rocketmq
          name: data
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: shop-broker
      terminationGracePeriodSeconds: 120
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: broker
            app.kubernetes.io/instance: shop
            app.kubernetes.io/name: rocketmq
            rocketmq.rs/cluster: shop
            rocketmq.rs/group: "0"
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: shop-broker-0
        name: config
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: shop
        app.kubernetes.io/name: rocketmq
        rocketmq.rs/cluster: shop
        rocketmq.rs/group: "0"
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 20Gi
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  annotations:
    rocketmq.rs/applied-hash: fe285d7ba950df56
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  minAvailable: 2
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
      rocketmq.rs/group: "0"
      rocketmq.rs/in-sync: "true"
  unhealthyPodEvictionPolicy: IfHealthyBudget
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  annotations:
    rocketmq.rs/applied-hash: c6828ddb004e6c0d
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
    rocketmq.rs/group: "0"
  name: shop-broker-0-joining
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: BrokerGroup
    name: shop-broker-0
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
      rocketmq.rs/group: "0"
      rocketmq.rs/role: joining
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  annotations:
    rocketmq.rs/applied-hash: 6083ad7fb06a5e6f
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-proxy
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    rocketmq.rs/applied-hash: 75de750fdc2b29d4
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-proxy
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ports:
  - name: grpc
    nodePort: 30098
    port: 8081
    protocol: TCP
    targetPort: grpc
  - appProtocol: tcp
    name: remoting
    nodePort: 30097
    port: 8080
    protocol: TCP
    targetPort: remoting
  selector:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: rocketmq
    rocketmq.rs/cluster: shop
  type: NodePort
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    rocketmq.rs/applied-hash: af0d6270a189b84f
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-proxy
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: proxy
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
    type: RollingUpdate
  template:
    metadata:
      labels:
        app.kubernetes.io/component: proxy
        app.kubernetes.io/instance: shop
        app.kubernetes.io/managed-by: rmq-operator
        app.kubernetes.io/name: rocketmq
        app.kubernetes.io/part-of: rocketmq
        app.kubernetes.io/version: "0.1.0"
        rocketmq.rs/cluster: shop
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: proxy
                  app.kubernetes.io/instance: shop
                  app.kubernetes.io/name: rocketmq
                  rocketmq.rs/cluster: shop
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - proxy
        - --namesrv-addr
        - >-
          shop-namesrv-0.shop-namesrv-hl.mq.svc:9876;shop-namesrv-1.shop-namesrv-hl.mq.svc:9876;shop-namesrv-2.shop-namesrv-hl.mq.svc:9876
        - --data
        - /var/lib/rocketmq
        - --listen
        - 0.0.0.0:8081
        - --http
        - 0.0.0.0:5557
        - --log-format
        - json
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        - name: POD_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.podIP
        - name: HOST_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.hostIP
        image: rocketmq:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: http-metrics
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: proxy
        ports:
        - containerPort: 8081
          name: grpc
          protocol: TCP
        - containerPort: 8080
          name: remoting
          protocol: TCP
        - containerPort: 5557
          name: http-metrics
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: http-metrics
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 100m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 3600
          httpGet:
            path: /startupz
            port: http-metrics
            scheme: HTTP
          periodSeconds: 1
          timeoutSeconds: 3
        volumeMounts:
        - mountPath: /var/lib/rocketmq
          name: data
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: shop-proxy
      terminationGracePeriodSeconds: 40
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: proxy
            app.kubernetes.io/instance: shop
            app.kubernetes.io/name: rocketmq
            rocketmq.rs/cluster: shop
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir:
          sizeLimit: 64Mi
        name: data
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  annotations:
    rocketmq.rs/applied-hash: 6bf99b7506fdb55c
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-proxy
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  maxReplicas: 8
  metrics:
  - containerResource:
      container: proxy
      name: cpu
      target:
        averageUtilization: 70
        type: Utilization
    type: ContainerResource
  minReplicas: 3
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: shop-proxy
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  annotations:
    rocketmq.rs/applied-hash: e4de984bed4a205f
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-proxy
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: proxy
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  annotations:
    rocketmq.rs/applied-hash: 6fb463fe8ddcea8d
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: shop
    app.kubernetes.io/managed-by: rmq-operator
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/part-of: rocketmq
    app.kubernetes.io/version: "0.1.0"
    rocketmq.rs/cluster: shop
  name: shop-proxy
  namespace: mq
  ownerReferences:
  - apiVersion: rocketmq.rs/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RocketMQCluster
    name: shop
    uid: 0f0f0f0f-0000-0000-0000-000000000001
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          rocketmq.rs/cluster: shop
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: rocketmq-system
      podSelector:
        matchLabels:
          app.kubernetes.io/name: rocketmq-operator
    - ipBlock:
        cidr: 10.0.0.0/8
    ports:
    - port: 8081
      protocol: TCP
    - port: 8080
      protocol: TCP
  - ports:
    - port: 5557
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proxy
      app.kubernetes.io/instance: shop
      app.kubernetes.io/name: rocketmq
      rocketmq.rs/cluster: shop
  policyTypes:
  - Ingress
