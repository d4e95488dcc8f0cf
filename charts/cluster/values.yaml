# The spec of the RocketMQCluster; see `kubectl explain rocketmqcluster.spec`. The chart's schema is
# generated from the CRDs, so Helm rejects an invalid value before it sends anything to Kubernetes.
# A NameServer's KV configuration is lost with its pod unless `spec.nameServer.storage` is set.
# `spec.archive` backs the cluster up to object storage, and `spec.restoreFrom` restores it.
spec:
  version: 0.6.0

# Name of the RocketMQCluster. If empty, the release name is used.
name: ""
# Additional labels for the objects that the chart creates.
labels: {}
# Annotations for the RocketMQCluster.
annotations: {}

# Topics to create, by name. Each value is a Topic spec without `cluster` and `topic`, for example
# `orders: {type: Fifo, keepOrder: true, writeQueues: 16, readQueues: 16}`.
topics: {}

# Consumer groups to create, by name. Each value is a ConsumerGroup spec without `cluster` and
# `group`, for example `billing: {orderly: true}`.
consumerGroups: {}

# Users to create, by name. Each value is a User spec without `cluster` and `username`, for example
# `shop: {permissions: [{topics: [orders], actions: [Pub]}]}`.
users: {}

test:
  image:
    # Repository of the image that `helm test` runs. The operator's image contains the tools.
    repository: localhost/rocketmq
    # Image tag. If empty, the chart's `appVersion` is used.
    tag: ""
    # Image pull policy.
    pullPolicy: IfNotPresent
    # Names of image pull Secrets in the release's namespace.
    pullSecrets: []
