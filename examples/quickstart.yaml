# A complete cluster on this host:    rocketmq up examples/quickstart.yaml
# The same manifest in Kubernetes:    kubectl apply -f examples/quickstart.yaml
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: quickstart
spec:
  version: 0.6.0
  # The default cluster name of the Java tools.
  clusterName: DefaultCluster
  nameServer:
    replicas: 1
  brokers:
    groups: 1
    replicasPerGroup: 0
  # For gRPC clients, and for all clients behind `kubectl port-forward service/quickstart-proxy 8080 8081`.
  proxy:
    replicas: 1
