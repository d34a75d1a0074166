{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "shiplog.name" . }}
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
      app.kubernetes.io/component: headless
  endpoints:
    - port: http
      path: /metrics
      scheme: {{ include "shiplog.scheme" . }}
      interval: {{ .Values.serviceMonitor.interval }}
      authorization:
        credentials:
          name: {{ include "shiplog.tokensName" . }}
          key: monitor
      {{- with include "shiplog.tlsName" . }}
      tlsConfig:
        serverName: {{ include "shiplog.name" $ }}.{{ include "shiplog.domain" $ }}
        ca:
          secret:
            name: {{ quote . }}
            key: ca.crt
      {{- end }}
      relabelings:
        # Shiplog's alerts expect one job for each cluster, with a name that begins with "shiplog".
        - action: replace
          targetLabel: job
          replacement: shiplog/{{ .Release.Namespace }}/{{ .Release.Name }}
        # A pod keeps its name when it restarts, but not its address.
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
