# A small cluster that serves only its users, over TLS. docs/secure/security.md walks through it.
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: secured
spec:
  version: 0.6.0
  nameServer:
    replicas: 1
  brokers:
    groups: 1
    replicasPerGroup: 0
  proxy:
    replicas: 1
  security:
    accessControl: Enforced
    tls:
      mode: Required
---
apiVersion: rocketmq.rs/v1alpha1
kind: User
metadata:
  name: root
spec:
  cluster: secured
  type: Super
