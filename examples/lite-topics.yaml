# One ordered queue for each session, created by its first message. See docs/develop/lite-topics.md.
#
#   rocketmq up examples/lite-topics.yaml
#   kubectl apply -f examples/lite-topics.yaml
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: chat
spec:
  version: 0.6.0
  nameServer:
    replicas: 1
  brokers:
    groups: 1
    replicasPerGroup: 0
  # Lite consumers are gRPC clients.
  proxy:
    replicas: 1
---
apiVersion: rocketmq.rs/v1alpha1
kind: Topic
metadata:
  name: sessions
spec:
  cluster: chat
  type: Lite
  # Sessions stay in order through outages and scaling. See docs/operate/scaling.md.
  keepOrder: true
  # A session is deleted this long after its last message.
  liteTopicExpiry: 12h
---
apiVersion: rocketmq.rs/v1alpha1
kind: ConsumerGroup
metadata:
  name: agents
spec:
  cluster: chat
  lite:
    topic: sessions
