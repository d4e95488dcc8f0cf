{{- $tls := dig "tls" "secretName" "" .Values.monitoring -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "operator.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "operator.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "operator.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "operator.serviceAccount" . }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
      {{- range . }}
      - name: {{ . }}
      {{- end }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      securityContext:
        {{- include "operator.podSecurity" . | nindent 8 }}
      containers:
      - name: operator
        image: {{ include "operator.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args:
        - operator
        {{- with include "operator.namespaces" . | fromJsonArray }}
        - --watch-namespaces={{ join "," . }}
        {{- end }}
        {{- with .Values.watch.teams }}
        - --team-namespaces={{ join "," . }}
        {{- end }}
        - --lease={{ include "operator.name" . }}
        - --image-repository={{ default .Values.image.repository .Values.operandImage.repository }}
        - --http=0.0.0.0:5557
        {{- if $tls }}
        - --metrics-tls-dir=/etc/rocketmq-metrics-tls
        {{- end }}
        {{- if .Values.rbac.readNodes }}
        - --watch-nodes
        {{- end }}
        {{- if include "operator.platformUserIds" . }}
        - --platform-user-ids
        {{- end }}
        - --log-format={{ .Values.log.format }}
        {{- range .Values.extraArgs }}
        - {{ . | quote }}
        {{- end }}
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: POD_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        - name: RUST_LOG
          value: {{ .Values.log.level | quote }}
        ports:
        - name: http
          containerPort: 5557
          protocol: TCP
        startupProbe:
          httpGet: {path: /livez, port: http}
          periodSeconds: 1
          failureThreshold: 30
        livenessProbe:
          httpGet: {path: /livez, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          {{- toYaml .Values.resources | nindent 10 }}
        securityContext:
          {{- include "operator.containerSecurity" . | nindent 10 }}
      {{- if $tls }}
        volumeMounts:
        - {name: metrics-tls, mountPath: /etc/rocketmq-metrics-tls, readOnly: true}
      volumes:
      - name: metrics-tls
        secret:
          secretName: {{ $tls | quote }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
      {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
      {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "operator.selector" . | nindent 18 }}
      {{- end }}
