# A new cluster that takes over from a Java cluster. See docs/migrating-from-java.md.
# `rocketmq migrate manifests --namesrv OLD` prints such a manifest for yours.
#
#   kubectl create secret generic old-cluster --from-file=accessKey --from-file=secretKey
#   kubectl apply -f examples/migrate.yaml
#   kubectl rmq status orders                     # until the groups are Following
#   kubectl rmq cutover orders --broker-group broker-a --ordered-topics payments
#   kubectl rmq cutover orders --broker-group broker-b --ordered-topics payments
#
# Remove migrateFrom once no client uses the old NameServers. That restarts no pod.
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: orders
spec:
  version: 0.6.0
  # The cluster name, the broker names and the size of the log's files are those of the Java cluster.
  clusterName: DefaultCluster
  brokers:
    groups: 2
    names: [broker-a, broker-b]
    config:
      mappedFileSizeCommitLog: "1073741824"
  migrateFrom:
    nameServers: [namesrv-0.example.com:9876, namesrv-1.example.com:9876]
    # Only if the Java cluster has access control.
    credentialsSecret: old-cluster
    maxBytesPerSecond: 50Mi
  # The old clients must be able to reach the addresses of the first listener. If they run outside Kubernetes:
  # listeners:
  #   - {name: clients, type: LoadBalancer}
