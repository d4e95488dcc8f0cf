apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
spec:
  version: 0.5.0
  brokers:
    groups: 1
    replicasPerGroup: 0
    config:
      fileReservedTime: "48"
      maxHashSlotNum: "1000"
