# Two broker groups that survive the loss of any one process, small enough for a laptop.
#
#   rocketmq up examples/ha.yaml
#   kubectl apply -f examples/ha.yaml
#
# Kill the master that the table shows (kill -9 PID): another member takes over almost at once, and
# `up` restarts the old master as a replica.
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: ha
spec:
  version: 0.6.0
  # Clients use any NameServer that responds. A broker is ready while it is registered with two of three.
  nameServer:
    replicas: 3

  # The controllers elect the masters. Two of the three form a quorum.
  controller:
    replicas: 3

  brokers:
    groups: 2
    # Replicas in each group, not counting the master.
    replicasPerGroup: 2
    replication:
      # A send is acknowledged once two of the three members have it, so it survives the loss of one.
      # A master that has lost both replicas acknowledges alone; with `minInSync: 2` it refuses sends.
      ack: Quorum
    storage:
      size: 10Gi
