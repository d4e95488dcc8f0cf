apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
spec:
  version: 0.5.0
  controller:
    failover: {masterLease: 2s}
    storage: {class: fast, size: 2Gi}
    resources:
      limits: {memory: 128Mi}
  brokers:
    groups: 1
    replicasPerGroup: 2
    learnersPerGroup: 1
    replication: {ack: Quorum, minInSync: 2, maxLagTime: 10s}
    config:
      fileReservedTime: "48"
  nameServer:
    storage: {size: 1Gi}
  proxy:
    replicas: 3
    autoscaling: {maxReplicas: 8}
    resources:
      limits: {memory: 256Mi}
  monitoring: {podMonitor: true, rules: true, labels: {release: prometheus}}
  listeners:
    - name: outside
      type: NodePort
      port: 30100
  networkPolicy:
    allowFrom: [{cidr: 10.0.0.0/8}]
