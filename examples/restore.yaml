# A new cluster with the data that examples/archive.yaml had at one moment. See docs/operate/restore.md.
#
#   kubectl apply -f examples/restore.yaml
#   kubectl wait rmqc/orders-restored --for=condition=Restored --timeout=2h
#
# With access control, first copy the source's Secret `orders-users-key` to `orders-restored-users-key`.
# Without it, users that no User object declares need new passwords.
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: orders-restored
spec:
  version: 0.6.0
  # The cluster name and the groups are those of the source. The object's name and namespace are free.
  clusterName: orders
  brokers:
    groups: 2
  restoreFrom:
    url: s3://backups/rocketmq
    endpoint: https://minio.example.com:9000
    credentialsSecret: archive
    cluster: orders
    # Without a time, the latest moment is restored.
    time: "2030-01-31T09:00:00Z"
  # The new cluster writes under an incarnation of its own, so it may share the URL with its source.
  archive:
    url: s3://backups/rocketmq
    endpoint: https://minio.example.com:9000
    credentialsSecret: archive
