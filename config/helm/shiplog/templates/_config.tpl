{{/* The options that need a restart when they change, as JSON. */}}
{{- define "shiplog.options" -}}
{{- $reserved := list "name" "dataDir" "host" "port" "advertise" "follow" "peers" "firstPrimary" "newCluster" "readReplica" -}}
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
{{- $hasKey := or .Values.archive.keySecret .Values.config.archiveKeyFile -}}
{{- if and $hasKey .Values.archive.plain -}}
  {{- fail "archive.plain does not go with a key for the archive: remove one of them" -}}
{{- else if and .Values.archive.url (not $hasKey) (not .Values.archive.plain) -}}
  {{- fail "without a key, anyone who can read the archive has all data: set archive.keySecret, or accept that with archive.plain=true" -}}
{{- end -}}
{{- with .Values.archive.url -}}
  {{- $_ = set $options "archive" . -}}
{{- end -}}
{{- if include "shiplog.tlsName" . -}}
  {{- $_ = set $options "certFile" "/etc/shiplog/tls/tls.crt" -}}
  {{- $_ = set $options "keyFile" "/etc/shiplog/tls/tls.key" -}}
{{- end -}}
{{- toJson $options -}}
{{- end }}

{{/* "required" or "preferred". Installed pods may share a machine, and an upgrade would leave them pending if it forbade that. */}}
{{- define "shiplog.antiAffinity" -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "shiplog.name" .) -}}
{{- $preference := dig "spec" "template" "spec" "affinity" "podAntiAffinity" "preferredDuringSchedulingIgnoredDuringExecution" "" $installed -}}
{{- .Values.antiAffinity | default (empty $preference | ternary "required" "preferred") -}}
{{- end }}

{{/* The options that list the pods, as JSON. A running node needs no restart for them, so scaling restarts no pod. */}}
{{- define "shiplog.addresses" -}}
{{- $name := include "shiplog.name" . -}}
{{- $peers := list -}}
{{- range $ordinal := until (int .Values.replicas) -}}
  {{- $peers = append $peers (include "shiplog.podUrl" (list $ $name (printf "%s-%d" $name $ordinal))) -}}
{{- end -}}

{{- $shortNames := list -}}
{{- range $group := include "shiplog.groups" . | fromJsonArray -}}
  {{- $shortNames = concat $shortNames (list $group.name (printf "%s-headless" $group.name)) -}}
  {{- range $ordinal := until (int $group.count) -}}
    {{- $shortNames = append $shortNames (printf "%s-%d.%s-headless" $group.name $ordinal $group.name) -}}
  {{- end -}}
{{- end -}}

{{- $hosts := .Values.allowedHosts | default list -}}
{{- range $shortName := $shortNames -}}
  {{- $hosts = concat $hosts (include "shiplog.hostNames" (list $ $shortName) | fromJsonArray) -}}
{{- end -}}
{{- dict "firstPrimary" (first $peers) "peers" $peers "allowedHosts" $hosts | toJson -}}
{{- end }}
