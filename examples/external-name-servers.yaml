# Broker groups that register with external NameServers, such as those of a Java cluster. That
# cluster's clients then find the new brokers alongside the existing ones.
#
#   kubectl apply -f examples/external-name-servers.yaml
#   rocketmq up examples/external-name-servers.yaml --ports free
#
# `rocketmq up` starts no NameServer for this manifest. It first checks that each external one
# responds, and that no live broker already uses one of the broker names below.
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: joined
spec:
  version: 0.6.0
  # The cluster name that the existing brokers use.
  clusterName: DefaultCluster
  nameServer:
    # One host:port entry per NameServer.
    externalRef:
      - 127.0.0.1:9876
  brokers:
    groups: 2
    # No other broker may be named joined-0 or joined-1.
    namePrefix: joined
    replicasPerGroup: 0
    config:
      fileReservedTime: "48"
    # Settings for specific groups, by zero-based index.
    groupOverrides:
      - groups: [1]
        config:
          # This group keeps its messages for two weeks.
          fileReservedTime: "336"
