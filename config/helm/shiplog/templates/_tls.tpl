{{/*
The name of the Secret with the nodes' certificate, which is empty without TLS.
A rolling upgrade can't turn TLS on, so by default only a new install gets it.
*/}}
{{- define "shiplog.tlsName" -}}
{{- $name := include "shiplog.name" . -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace $name -}}
{{- $default := or (not $installed) (contains "\"certFile\"" (dig "data" "config.json" "" $installed)) -}}
{{- include "shiplog.chooseTls" (dict "path" "tls" "values" .Values.tls "default" $default "name" $name) -}}
{{- end }}

{{/* The same for the Redis gateways, whose clients would have to change their URLs. */}}
{{- define "shiplog.redisTlsName" -}}
{{- $name := printf "%s-redis" (include "shiplog.name" .) -}}
{{- $installed := lookup "apps/v1" "Deployment" .Release.Namespace $name -}}
{{- $default := or (not $installed) (contains "--cert-file" (toJson $installed.spec)) -}}
{{- include "shiplog.chooseTls" (dict "path" "redis.tls" "values" .Values.redis.tls "default" $default "name" $name) -}}
{{- end }}

{{- define "shiplog.chooseTls" -}}
{{- $enabled := (.values).enabled -}}
{{- if (.values).existingSecret -}}
  {{- if eq (toString $enabled) "false" -}}
    {{- fail (printf "%s.existingSecret does not go with %s.enabled=false: remove one of them" .path .path) -}}
  {{- end -}}
  {{- .values.existingSecret -}}
{{- else if kindIs "bool" $enabled | ternary $enabled .default -}}
  {{- .name }}-tls
{{- end -}}
{{- end }}

{{/*
A Secret with a certificate for "hosts", and another with its CA, whose key only the renewal mounts.
Clients that trust an earlier CA would refuse a certificate of this one. So the Secret first only adds this CA to
ca.crt, and keeps its certificate until tls.replaceCa is set.
*/}}
{{- define "shiplog.tlsSecret" -}}
{{- $root := .root -}}
{{- $tokens := $root.Values.tokens.existingSecret -}}
{{- /* Argo CD and `helm template` see no Secret. Each run would change the CA, or turn TLS on under running pods. */ -}}
{{- if and $tokens (not (lookup "v1" "Secret" $root.Release.Namespace $tokens)) -}}
  {{- $cause := printf "Helm can't read the Secret %s, so it could not keep a certificate either" $tokens -}}
  {{- fail (printf "%s: create that Secret first. With Argo CD or helm template, set %s.existingSecret, or %s.enabled=false for clear text" $cause .path .path) -}}
{{- end -}}
{{- $stored := (lookup "v1" "Secret" $root.Release.Namespace (printf "%s-ca" .name)).data -}}
{{- $ca := "" -}}
{{- if $stored -}}
  {{- $ca = buildCustomCert (get $stored "ca.pem") (get $stored "ca.key") -}}
{{- else -}}
  {{- /* A client that trusts two CAs tells them apart by their names. */ -}}
  {{- $ca = genCA (printf "CA %s %s" (trunc 52 .name) (randAlphaNum 8)) 3650 -}}
{{- end -}}

{{- $installed := lookup "v1" "Secret" $root.Release.Namespace .name -}}
{{- $data := $installed.data | default dict -}}
{{- $trusted := get $data "ca.crt" | b64dec -}}
{{- if not (contains $ca.Cert $trusted) -}}
  {{- $_ := set $data "ca.crt" (printf "%s%s" $ca.Cert $trusted | b64enc) -}}
{{- end -}}

{{- $hosts := concat (list "localhost" "127.0.0.1" "::1") .hosts | uniq -}}
{{- $issuer := dig "metadata" "annotations" "shiplog/issuer" "" $installed -}}
{{- $covered := dig "metadata" "annotations" "shiplog/hosts" "" $installed -}}
{{- $isOwn := eq $issuer (sha256sum $ca.Cert) -}}
{{- $hasHosts := eq $covered (toJson $hosts | sha256sum) -}}
{{- if $isOwn | ternary (not $hasHosts) (or (not $installed) (eq (toString $root.Values.tls.replaceCa) "true")) -}}
  {{- $addresses := list -}}
  {{- $names := list -}}
  {{- range $hosts -}}
    {{- if regexMatch "^[0-9]+([.][0-9]+){3}$|:.*:" . -}}
      {{- $addresses = append $addresses . -}}
    {{- else -}}
      {{- $names = append $names . -}}
    {{- end -}}
  {{- end -}}
  {{- /* The key stays, so that no pod can read a certificate and a key that don't match. */ -}}
  {{- $key := get $data "tls.key" | b64dec | default (genPrivateKey "ecdsa") -}}
  {{- $certificate := genSignedCertWithKey .name $addresses $names (include "shiplog.certificateDays" . | int) $ca $key -}}
  {{- $_ := set $data "tls.crt" (b64enc $certificate.Cert) -}}
  {{- $_ = set $data "tls.key" (b64enc $key) -}}
  {{- $issuer = sha256sum $ca.Cert -}}
  {{- $covered = toJson $hosts | sha256sum -}}
{{- end -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .name }}
  namespace: {{ $root.Release.Namespace | quote }}
  labels:
    {{- include "shiplog.labels" $root | nindent 4 }}
  annotations:
    # Clients trust this CA, also after an uninstall and a new install.
    helm.sh/resource-policy: keep
    shiplog/issuer: {{ quote $issuer }}
    shiplog/hosts: {{ quote $covered }}
type: kubernetes.io/tls
data:
  {{- toYaml $data | nindent 2 }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .name }}-ca
  namespace: {{ $root.Release.Namespace | quote }}
  labels:
    {{- include "shiplog.labels" $root | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  ca.pem: {{ b64enc $ca.Cert }}
  ca.key: {{ b64enc $ca.Key }}
---
{{ include "shiplog.renewal" . }}
{{- end }}

{{/* Apple's systems refuse a certificate that lasts more than 825 days. */}}
{{- define "shiplog.certificateDays" -}}820{{- end }}
