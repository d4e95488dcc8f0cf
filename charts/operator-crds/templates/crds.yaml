{{- /* The files are text, not values: numbers and quotes stay as `rocketmq crd` wrote them. */}}
{{- range $path, $_ := .Files.Glob "files/*.yaml" }}
---
{{- $text := $.Files.Get $path }}
{{- if $.Values.keep }}
{{- $text = $text | replace "\nmetadata:\n  name:" "\nmetadata:\n  annotations:\n    helm.sh/resource-policy: keep\n  name:" }}
{{- if not (contains "helm.sh/resource-policy: keep" $text) }}
{{- fail (printf "%s does not start with the expected header, so the keep annotation cannot be added" $path) }}
{{- end }}
{{- end }}
{{ $text }}
{{- end }}
