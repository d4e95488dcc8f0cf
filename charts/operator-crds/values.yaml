# Whether `helm uninstall` keeps the CRDs. Deleting them also deletes every RocketMQCluster and all
# other objects of these kinds, in every namespace.
keep: true
# Whether to install a ValidatingAdmissionPolicy that refuses the deletion of a protected
# RocketMQCluster. Without it, and before Kubernetes 1.30, such a deletion waits to be confirmed.
admissionPolicy: true

rbac:
  # Whether Kubernetes' roles `view`, `edit` and `admin` may read all kinds of `rocketmq.rs`.
  aggregateToView: true
  # Whether Kubernetes' roles `edit` and `admin` may change the kinds of `rocketmq.rs`. Whoever has one of
  # these roles in a cluster's namespace then controls that cluster, its users and its messages.
  aggregateToEdit: false
