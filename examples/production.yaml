# A cluster for production use, with no single point of failure.
#
#   kubectl apply -f examples/production.yaml
#   rocketmq up examples/production.yaml      # on this host; prints a note for each setting it ignores
#
# On a single host, the second proxy, the volume sizes and the memory are ignored. The NameServers,
# controllers and all members of each broker group run with the same configuration: 16 processes in total.
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: production
  labels:
    environment: production
spec:
  version: 0.6.0
  # The name that clients and tools see. It cannot be changed later.
  clusterName: production

  # Clients ask the NameServers which brokers host a topic. They are independent: any one is enough.
  nameServer:
    replicas: 3

  brokers:
    # Topics are spread over the groups, so more groups give more throughput.
    groups: 3
    # Group 0 is named mq-0. The prefix cannot be changed later.
    namePrefix: mq
    # Replicas in each group, not counting the master: three members in total.
    replicasPerGroup: 2
    replication:
      # A send is acknowledged once two of the three members have it, so the group survives the loss
      # of any one member or volume. With fewer than two members in sync it refuses sends.
      ack: Quorum
      minInSync: 2
    storage:
      # Volume size of each broker. Lowering it later moves the brokers to new volumes.
      size: 200Gi
    resources:
      # A broker's memory is mostly page cache. Without a limit it grows beyond the request, and a node
      # that is short of memory evicts such pods first. See docs/operate/sizing.md.
      requests: {memory: 2Gi}
      limits: {memory: 2Gi}
    # Async acknowledges a send once the message is in the page cache, where it survives a process
    # crash. Sync waits until it is on disk, where it survives a power failure, at a lower rate.
    flush: Sync
    config:
      # Create topics and groups explicitly, so that a typo in a client does not create one.
      autoCreateTopicEnable: "false"
      autoCreateSubscriptionGroup: "false"
      # Retention in hours, and the hour of the day at which expired messages are deleted.
      fileReservedTime: "72"
      deleteWhen: "04"
      # Volume usage, in percent, at which deletion starts early.
      diskMaxUsedSpaceRatio: "75"
      # Maximum message size in bytes (4 MiB).
      maxMessageSize: "4194304"
      # Milliseconds between flushes of consumer offsets. A crash may redeliver that much.
      flushConsumerOffsetInterval: "1000"

  # Three controllers elect a new master when a group loses its master.
  controller:
    replicas: 3

  # The proxy for gRPC clients.
  proxy:
    replicas: 2

  # The operator runs a CA and renews all certificates. See docs/kubernetes/security.md.
  security:
    # Clients need a user, and that user needs a permission for each request.
    accessControl: Enforced
    tls:
      # Clients must use TLS. The Secret production-ca-cert holds the CA to trust.
      mode: Required
      metrics: true
---
# An administrator. The operator writes its credentials to the Secret production-user-admin.
apiVersion: rocketmq.rs/v1alpha1
kind: User
metadata:
  name: admin
spec:
  cluster: production
  type: Super
---
# An application. Its credentials are in the Secret production-user-shop.
apiVersion: rocketmq.rs/v1alpha1
kind: User
metadata:
  name: shop
spec:
  cluster: production
  permissions:
    - topics: [orders]
      actions: [Pub, Sub]
    - groups: [billing]
      actions: [Sub]
---
apiVersion: rocketmq.rs/v1alpha1
kind: Topic
metadata:
  name: orders
spec:
  cluster: production
---
apiVersion: rocketmq.rs/v1alpha1
kind: ConsumerGroup
metadata:
  name: billing
spec:
  cluster: production
