# A cluster for production use: no single part whose loss stops it.
#
#   kubectl apply -f examples/production.yaml
#   rocketmq up examples/production.yaml      # on this computer; says in notes what it leaves out
#
# Left out on one computer: the second proxy and the size of disks. NameServers, controllers and all
# members of each broker group run, with the same configuration: 16 processes.
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: production
  labels:
    environment: production
spec:
  version: 0.1.0
  # Name that clients and tools see. It cannot be changed later.
  clusterName: production

  # Clients ask these which broker has a topic. They do not know each other: any one is enough.
  nameServer:
    replicas: 3

  brokers:
    # Topics are spread over the groups: more groups, more throughput.
    groups: 3
    # Group 0 is called mq-0. It cannot be changed later.
    namePrefix: mq
    # Copies of each group besides its master: three members in all.
    replicasPerGroup: 2
    replication:
      # A send is acknowledged once two of the three members have it, so the group survives the loss
      # of any one member or volume. With fewer than two members in sync it refuses sends.
      ack: Quorum
      minInSync: 2
    storage:
      # Of each broker. It may grow later, and never shrink.
      size: 200Gi
    # Async answers a send once the operating system has the message: what a crash of the process
    # leaves. Sync answers once the disk has it: what a power cut leaves, at a lower rate.
    flush: Sync
    config:
      # Topics are made by people, not by a misspelt name in a program.
      autoCreateTopicEnable: "false"
      autoCreateSubscriptionGroup: "false"
      # Hours that messages are kept, and the hour of the day at which older ones are deleted.
      fileReservedTime: "72"
      deleteWhen: "04"
      # Percent of the disk at which deletion starts early.
      diskMaxUsedSpaceRatio: "75"
      # Bytes of the largest message, 4 MiB.
      maxMessageSize: "4194304"
      # Milliseconds between writes of what groups have consumed: what a crash may repeat.
      flushConsumerOffsetInterval: "1000"

  # Three controllers decide who is master of a group when one is lost.
  controller:
    replicas: 3

  # The gateway for clients that speak gRPC.
  proxy:
    replicas: 2
