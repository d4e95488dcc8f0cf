# helm test: checks through the Service that the operator is leading or on standby.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "operator.name" . }}-test
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "operator.testSelector" . | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
  {{- end }}
  securityContext:
    {{- include "operator.podSecurity" . | nindent 4 }}
  containers:
  - name: test
    image: {{ include "operator.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    args:
    - health
    - http://{{ include "operator.name" . }}.{{ .Release.Namespace }}.svc:5557/readyz
    - --within=60
    resources:
      requests: {cpu: 10m, memory: 16Mi}
      limits: {memory: 64Mi}
    securityContext:
      {{- include "operator.containerSecurity" . | nindent 6 }}
