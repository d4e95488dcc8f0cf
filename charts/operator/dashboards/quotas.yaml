# Expanded by templates/_dashboard.tpl.
uid: rocketmq-quotas
title: RocketMQ / Quotas
variables:
- {name: namespace, label: namespace, series: 'rocketmq_build_info{role="broker"}'}
- {name: cluster, label: rocketmq_rs_cluster, series: 'rocketmq_build_info{namespace="$namespace"}'}
# A limit holds for each broker group, so queries show the group that is nearest to it.
stats:
- title: Limits that are throttling
  query: count(max by (kind, name, limit) (rate(rocketmq_quota_throttled_seconds_total{SELF}[$__rate_interval])) > 0) or vector(0)
  alarmAt: 1
- title: Held requests
  query: sum(rocketmq_quota_held_bytes{SELF})
  unit: bytes
- title: Quotas without metrics
  query: max(rocketmq_quota_omitted{SELF})
graphs:
- title: Use of each limit
  query: topk(20, max by (kind, name, limit) (rocketmq_quota_used{SELF} / (rocketmq_quota_limit{SELF} > 0)))
  unit: percentunit
  legend: '{{kind}} {{name}} {{limit}}'
- title: Share of the time throttled
  query: max by (kind, name, limit) (rate(rocketmq_quota_throttled_seconds_total{SELF}[$__rate_interval])) > 0
  unit: percentunit
  legend: '{{kind}} {{name}} {{limit}}'
- title: Refused requests
  query: sum by (kind, name, limit) (rate(rocketmq_quota_refused_total{SELF}[$__rate_interval])) > 0
  unit: reqps
  legend: '{{kind}} {{name}} {{limit}}'
- title: Bytes by user, in all broker groups
  query: topk(20, sum by (name, limit) (rocketmq_quota_used{SELF,kind="user",limit=~".*BytesPerSecond"}))
  unit: Bps
  legend: '{{name}} {{limit}}'
