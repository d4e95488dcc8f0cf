apiVersion: v2
name: rocketmq-operator
description: The operator that runs and repairs the clusters described by RocketMQCluster objects
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.30.0-0"
keywords: [rocketmq, messaging, operator]
