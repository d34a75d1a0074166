{{- if (.Values.redis).enabled }}
{{- /* These pods have another name than the nodes, so that the nodes' Services do not select them. */}}
{{- $selector := dict "app.kubernetes.io/name" "shiplog-redis" "app.kubernetes.io/instance" .Release.Name }}
{{- $urls := list }}
{{- range until (int .Values.replicas) }}
{{- $urls = append $urls (include "shiplog.podUrl" (list $ (printf "%s-%d" (include "shiplog.name" $) .))) }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "shiplog.name" . }}-redis
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "shiplog.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.redis.replicas }}
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- toYaml $selector | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: gateway
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - redis
            - {{ printf "--host=%s" .Values.listenAddress | quote }}
            - --token-file=/etc/shiplog/token
            - --password-file=/etc/shiplog/token
            {{- if .Values.tls.existingSecret }}
            - --ca-file=/etc/shiplog/ca.crt
            {{- end }}
          env:
            - name: SHIPLOG_URL
              value: {{ join "," $urls | quote }}
          ports:
            - { name: redis, containerPort: 6379 }
          readinessProbe:
            tcpSocket: { port: redis }
          resources:
            {{- toYaml .Values.redis.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - { name: access, mountPath: /etc/shiplog, readOnly: true }
      volumes:
        - name: access
          projected:
            sources:
              - secret:
                  name: {{ include "shiplog.tokensName" . | quote }}
                  items: [{ key: client-write, path: token }]
              {{- with .Values.tls.existingSecret }}
              - secret:
                  name: {{ quote . }}
                  items: [{ key: ca.crt, path: ca.crt }]
              {{- end }}
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{ $field }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "shiplog.name" . }}-redis
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "shiplog.labels" . | nindent 4 }}
spec:
  # Only the gateway that has given out a cursor of SCAN knows it.
  sessionAffinity: ClientIP
  selector:
    {{- toYaml $selector | nindent 4 }}
  ports:
    - { name: redis, port: 6379, targetPort: redis }
{{- end }}
