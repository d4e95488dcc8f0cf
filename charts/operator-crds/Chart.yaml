apiVersion: v2
name: rocketmq-operator-crds
description: The rocketmq.rs CRDs, which helm upgrade updates and helm uninstall keeps
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.30.0-0"
keywords: [rocketmq, crd]
