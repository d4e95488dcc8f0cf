apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
spec:
  version: 0.5.0
  brokers: {groups: 1}
  proxy: {replicas: 1}
  console: {}
  security:
    accessControl: Enforced
    tls: {mode: Required, metrics: true}
