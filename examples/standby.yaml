# A standby of examples/archive.yaml, for a second site. See docs/operate/standby.md.
#
# It follows the archive and serves no clients, so its broker pods stay unready until it is promoted:
#
#   kubectl rmq seal orders --context first       # a planned move, which loses nothing
#   kubectl rmq promote orders --context second   # add --force if the first site is lost
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: orders
spec:
  version: 0.6.0
  # As in the source; add groups here when you add them there.
  brokers:
    groups: 2
  restoreFrom:
    url: s3://backups/rocketmq
    endpoint: https://minio.example.com:9000
    credentialsSecret: archive
    cluster: orders
    # This may stay after the promotion, which is recorded in the status.
    standby: true
  # Written from the promotion on. A standby of this archive is the way back to the first site.
  archive:
    url: s3://backups/rocketmq
    endpoint: https://minio.example.com:9000
    credentialsSecret: archive
