{{- if not .Values.tokens.existingSecret }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace (include "shiplog.tokensName" .) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "shiplog.tokensName" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "shiplog.labels" . | nindent 4 }}
  annotations:
    # The tokens outlast an uninstall, as the volumes do.
    helm.sh/resource-policy: keep
type: Opaque
data:
  {{- if $installed }}
  {{- /* An upgrade keeps the tokens, also those that an operator has added. */}}
  {{- toYaml $installed.data | nindent 2 }}
  {{- else }}
  {{- /* The nodes read the key "tokens". A client refers to the key that is named after its scope. */}}
  {{- $file := "" }}
  {{- range $scope := list "admin" "replication" "client-write" "client-read" "monitor" }}
  {{- $token := randAlphaNum 43 }}
  {{- $file = printf "%s%s %s\n" $file $scope $token }}
  {{ $scope }}: {{ b64enc $token | quote }}
  {{- end }}
  tokens: {{ b64enc $file | quote }}
  {{- end }}
{{- end }}
