apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "shiplog.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "shiplog.labels" . | nindent 4 }}
data:
  config.json: |
    {{- $options := include "shiplog.options" . | fromJson }}
    {{- $addresses := include "shiplog.addresses" . | fromJson }}
    {{- /* A running node reloads the bounds, so they are not among the options that restart the pods. */}}
    {{- with .Values.evict }}
    {{- $_ := set $options "evict" . }}
    {{- end }}
    {{- merge $options $addresses | toPrettyJson | nindent 4 }}
