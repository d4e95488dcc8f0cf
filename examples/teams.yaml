# One cluster for two teams. docs/kubernetes/teams.md walks through it.
# The owner applies the cluster, and each team the objects in its namespace.
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata: {name: shop, namespace: messaging}
spec:
  version: 0.6.0
  nameServer: {replicas: 1}
  brokers: {groups: 1, replicasPerGroup: 0}
  security: {accessControl: Enforced, tls: {mode: Required}}
  teams:
    - namespaces: [team-orders]
      prefix: orders-
      maxUsers: 5
      maxQueues: 64
      maxRetention: 3d
      quota: {topics: 10, sendMessagesPerSecond: 5000}
    - namespaces: [team-billing]
      prefix: billing-
---
apiVersion: rocketmq.rs/v1alpha1
kind: Topic
metadata: {name: orders-placed, namespace: team-orders}
spec: {cluster: shop, clusterNamespace: messaging}
---
apiVersion: rocketmq.rs/v1alpha1
kind: User
metadata: {name: orders-app, namespace: team-orders}
spec:
  cluster: shop
  clusterNamespace: messaging
  permissions:
    - {topics: ["orders-*"], groups: ["orders-*"], actions: [Pub, Sub]}
---
apiVersion: rocketmq.rs/v1alpha1
kind: User
metadata: {name: billing-app, namespace: team-billing}
spec:
  cluster: shop
  clusterNamespace: messaging
  permissions:
    - {groups: ["billing-*"], actions: [Sub]}
---
# The topic's owner lets the other team read it.
apiVersion: rocketmq.rs/v1alpha1
kind: AclPolicy
metadata: {name: billing-reads, namespace: team-orders}
spec:
  cluster: shop
  clusterNamespace: messaging
  user: billing-app
  permissions:
    - {topics: [orders-placed], actions: [Sub]}
