apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
spec:
  version: 0.5.0
  brokers: {groups: 1, replicasPerGroup: 1}
  proxy: {mode: Local}
  listeners: [{name: outside, type: LoadBalancer}]
