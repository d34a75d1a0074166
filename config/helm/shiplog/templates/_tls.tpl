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

{{/* A Secret with a certificate for "hosts". Its CA signs nothing else, because the CA's key is not kept. */}}
{{- define "shiplog.tlsSecret" -}}
{{- $root := .root -}}
{{- $tokens := $root.Values.tokens.existingSecret -}}
{{- /* Argo CD and `helm template` see no Secret. Each run would change the CA, or turn TLS on under running pods. */ -}}
{{- if and $tokens (not (lookup "v1" "Secret" $root.Release.Namespace $tokens)) -}}
  {{- $cause := printf "Helm can't read the Secret %s, so it could not keep a certificate either" $tokens -}}
  {{- fail (printf "%s: create that Secret first. With Argo CD or helm template, set %s.existingSecret, or %s.enabled=false for clear text" $cause .path .path) -}}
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
type: kubernetes.io/tls
data:
  {{- with lookup "v1" "Secret" $root.Release.Namespace .name }}
  {{- toYaml .data | nindent 2 }}
  {{- else }}
  {{- $days := 3650 }}
  {{- $ca := genCA (printf "CA %s" .name | trunc 64) $days }}
  {{- $addresses := list "127.0.0.1" }}
  {{- $names := list "localhost" }}
  {{- range .hosts }}
  {{- if regexMatch "^[0-9]+([.][0-9]+){3}$" . }}
  {{- $addresses = append $addresses . }}
  {{- else }}
  {{- $names = append $names . }}
  {{- end }}
  {{- end }}
  {{- $certificate := genSignedCert .name $addresses $names $days $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
