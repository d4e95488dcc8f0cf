apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata: {name: limited}
spec:
  version: 0.2.0
  nameServer: {replicas: 1}
  brokers: {groups: 1, replicasPerGroup: 0, config: KEYS}
  proxy: {replicas: 1}
  security:
    accessControl: Enforced
    tls: {mode: Permissive}
---
apiVersion: rocketmq.rs/v1alpha1
kind: Topic
metadata: {name: sessions}
spec: {cluster: limited, type: Lite}
---
apiVersion: rocketmq.rs/v1alpha1
kind: ConsumerGroup
metadata: {name: agents}
spec: {cluster: limited, lite: {topic: sessions}}
---
apiVersion: rocketmq.rs/v1alpha1
kind: User
metadata: {name: root}
spec: {cluster: limited, type: Super}
---
apiVersion: rocketmq.rs/v1alpha1
kind: User
metadata: {name: reader}
spec:
  cluster: limited
  permissions:
    - {topics: [sessions], actions: [Sub]}
    - {groups: [agents], actions: [Sub]}
---
# May use the group, so that only the parent decides.
apiVersion: rocketmq.rs/v1alpha1
kind: User
metadata: {name: writer}
spec:
  cluster: limited
  permissions:
    - {topics: [sessions], actions: [Pub]}
    - {groups: [agents], actions: [Sub]}
