{{/* The name of every object: the release's, with the chart's unless it stands in there. */}}
{{- define "operator.name" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 50 | trimSuffix "-" -}}
{{- else -}}
{{- $chart := default .Chart.Name .Values.nameOverride -}}
{{- if contains $chart .Release.Name -}}
{{- .Release.Name | trunc 50 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name $chart | trunc 50 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Names of cluster-wide objects have the namespace in them: two releases never share one. */}}
{{- define "operator.clusterWideName" -}}
{{- printf "%s-%s" .Release.Namespace (include "operator.name" .) | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- define "operator.serviceAccount" -}}
{{- default (include "operator.name" .) .Values.serviceAccount.name -}}
{{- end -}}

{{- define "operator.selector" -}}
app.kubernetes.io/name: rocketmq-operator
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "operator.testSelector" -}}
app.kubernetes.io/name: rocketmq-operator-test
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "operator.labels" -}}
{{ include "operator.selector" . }}
app.kubernetes.io/component: operator
app.kubernetes.io/part-of: rocketmq
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "operator.image" -}}
{{- if .Values.image.digest -}}
{{- printf "%s@%s" .Values.image.repository .Values.image.digest -}}
{{- else -}}
{{- printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) -}}
{{- end -}}
{{- end -}}

{{/* Namespaces in which clusters are watched, as a JSON list; empty for all. */}}
{{- define "operator.namespaces" -}}
{{- if and .Values.watch.namespaces (ne .Values.watch.mode "namespaces") -}}
{{- fail "watch.namespaces can only be set when watch.mode is namespaces" -}}
{{- end -}}
{{- if eq .Values.watch.mode "own" -}}
{{- list .Release.Namespace | toJson -}}
{{- else if eq .Values.watch.mode "namespaces" -}}
{{- if not .Values.watch.namespaces -}}
{{- fail "watch.mode is namespaces, so watch.namespaces must list at least one namespace" -}}
{{- end -}}
{{- .Values.watch.namespaces | uniq | sortAlpha | toJson -}}
{{- else -}}
{{- list | toJson -}}
{{- end -}}
{{- end -}}

{{/*
The listed namespaces that can take no Role because they are gone or going, as a JSON list. It is empty without
a connection, as under `helm template` and Argo CD, where `lookup` finds nothing at all. It is also empty at a first
install, where a parent chart may be about to create them.
*/}}
{{- define "operator.missingNamespaces" -}}
{{- $missing := list -}}
{{- $watched := include "operator.namespaces" . | fromJsonArray -}}
{{- $others := without (concat $watched (.Values.watch.teams | default list) | uniq) .Release.Namespace -}}
{{- if and .Release.IsUpgrade .Values.rbac.create $watched $others -}}
{{- if lookup "v1" "Namespace" "" .Release.Namespace -}}
{{- range $others -}}
{{- if ne (dig "status" "phase" "" (lookup "v1" "Namespace" "" .)) "Active" -}}
{{- $missing = append $missing . -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $missing -}}
{{- end -}}

{{/*
Not empty if the platform assigns user ids. With `auto`, a release that already runs with a fixed id
keeps it, because a change would restart every cluster's pods.
*/}}
{{- define "operator.platformUserIds" -}}
{{- $mode := default "auto" .Values.userIds -}}
{{- if eq $mode "platform" -}}
true
{{- else if and (eq $mode "auto") (.Capabilities.APIVersions.Has "security.openshift.io/v1") -}}
{{- $installed := lookup "apps/v1" "Deployment" .Release.Namespace (include "operator.name" .) -}}
{{- if not (dig "spec" "template" "spec" "securityContext" "runAsUser" 0 $installed) -}}
true
{{- end -}}
{{- end -}}
{{- end -}}

{{/* What pods of this chart may do at most: nothing. */}}
{{- define "operator.podSecurity" -}}
runAsNonRoot: true
{{- if not (include "operator.platformUserIds" .) }}
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
{{- end }}
seccompProfile:
  type: RuntimeDefault
{{- end -}}

{{- define "operator.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end -}}

{{/* What the operator does in a namespace that it watches, and in no other. */}}
{{- define "operator.rules" -}}
- apiGroups: [rocketmq.rs]
  resources: [rocketmqclusters, topics, consumergroups]
  verbs: [get, list, watch, patch, update]
- apiGroups: [rocketmq.rs]
  resources: [brokergroups, operations]
  verbs: [get, list, watch, create, patch, update, delete]
- apiGroups: [rocketmq.rs]
  resources:
  - rocketmqclusters/status
  - brokergroups/status
  - topics/status
  - consumergroups/status
  - operations/status
  verbs: [get, patch, update]
- apiGroups: [rocketmq.rs]
  resources:
  - rocketmqclusters/finalizers
  - brokergroups/finalizers
  - topics/finalizers
  - consumergroups/finalizers
  - operations/finalizers
  verbs: [update]
- apiGroups: [""]
  resources: [services, configmaps, serviceaccounts]
  verbs: [get, list, watch, create, patch, update, delete]
- apiGroups: [""]
  resources: [pods, persistentvolumeclaims]
  verbs: [get, list, watch, patch, delete]
{{- if dig "security" true .Values.rbac }}
- apiGroups: [rocketmq.rs]
  resources: [users, aclpolicies]
  verbs: [list, watch, patch]
# The console's own User.
- apiGroups: [rocketmq.rs]
  resources: [users]
  verbs: [get, create, delete]
- apiGroups: [rocketmq.rs]
  resources: [users/status, aclpolicies/status]
  verbs: [patch]
# A User owns its Secret.
- apiGroups: [rocketmq.rs]
  resources: [users/finalizers]
  verbs: [update]
# Certificates and users' credentials. Secrets are read by name, never listed.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create, update]
{{- if or (.Capabilities.APIVersions.Has "security.openshift.io/v1") (include "operator.platformUserIds" .) }}
# A deletionPolicy sets a Secret's owner, which OpenShift allows only to those who may delete it.
- apiGroups: [""]
  resources: [secrets]
  verbs: [delete]
{{- end }}
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, create, patch]
{{- end }}
- apiGroups: [apps]
  resources: [statefulsets, deployments]
  verbs: [get, list, watch, create, patch, update, delete]
# The earlier pod template, for a pod that is lost while a rollout has halted.
- apiGroups: [apps]
  resources: [controllerrevisions]
  verbs: [get]
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: [get, list, watch, create, patch, update, delete]
# Resources of the Prometheus Operator, if it is installed.
- apiGroups: [monitoring.coreos.com]
  resources: [podmonitors, prometheusrules]
  verbs: [get, list, watch, create, patch, update, delete]
- apiGroups: [gateway.networking.k8s.io]
  resources: [grpcroutes]
  verbs: [get, list, watch, create, patch, update, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, update, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, update, delete]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# Only events show why a pod does not start.
- apiGroups: [""]
  resources: [events]
  verbs: [list]
{{- end -}}
