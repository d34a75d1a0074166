{{- range $group := include "shiplog.groups" . | fromJsonArray }}
{{- $selector := include "shiplog.groupLabels" (list $ $group.app) }}
{{- with $ }}
---
# Clients use this Service. It leads to any ready pod, since a replica forwards writes to the primary.
apiVersion: v1
kind: Service
metadata:
  name: {{ $group.name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "shiplog.labels" . | nindent 4 }}
spec:
  selector:
    {{- $selector | nindent 4 }}
  ports:
    - name: http
      port: {{ .Values.port }}
      targetPort: http
      appProtocol: {{ include "shiplog.scheme" . }}
---
# This Service gives each pod its name. Nodes must find each other before they are ready, and while they stop.
apiVersion: v1
kind: Service
metadata:
  name: {{ $group.name }}-headless
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "shiplog.labels" . | nindent 4 }}
    app.kubernetes.io/component: headless
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- $selector | nindent 4 }}
  ports:
    - name: http
      port: {{ .Values.port }}
      targetPort: http
      appProtocol: {{ include "shiplog.scheme" . }}
{{- end }}
{{- end }}
