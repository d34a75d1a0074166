# What the tests add to the manual's values. docs/operate/kubernetes.md lists it under "What is tested".
config:
  failoverAfterMs: 20s
  forwardTimeoutMs: 30s
# Each probe costs an emulated node a TLS handshake.
livenessProbe: { periodSeconds: 30, timeoutSeconds: 20 }
readinessProbe: { periodSeconds: 8, timeoutSeconds: 8, failureThreshold: 4 }
# The cluster has no Prometheus Operator.
serviceMonitor: { enabled: false }
# A pod takes longer to start than DNS caches its old address, so a rollout needs no long pause.
minReadySeconds: 5
extraEnv:
  # Without this cache, each start would take almost twice as long.
  - { name: NODE_COMPILE_CACHE, value: /var/lib/shiplog/compile-cache }
  # The lab's bucket has a CA of its own.
  - { name: AWS_CA_BUNDLE, value: /etc/bucket/ca.crt }
extraVolumes: [{ name: bucket-ca, configMap: { name: bucket-ca } }]
extraVolumeMounts: [{ name: bucket-ca, mountPath: /etc/bucket }]
