# Scales the Deployment `billing` with the backlog of its consumer group. It needs KEDA, and a Prometheus
# that scrapes the cluster `shop` (spec.monitoring.podMonitor). With more than 2,000 subscriptions, retry topics
# included, raise the broker key metricsOtelCardinalityLimit, or the group may have no series.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: billing
spec:
  scaleTargetRef:
    name: billing
  # A group reports no lag before it has consumed for the first time.
  minReplicaCount: 1
  # Pull consumers beyond the topic's number of queues stay idle. Pop and gRPC consumers share queues.
  maxReplicaCount: 8
  triggers:
    - type: prometheus
      metadata:
        serverAddress: http://prometheus-operated.monitoring.svc:9090
        # Unconsumed messages per pod.
        threshold: "1000"
        # Missing metrics are an error and not an empty backlog, so they do not scale the consumers in.
        ignoreNullValues: "false"
        # Every member of a broker group reports the lag: take one value per group, then add.
        query: >-
          sum(max by (node_id, is_retry) (rocketmq_consumer_lag_messages{
          namespace="default", rocketmq_rs_cluster="shop", consumer_group="billing", topic="orders"}))
