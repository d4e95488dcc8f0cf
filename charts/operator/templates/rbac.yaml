{{- if .Values.rbac.create }}
{{- $root := . }}
{{- $name := include "operator.name" . }}
{{- $namespaces := include "operator.namespaces" . | fromJsonArray }}
{{- if $namespaces }}
{{- $missing := include "operator.missingNamespaces" . | fromJsonArray }}
{{- range $namespaces }}
{{- if not (has . $missing) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "operator.clusterWideName" $root }}
  namespace: {{ . }}
  labels:
    {{- include "operator.labels" $root | nindent 4 }}
rules:
{{ include "operator.rules" $root }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "operator.clusterWideName" $root }}
  namespace: {{ . }}
  labels:
    {{- include "operator.labels" $root | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "operator.clusterWideName" $root }}
subjects:
- kind: ServiceAccount
  name: {{ include "operator.serviceAccount" $root }}
  namespace: {{ $root.Release.Namespace }}
{{- end }}
{{- end }}
{{- else }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "operator.clusterWideName" . }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
rules:
{{ include "operator.rules" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "operator.clusterWideName" . }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "operator.clusterWideName" . }}
subjects:
- kind: ServiceAccount
  name: {{ include "operator.serviceAccount" . }}
  namespace: {{ .Release.Namespace }}
{{- end }}
{{- if or .Values.rbac.readStorageClasses .Values.rbac.readNodes }}
---
# Access to cluster-scoped resources.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "operator.clusterWideName" . }}-read
  labels:
    {{- include "operator.labels" . | nindent 4 }}
rules:
{{- if .Values.rbac.readStorageClasses }}
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [get]
{{- end }}
{{- if .Values.rbac.readNodes }}
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# Which nodes a volume is bound to, and keeping the old volume of a broker that has moved.
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get{{ if dig "retainVolumes" true .Values.rbac }}, patch{{ end }}]
# Whether a pod could start again before it is restarted.
- apiGroups: [scheduling.k8s.io]
  resources: [priorityclasses]
  verbs: [get]
- apiGroups: [node.k8s.io]
  resources: [runtimeclasses]
  verbs: [get]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "operator.clusterWideName" . }}-read
  labels:
    {{- include "operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "operator.clusterWideName" . }}-read
subjects:
- kind: ServiceAccount
  name: {{ include "operator.serviceAccount" . }}
  namespace: {{ .Release.Namespace }}
{{- end }}
---
# The Lease for leader election among the replicas.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-lease
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ $name }}]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-lease
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-lease
subjects:
- kind: ServiceAccount
  name: {{ include "operator.serviceAccount" . }}
  namespace: {{ .Release.Namespace }}
{{- end }}
