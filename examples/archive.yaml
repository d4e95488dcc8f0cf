# A cluster that copies its log to a bucket. See docs/operate/backup.md.
#
#   kubectl create secret generic archive \
#     --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#   kubectl apply -f examples/archive.yaml
#   kubectl wait rmqc/orders --for=condition=Archived
#
# `kubectl get rmqc orders` then shows the moments to which the cluster can be restored.
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: orders
spec:
  version: 0.6.0
  brokers:
    groups: 2
  archive:
    url: s3://backups/rocketmq
    # For Amazon S3, set `region` instead. With a private CA, add `caBundle: {secret: NAME}`.
    endpoint: https://minio.example.com:9000
    # For workload identity, remove this and set `brokers.podTemplate.serviceAccountName`.
    credentialsSecret: archive
    # The most that a disaster loses while the bucket responds.
    interval: 30s
    recoveryWindow: 7d
