{{/* The name of most objects. Kubernetes allows a StatefulSet 52 characters, and wants a letter first in a Service's name. */}}
{{- define "shiplog.name" -}}
{{- $name := .Release.Name | replace "." "-" -}}
{{- if not (contains "shiplog" $name) -}}
{{- $name = printf "%s-shiplog" $name -}}
{{- end -}}
{{- if regexMatch "^[0-9]" $name -}}
{{- $name = printf "shiplog-%s" $name -}}
{{- end -}}
{{- $name | trunc 52 | trimAll "-" -}}
{{- end }}

{{/*
The groups of nodes, as JSON: the members, and the read replicas if there are any. Each has a StatefulSet and two Services.
The read replicas have another "app", so that neither the members' Services nor their disruption budget select them.
*/}}
{{- define "shiplog.groups" -}}
{{- $name := include "shiplog.name" . -}}
{{- $groups := list (dict "name" $name "app" "shiplog" "count" .Values.replicas) -}}
{{- with .Values.readReplicas -}}
  {{- $readName := printf "%s-read" ($name | trunc 47 | trimAll "-") -}}
  {{- $groups = append $groups (dict "name" $readName "app" "shiplog-read" "count" . "isRead" true) -}}
{{- end -}}
{{- toJson $groups -}}
{{- end }}

{{- define "shiplog.tokensName" -}}
{{ .Values.tokens.existingSecret | default (printf "%s-tokens" (include "shiplog.name" .)) }}
{{- end }}

{{- define "shiplog.scheme" -}}
{{ if include "shiplog.tlsName" . }}https{{ else }}http{{ end }}
{{- end }}

{{/* The domain in which the namespace's Services have their names. */}}
{{- define "shiplog.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/*
The forms of a host's name, as JSON. A client may leave out any part that the search domains of its pod supply.
The argument is a list of the root context and the shortest form.
*/}}
{{- define "shiplog.hostNames" -}}
{{- $root := first . -}}
{{- $inNamespace := printf "%s.%s" (last .) $root.Release.Namespace -}}
{{- list (last .) $inNamespace (printf "%s.svc" $inNamespace) (printf "%s.%s" (last .) (include "shiplog.domain" $root)) | toJson -}}
{{- end }}

{{/* The URL of one pod. The argument is a list of the root context, the name of the pod's group, and the pod's name. */}}
{{- define "shiplog.podUrl" -}}
{{- $root := first . -}}
{{- $host := printf "%s.%s-headless.%s" (last .) (index . 1) (include "shiplog.domain" $root) -}}
{{ include "shiplog.scheme" $root }}://{{ $host }}:{{ $root.Values.port }}
{{- end }}

{{/* Selects the pods of a group. The argument is a list of the root context and the group's "app". */}}
{{- define "shiplog.groupLabels" -}}
app.kubernetes.io/name: {{ last . }}
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
{{- end }}

{{- define "shiplog.selectorLabels" -}}
{{ include "shiplog.groupLabels" (list . "shiplog") }}
{{- end }}

{{- define "shiplog.labels" -}}
{{ include "shiplog.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}
