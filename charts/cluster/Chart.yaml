apiVersion: v2
name: rocketmq-cluster
description: A RocketMQCluster with its topics and consumer groups
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.30.0-0"
keywords: [rocketmq, messaging]
