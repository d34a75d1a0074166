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
    {{- merge $options $addresses | toPrettyJson | nindent 4 }}
