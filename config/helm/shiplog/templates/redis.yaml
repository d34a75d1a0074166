{{- if (.Values.redis).enabled }}
{{- /* These pods have another name than the nodes, so that the nodes' Services do not select them. */}}
{{- $selector := dict "app.kubernetes.io/name" "shiplog-redis" "app.kubernetes.io/instance" .Release.Name }}
{{- $passwordSecret := (.Values.redis.password).existingSecret }}
{{- $tlsSecret := include "shiplog.redisTlsName" . }}
{{- $nodesTlsSecret := include "shiplog.tlsName" . }}
{{- $urls := list }}
{{- range until (int .Values.replicas) }}
{{- $urls = append $urls (include "shiplog.podUrl" (list $ (include "shiplog.name" $) (printf "%s-%d" (include "shiplog.name" $) .))) }}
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
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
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
      # After the delay, a gateway answers the commands that it has begun.
      terminationGracePeriodSeconds: {{ add .Values.shutdownDelaySeconds 25 }}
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
            - --password-file=/etc/shiplog/{{ if $passwordSecret }}password{{ else }}token{{ end }}
            - --metrics-port=9121
            {{- with .Values.redis.memory }}
            - --memory={{ . }}
            {{- end }}
            {{- if eq (toString .Values.redis.nearCache) "false" }}
            - --no-near-cache
            {{- end }}
            {{- if $tlsSecret }}
            - --cert-file=/etc/shiplog/tls.crt
            - --key-file=/etc/shiplog/tls.key
            {{- end }}
            {{- if $nodesTlsSecret }}
            - --ca-file=/etc/shiplog/ca.crt
            {{- end }}
          env:
            - name: SHIPLOG_URL
              value: {{ join "," $urls | quote }}
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: metrics, containerPort: 9121 }
          # Neither probe depends on the cluster: in an outage, clients get an error that names the cause.
          readinessProbe:
            httpGet: { path: /healthz, port: metrics }
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 6
          {{- with .Values.shutdownDelaySeconds }}
          # The gateway accepts connections until the Service has stopped sending them.
          lifecycle:
            preStop:
              sleep: { seconds: {{ . }} }
          {{- end }}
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
              {{- with $passwordSecret }}
              - secret:
                  name: {{ quote . }}
                  items: [{ key: password, path: password }]
              {{- end }}
              {{- with $tlsSecret }}
              - secret:
                  name: {{ quote . }}
                  items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }]
              {{- end }}
              {{- with $nodesTlsSecret }}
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
    app.kubernetes.io/component: redis
spec:
  # A client stays with one gateway. A gateway can keep an abandoned write from overtaking the next one only if it sees both writes.
  sessionAffinity: ClientIP
  selector:
    {{- toYaml $selector | nindent 4 }}
  ports:
    - { name: redis, port: 6379, targetPort: redis }
{{- if .Values.serviceMonitor.enabled }}
    - { name: metrics, port: 9121, targetPort: metrics }
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "shiplog.name" . }}-redis
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "shiplog.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "shiplog.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: redis
  endpoints:
    - port: metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        # The alerts would expect a primary in a job whose name begins with "shiplog".
        - action: replace
          targetLabel: job
          replacement: redis-gateway/{{ .Release.Namespace }}/{{ .Release.Name }}
{{- end }}
{{- end }}
