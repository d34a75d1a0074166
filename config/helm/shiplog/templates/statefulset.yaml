{{- $name := include "shiplog.name" . -}}
{{- $tlsName := include "shiplog.tlsName" . -}}
{{- $probeScheme := include "shiplog.scheme" . | upper }}
{{- range $group := include "shiplog.groups" . | fromJsonArray }}
{{- $selector := include "shiplog.groupLabels" (list $ $group.app) }}
{{- with $ }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $group.name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "shiplog.labels" . | nindent 4 }}
spec:
  replicas: {{ $group.count }}
  serviceName: {{ $group.name }}-headless
  # Pods must start together: the first waits for the others, and any pod may hold the primary's data.
  # An upgrade still replaces them one at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- $selector | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/options: {{ include "shiplog.options" . | sha256sum | quote }}
        {{- with (.Values.serviceAccount).annotations }}
        # A pod gets the role of its service account only when it is created.
        checksum/service-account: {{ toJson . | sha256sum | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      # Kubernetes would otherwise set SHIPLOG_* variables for the Services.
      enableServiceLinks: false
      {{- if .Values.maintenance }}
      terminationGracePeriodSeconds: 1
      {{- else }}
      # After the delay, a node takes up to 12 s to wait for a replica and hand over to it, and 12 s to stop.
      terminationGracePeriodSeconds: {{ add .Values.shutdownDelaySeconds 25 }}
      {{- end }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: shiplog
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          {{- if .Values.maintenance }}
          command: [sleep, infinity]
          {{- else }}
          args: [serve]
          # The port opens when the node has recovered its data and migrated an old table. That takes as long as the
          # table is large, and a restart would only begin it again, so the probe waits for a day.
          startupProbe:
            httpGet: { path: /livez, port: http, scheme: {{ $probeScheme }} }
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 86400
          # The probe avoids /healthz, which fails while a node fetches a snapshot. A restart would not help that node.
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: {{ $probeScheme }} }
            periodSeconds: {{ (.Values.livenessProbe).periodSeconds | default 10 }}
            timeoutSeconds: {{ (.Values.livenessProbe).timeoutSeconds | default 5 }}
            failureThreshold: {{ (.Values.livenessProbe).failureThreshold | default 6 }}
          # A node in step has every acknowledged write, so an upgrade or a drain may go on to the next pod.
          # The threshold outlasts a failover, so that the Service keeps the replicas meanwhile.
          readinessProbe:
            httpGet: { path: '/readyz?step', port: http, scheme: {{ $probeScheme }} }
            {{- if semverCompare "<1.34.0-0" .Capabilities.KubeVersion.Version }}
            # This Kubernetes ignores minReadySeconds when it replaces Parallel pods, so the probe makes the pause.
            initialDelaySeconds: {{ .Values.minReadySeconds }}
            {{- end }}
            periodSeconds: {{ (.Values.readinessProbe).periodSeconds | default 2 }}
            timeoutSeconds: {{ (.Values.readinessProbe).timeoutSeconds | default 2 }}
            failureThreshold: {{ (.Values.readinessProbe).failureThreshold | default 3 }}
          {{- with .Values.shutdownDelaySeconds }}
          lifecycle:
            preStop:
              sleep: { seconds: {{ . }} }
          {{- end }}
          {{- end }}
          ports:
            - name: http
              containerPort: {{ .Values.port }}
          env:
            - name: SHIPLOG_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: SHIPLOG_ADVERTISE
              value: {{ include "shiplog.podUrl" (list . $group.name "$(SHIPLOG_NAME)") }}
            - name: SHIPLOG_HOST
              value: {{ .Values.listenAddress | quote }}
            - name: SHIPLOG_DATA_DIR
              value: /var/lib/shiplog/node
            - name: SHIPLOG_CONFIG
              value: /etc/shiplog/config/config.json
            {{- if $group.isRead }}
            - name: SHIPLOG_READ_REPLICA
              value: 'true'
            {{- end }}
            # With the following variables, commands in `kubectl exec` need no flags.
            - name: SHIPLOG_URL
              value: $(SHIPLOG_ADVERTISE)
            - name: SHIPLOG_TOKEN_FILE
              value: /etc/shiplog/tokens/tokens
            {{- if $tlsName }}
            - name: SHIPLOG_CA_FILE
              value: /etc/shiplog/tls/ca.crt
            {{- end }}
            {{- if .Values.archive.keySecret }}
            - name: SHIPLOG_ARCHIVE_KEY_FILE
              value: /etc/shiplog/archive/keys
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.archive.existingSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          # No mount uses subPath, so a running node sees new tokens and certificates.
          volumeMounts:
            - { name: data, mountPath: /var/lib/shiplog }
            - { name: tmp, mountPath: /tmp }
            - { name: config, mountPath: /etc/shiplog/config, readOnly: true }
            - { name: tokens, mountPath: /etc/shiplog/tokens, readOnly: true }
            {{- if $tlsName }}
            - { name: tls, mountPath: /etc/shiplog/tls, readOnly: true }
            {{- end }}
            {{- if .Values.archive.keySecret }}
            - { name: archive-keys, mountPath: /etc/shiplog/archive, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          configMap:
            name: {{ $name }}
        - name: tokens
          secret:
            secretName: {{ include "shiplog.tokensName" . | quote }}
            items:
              - { key: tokens, path: tokens }
        {{- with $tlsName }}
        - name: tls
          secret:
            secretName: {{ quote . }}
        {{- end }}
        {{- with .Values.archive.keySecret }}
        # A node without its key still serves clients, so a missing Secret must not hold the pod back.
        - name: archive-keys
          secret:
            secretName: {{ quote . }}
            optional: true
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      affinity:
        podAntiAffinity:
          {{- if eq (include "shiplog.antiAffinity" .) "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- $selector | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- $selector | nindent 20 }}
          {{- end }}
        {{- with .Values.nodeAffinity }}
        nodeAffinity:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{ $field }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
  # These templates can't change in an upgrade, so they have no label with a version.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
{{- end }}
{{- end }}
