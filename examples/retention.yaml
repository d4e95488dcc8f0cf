# Hours on the volumes, and months in the bucket. See docs/operate/retention.md.
#
#   kubectl create secret generic archive \
#     --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#   kubectl apply -f examples/retention.yaml
#   kubectl get rmqt -o wide
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
spec:
  version: 0.6.0
  brokers:
    config:
      # Hours for which the volumes hold the log.
      fileReservedTime: "24"
  archive:
    url: s3://backups/rocketmq
    endpoint: https://minio.example.com:9000
    credentialsSecret: archive
    # For topics without a retention of their own.
    retention: 30d
---
apiVersion: rocketmq.rs/v1alpha1
kind: Topic
metadata:
  name: audit
spec:
  cluster: shop
  retention: 400d
---
apiVersion: rocketmq.rs/v1alpha1
kind: ConsumerGroup
metadata:
  name: billing
spec:
  cluster: shop
  deadLetterRetention: 90d
