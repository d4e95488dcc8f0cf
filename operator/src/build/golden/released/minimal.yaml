apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
spec:
  version: 0.5.0
