# Health checks and metrics, for tests and scrapers. RocketMQ clients do not use this Service.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "operator.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "operator.selector" . | nindent 4 }}
  ports:
  - name: http
    port: 5557
    targetPort: http
