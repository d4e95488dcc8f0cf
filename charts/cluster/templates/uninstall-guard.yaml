{{- /*
Helm goes on deleting when one object of a release is refused, and marks the release as uninstalling as
soon as it creates a pre-delete hook. The only thing that it does earlier is to delete an existing object
with that hook's name. So this ConfigMap exists as long as the release, and the CRD chart's admission policy
refuses to delete it while the cluster is protected.

It is no ordinary object of the release, because a rollback would then try to delete it. `helm template`
looks nothing up and renders neither hook: tools that apply its output refuse two objects of one name.
*/}}
{{- $root := . }}
{{- $cluster := include "cluster.name" . }}
{{- $name := printf "%s-uninstall-guard" $cluster }}
{{- if lookup "v1" "ConfigMap" .Release.Namespace "" }}
{{- $hooks := dict "pre-delete" "before-hook-creation,hook-succeeded" }}
{{- if not (lookup "v1" "ConfigMap" .Release.Namespace $name) }}
{{- $_ := set $hooks "pre-install,pre-upgrade" "before-hook-creation" }}
{{- end }}
{{- range $events, $policy := $hooks }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- include "cluster.labels" $root | nindent 4 }}
    rocketmq.rs/guards: {{ $cluster | quote }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: {{ $policy }}
{{- end }}
{{- end }}
