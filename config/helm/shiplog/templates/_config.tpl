{{/* The options that need a restart when they change, as JSON. */}}
{{- define "shiplog.options" -}}
{{- $reserved := list "name" "dataDir" "host" "port" "advertise" "follow" "peers" "firstPrimary" "newCluster" -}}
{{- $reserved = concat $reserved (list "allowedHosts" "evict" "arbiter" "archive" "tokenFile" "certFile" "keyFile" "caFile") -}}
{{- range $option, $_ := .Values.config -}}
  {{- if has $option $reserved -}}
    {{- fail (printf "config.%s is an option that the chart decides: remove it, and see values.yaml" $option) -}}
  {{- end -}}
{{- end -}}

{{- $options := deepCopy .Values.config -}}
{{- $_ := set $options "port" .Values.port -}}
{{- $_ = set $options "arbiter" (printf "kubernetes://%s/%s" .Release.Namespace (include "shiplog.name" .)) -}}
{{- if and .Values.archive.keySecret (not .Values.archive.url) -}}
  {{- fail "archive.keySecret needs archive.url" -}}
{{- end -}}
{{- with .Values.archive.url -}}
  {{- $_ = set $options "archive" . -}}
{{- end -}}
{{- if .Values.tls.existingSecret -}}
  {{- $_ = set $options "certFile" "/etc/shiplog/tls/tls.crt" -}}
  {{- $_ = set $options "keyFile" "/etc/shiplog/tls/tls.key" -}}
{{- end -}}
{{- toJson $options -}}
{{- end }}

{{/*
The options that list the pods, as JSON. A running node needs no restart for them, so scaling restarts no pod.
A client may leave out any part of a name that the search domains of its pod supply.
*/}}
{{- define "shiplog.addresses" -}}
{{- $name := include "shiplog.name" . -}}
{{- $headless := include "shiplog.headlessName" . -}}
{{- $peers := list -}}
{{- $shortNames := list $name $headless -}}
{{- range $ordinal := until (int .Values.replicas) -}}
  {{- $pod := printf "%s-%d" $name $ordinal -}}
  {{- $peers = append $peers (include "shiplog.podUrl" (list $ $pod)) -}}
  {{- $shortNames = append $shortNames (printf "%s.%s" $pod $headless) -}}
{{- end -}}

{{- $hosts := .Values.allowedHosts | default list -}}
{{- range $shortName := $shortNames -}}
  {{- $hosts = append $hosts $shortName -}}
  {{- range $domain := list $.Release.Namespace (printf "%s.svc" $.Release.Namespace) (include "shiplog.domain" $) -}}
    {{- $hosts = append $hosts (printf "%s.%s" $shortName $domain) -}}
  {{- end -}}
{{- end -}}
{{- dict "firstPrimary" (first $peers) "peers" $peers "allowedHosts" $hosts | toJson -}}
{{- end }}
