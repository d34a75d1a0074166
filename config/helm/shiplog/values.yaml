# docs/operate/kubernetes.md explains how to install and operate this chart.

# The number of nodes, including the primary. With three, writes still get two copies while one pod restarts.
replicas: 3

# Further nodes that serve reads behind the Service NAME-read. They delay no write, and never take over.
readReplicas: 0

# A published chart names its image. In a checkout, build config/docker/Dockerfile, and push it to your registry.
image:
  repository: shiplog
  # The default is the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Each pod gets one volume. Kubernetes does not let an upgrade change these two values.
persistence:
  size: 10Gi
  # The default is the cluster's default class.
  storageClass: ''

resources:
  requests:
    cpu: 250m
    memory: 512Mi

# More options of the nodes, as in docs/reference/options.md. A change restarts the pods one at a time.
config:
  # Only writes at this level or a higher one are sure to survive a failover.
  ackDefault: step

# More host names under which clients write, such as that of an Ingress. The chart adds those of its Services.
allowedHosts: []

# Bounds for caches, such as ['redis/1/=2GiB'], as in docs/use/eviction.md. A change restarts no pod.
evict: []

tokens:
  # A Secret whose key "tokens" holds the output of `shiplog token new`. Without one, the chart makes tokens.
  # Argo CD and `helm template` need one, because they would make new tokens each time.
  existingSecret: ''

tls:
  # Whether the nodes speak HTTPS. By default a new install does, and an upgrade changes nothing.
  enabled: null
  # A Secret with tls.crt, tls.key and ca.crt. Without one, the chart makes a certificate, and keeps it in NAME-tls.
  # Argo CD and `helm template` need one, because they would make a new certificate each time.
  existingSecret: ''
  # Replaces certificates of an earlier CA, also the gateways'. Set it once all clients have loaded the current ca.crt.
  replaceCa: false

archive:
  # For example: s3://backups/shop?region=eu-west-1. A directory would have to be the same for all pods.
  url: ''
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. A URL with &credentials=role needs none.
  existingSecret: ''
  # A Secret whose key "keys" is a key file. With it, the nodes encrypt the archive, which is lost without that file.
  keySecret: ''
  # An archive needs keySecret, unless this is true. Anyone who can read a plain archive has all data.
  plain: false

# Gateways for Redis clients, behind the Service NAME-redis. Their token is the key "client-write" of the tokens' Secret.
redis:
  enabled: false
  replicas: 2
  password:
    # A Secret with the key "password". Without one, the token is also the password.
    existingSecret: ''
  tls:
    # Whether clients connect with rediss://. By default they do for new gateways, and an upgrade changes nothing.
    enabled: null
    # A Secret with tls.crt and tls.key for the name of that Service. Without one, the chart makes NAME-redis-tls.
    existingSecret: ''
  # The memory budget for commands and replies. They can take 1.5 times this amount. A container's memory limit also has
  # to leave room for Node.js and its garbage.
  memory: 256MiB
  # The gateway answers reads of frequently used keys from its own memory. These answers are never stale.
  nearCache: true
  resources:
    requests:
      cpu: 100m
      memory: 256Mi

serviceAccount:
  # For example eks.amazonaws.com/role-arn. A change restarts the pods one at a time.
  annotations: {}

# A ServiceMonitor needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  # The labels by which your Prometheus selects ServiceMonitors.
  labels: {}

# If true, the pods run no node. They only keep their volumes mounted, for example for a restore.
maintenance: false

port: 4455
# Use '::' in a cluster with IPv6.
listenAddress: 0.0.0.0
clusterDomain: cluster.local

# A pod that is told to stop goes on serving for this long, until the Service has stopped sending it clients.
shutdownDelaySeconds: 5
# A rolling upgrade waits this long after each pod. Cluster DNS may cache a pod's old address for 30 s.
# Before Kubernetes 1.34 the readiness probe makes the pause, so every start of a pod takes this long.
minReadySeconds: 30

# These two probes take periodSeconds, timeoutSeconds and failureThreshold. Lengthen them on slow machines.
# By default, Kubernetes restarts a node that has not responded for a minute (10, 5 and 6).
livenessProbe: {}
# By default, a pod leaves the Service after 6 s (2, 2 and 3). Keep that time above config.failoverAfterMs, or
# the Service has no pod during a failover.
readinessProbe: {}

# "required" gives each pod a machine of its own, and leaves a pod pending if there is none.
# "preferred" lets pods share a machine then, which suits a trial.
# By default a new install has "required", and an upgrade changes nothing.
antiAffinity: ''
nodeAffinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ''

podLabels: {}
podAnnotations: {}

# These two contexts meet the Pod Security level "restricted". On OpenShift, set the three ids to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

extraEnv: []
extraVolumes: []
extraVolumeMounts: []
