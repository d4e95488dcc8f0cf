# Whether `helm uninstall` keeps the CRDs. Deleting them also deletes every RocketMQCluster and all
# other objects of these kinds, in every namespace.
keep: true
