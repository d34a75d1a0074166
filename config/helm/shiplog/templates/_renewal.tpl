{{/* A CronJob that renews the certificate in the Secret "name". Helm can't, because it may not run for years. */}}
{{- define "shiplog.renewal" -}}
{{- $root := .root -}}
{{- /* Kubernetes allows a CronJob 52 characters. */ -}}
{{- $job := printf "%s-renew-%s" (include "shiplog.name" $root | trunc 36 | trimSuffix "-") (replace "." "-" .path) -}}
{{- $metadata := dict "name" $job "namespace" $root.Release.Namespace "labels" (include "shiplog.labels" $root | fromYaml) | toJson -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{ $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ $metadata }}
rules:
  - apiGroups: ['']
    resources: [secrets]
    resourceNames: [{{ .name }}]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ $metadata }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $job }} }
subjects:
  - { kind: ServiceAccount, name: {{ $job }}, namespace: {{ $root.Release.Namespace | quote }} }
---
apiVersion: batch/v1
kind: CronJob
metadata: {{ $metadata }}
spec:
  schedule: '@weekly'
  concurrencyPolicy: Replace
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          serviceAccountName: {{ $job }}
          enableServiceLinks: false
          securityContext:
            {{- toYaml $root.Values.podSecurityContext | nindent 12 }}
          containers:
            - name: renew
              image: "{{ $root.Values.image.repository }}:{{ $root.Values.image.tag | default $root.Chart.AppVersion }}"
              imagePullPolicy: {{ $root.Values.image.pullPolicy }}
              args:
                - init
                - renew-secret
                - https://kubernetes.default.svc/api/v1/namespaces/{{ $root.Release.Namespace }}/secrets/{{ .name }}
                - --dir=/etc/shiplog
                - --days={{ include "shiplog.certificateDays" . }}
              env:
                - { name: SHIPLOG_CA_FILE, value: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt }
              resources:
                requests: { cpu: 50m, memory: 128Mi }
                limits: { memory: 256Mi }
              securityContext:
                {{- toYaml $root.Values.securityContext | nindent 16 }}
              volumeMounts:
                - { name: files, mountPath: /etc/shiplog, readOnly: true }
          volumes:
            - name: files
              projected:
                sources:
                  - secret: { name: {{ .name }}-ca }
                  - secret: { name: {{ .name }}, items: [{ key: tls.key, path: tls.key }] }
                  - serviceAccountToken: { path: token }
          {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
          {{- with get $root.Values $field }}
          {{ $field }}:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- end }}
{{- end }}
