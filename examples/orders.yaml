# One broker and the topic of the client examples. compose.yaml mounts this file.
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
spec:
  version: 0.6.0
  clusterName: DefaultCluster
  nameServer:
    replicas: 1
  brokers:
    groups: 1
    replicasPerGroup: 0
  proxy:
    replicas: 1
---
apiVersion: rocketmq.rs/v1alpha1
kind: Topic
metadata:
  name: orders
spec:
  cluster: shop
