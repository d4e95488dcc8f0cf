{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "operator.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "operator.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - ports:
    # By number, because OVN-Kubernetes takes a named port for all ports.
    - port: 5557
      protocol: TCP
    {{- with .Values.networkPolicy.metricsFrom }}
    from:
      {{- toYaml . | nindent 6 }}
      # The pod of `helm test`.
      - podSelector:
          matchLabels:
            {{- include "operator.testSelector" $ | nindent 12 }}
    {{- end }}
{{- end }}
