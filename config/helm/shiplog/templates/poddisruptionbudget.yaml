apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "shiplog.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "shiplog.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "shiplog.selectorLabels" . | nindent 6 }}
