# A cluster that several teams share. Every limit holds for each broker group. See docs/operate/quotas.md.
#
#   kubectl apply -f examples/quotas.yaml    # or: rocketmq up examples/quotas.yaml
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
spec:
  version: 0.6.0
  security:
    accessControl: Enforced
  # For each user, where its own quota leaves a limit out.
  defaultUserQuota:
    sendBytesPerSecond: 5Mi
    readBytesPerSecond: 20Mi
    connections: 200
---
apiVersion: rocketmq.rs/v1alpha1
kind: User
metadata:
  name: admin
spec:
  cluster: shop
  type: Super
---
apiVersion: rocketmq.rs/v1alpha1
kind: User
metadata:
  name: checkout
spec:
  cluster: shop
  permissions:
  - topics: [orders]
    actions: [Pub]
  quota:
    sendMessagesPerSecond: 2000
    sendBytesPerSecond: 10Mi
---
apiVersion: rocketmq.rs/v1alpha1
kind: Topic
metadata:
  name: orders
spec:
  cluster: shop
  quota:
    sendMessagesPerSecond: 5000
---
apiVersion: rocketmq.rs/v1alpha1
kind: ConsumerGroup
metadata:
  name: reports
spec:
  cluster: shop
  quota:
    readMessagesPerSecond: 500
