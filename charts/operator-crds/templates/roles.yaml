{{- /* `helm upgrade --reuse-values` leaves out values that the installed release did not have. */}}
{{- $rbac := .Values.rbac | default dict }}
{{- if dig "aggregateToView" true $rbac }}
---
# Kubernetes adds these rules to `view`, and those of `view` to `edit` and `admin`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: view.rocketmq.rs
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups: [rocketmq.rs]
  resources: [rocketmqclusters, brokergroups, topics, consumergroups, users, aclpolicies, operations]
  verbs: [get, list, watch]
- apiGroups: [rocketmq.rs]
  resources: [rocketmqclusters/scale]
  verbs: [get]
{{- end }}
{{- if dig "aggregateToEdit" false $rbac }}
---
# Kubernetes adds these rules to `edit`, and so to `admin`. Only the operator writes BrokerGroups and statuses.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: edit.rocketmq.rs
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
- apiGroups: [rocketmq.rs]
  resources: [rocketmqclusters, topics, consumergroups, users, aclpolicies, operations]
  verbs: [get, list, watch, create, patch, update, delete, deletecollection]
- apiGroups: [rocketmq.rs]
  resources: [rocketmqclusters/scale]
  verbs: [get, patch, update]
- apiGroups: [rocketmq.rs]
  resources: [brokergroups]
  verbs: [get, list, watch]
{{- end }}
