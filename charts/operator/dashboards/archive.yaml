# Expanded by templates/_dashboard.tpl.
uid: rocketmq-archive
title: RocketMQ / Archive and standby
variables:
- {name: namespace, label: namespace, series: 'rocketmq_build_info{role="broker"}'}
- {name: cluster, label: rocketmq_rs_cluster, series: 'rocketmq_build_info{namespace="$namespace"}'}
stats:
- title: Recoverable window
  query: min(rocketmq_archive_window_end_timestamp_seconds{SELF}) - max(rocketmq_archive_window_start_timestamp_seconds{SELF})
  unit: s
- title: Archive size
  query: sum(max by (rocketmq_rs_group) (rocketmq_archive_stored_bytes{SELF}))
  unit: bytes
- title: Failing groups
  query: sum(max by (rocketmq_rs_group) (rocketmq_archive_failing{SELF}))
  alarmAt: 1
- title: Gaps
  query: sum(max by (rocketmq_rs_group) (rocketmq_archive_gaps{SELF}))
  alarmAt: 1
- title: Sealed groups
  query: sum(max by (rocketmq_rs_group) (rocketmq_archive_sealed{SELF}))
  alarmAt: 1
- title: Standby behind
  query: max(rocketmq_standby_behind_seconds{SELF})
  unit: s
  alarmAt: 1200
graphs:
- title: Oldest message not yet archived
  query: max by (rocketmq_rs_group) (rocketmq_archive_behind_seconds{SELF})
  unit: s
  legend: '{{rocketmq_rs_group}}'
- title: Not yet archived
  query: max by (rocketmq_rs_group) (rocketmq_archive_behind_bytes{SELF})
  unit: bytes
  legend: '{{rocketmq_rs_group}}'
- title: Upload rate
  query: sum by (rocketmq_rs_group) (rate(rocketmq_archive_uploaded_bytes_total{SELF}[$__rate_interval]))
  unit: Bps
  legend: '{{rocketmq_rs_group}}'
- title: Requests to the bucket
  query: sum by (operation) (rate(rocketmq_archive_requests_total{SELF}[$__rate_interval]))
  unit: reqps
  legend: '{{operation}}'
- title: Failures
  query: sum by (reason) (increase(rocketmq_archive_failures_total{SELF}[$__rate_interval]))
  legend: '{{reason}}'
- title: Archive size by group
  query: max by (rocketmq_rs_group) (rocketmq_archive_stored_bytes{SELF})
  unit: bytes
  legend: '{{rocketmq_rs_group}}'
- title: Archive size by topic
  query: topk(20, sum by (topic) (max by (rocketmq_rs_group, topic) (rocketmq_archive_topic_bytes{SELF})))
  unit: bytes
  legend: '{{topic}}'
- title: Age of the oldest message
  query: topk(20, time() - min by (topic) (rocketmq_topic_oldest_message_timestamp_seconds{SELF}))
  unit: s
  legend: '{{topic}}'
- title: Not yet compacted
  query: max by (rocketmq_rs_group) (rocketmq_archive_compaction_behind_bytes{SELF})
  unit: bytes
  legend: '{{rocketmq_rs_group}}'
- title: Fetched for consumers
  query: sum by (pod) (rate(rocketmq_archive_read_fetched_bytes_total{SELF}[$__rate_interval]))
  unit: Bps
  legend: '{{pod}}'
- title: Reads that wait for the bucket
  query: max by (pod) (rocketmq_archive_read_waiting_requests{SELF})
  legend: '{{pod}}'
- title: Standby behind its source
  query: max by (rocketmq_rs_group) (rocketmq_standby_behind_seconds{SELF})
  unit: s
  legend: '{{rocketmq_rs_group}}'
- title: Restore progress
  query: max by (rocketmq_rs_group) (rocketmq_restore_done_bytes{SELF} / (rocketmq_restore_planned_bytes{SELF} > 0))
  unit: percentunit
  legend: '{{rocketmq_rs_group}}'
