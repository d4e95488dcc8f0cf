# Two broker groups that go on when any one process is lost, small enough for a laptop.
#
#   rocketmq up examples/ha.yaml
#   kubectl apply -f examples/ha.yaml
#
# Kill the master that the table shows (kill -9 PID): another member takes sends within a moment, and
# `up` starts the old one again, as a replica.
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: ha
spec:
  version: 0.1.0
  # Clients use whichever one answers. A broker is ready while two of the three know it.
  nameServer:
    replicas: 3

  # They decide who is master. Two of three are enough.
  controller:
    replicas: 3

  brokers:
    groups: 2
    # Copies of each group besides its master.
    replicasPerGroup: 2
    replication:
      # A send is answered when two of the three have the message: what one loss leaves.
      # A master that has lost both replicas answers alone; with `minInSync: 2` it refuses sends.
      ack: Quorum
    storage:
      size: 10Gi
