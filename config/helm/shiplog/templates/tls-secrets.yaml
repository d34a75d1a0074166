{{- $name := include "shiplog.name" . }}
{{- $nodes := include "shiplog.tlsName" . }}
{{- if and $nodes (not .Values.tls.existingSecret) }}
{{- /* The wildcard covers a pod that an upgrade adds, even while the other pods still have the old certificate. */}}
{{- $hosts := (include "shiplog.addresses" . | fromJson).allowedHosts }}
{{- range include "shiplog.groups" . | fromJsonArray }}
{{- $hosts = concat $hosts (include "shiplog.hostNames" (list $ (printf "*.%s-headless" .name)) | fromJsonArray) }}
{{- end }}
---
{{ include "shiplog.tlsSecret" (dict "root" . "path" "tls" "name" $nodes "hosts" $hosts) }}
{{- end }}
{{- if and (.Values.redis).enabled (not (.Values.redis.tls).existingSecret) }}
{{- with include "shiplog.redisTlsName" . }}
{{- $hosts := include "shiplog.hostNames" (list $ (printf "%s-redis" $name)) | fromJsonArray }}
---
{{ include "shiplog.tlsSecret" (dict "root" $ "path" "redis.tls" "name" . "hosts" $hosts) }}
{{- end }}
{{- end }}
