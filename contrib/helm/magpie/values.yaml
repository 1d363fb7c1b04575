# Number of pods.  A key is stored on up to two of them.
replicaCount: 3

# Build the image first; doc/containers.md has the commands.
image:
  repository: magpie
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Name of the Service and the StatefulSet.  Empty: derived from the release.
fullnameOverride: ""

# Kubernetes also requests the memory of the limit.
resources:
  requests: {cpu: 100m}
  limits: {memory: 1400Mi}
# Memory for items in each pod, such as 1Gi.  auto: 75 % of resources.limits.memory, less below 600Mi.
memoryLimit: auto

# Arguments of magpied, such as [--max-connections=4096, --write-level=all]; see doc/settings.md.
extraArgs: []
# Variables of magpied, as in a container's "env".
extraEnvVars: []
# Files for magpied, as in a pod's "volumes" and a container's "volumeMounts".
extraVolumes: []
extraVolumeMounts: []

service:
  type: ClusterIP
  port: 11211
  annotations: {}
# Also serve the Redis protocol.
redis:
  enabled: false
  port: 6379

# The chart generates the password, certificate and cluster key that are not given, and keeps them
# on upgrades.  "helm template" and Argo CD generate new ones each time: use existingSecret there.
# Choose auth and tls at installation.  Pods read Secrets when they start: after renewing one, run
# "kubectl rollout restart".

# Require a login from clients, also for HTTP.
auth:
  enabled: false
  # Redis clients that send only a password log in as "default".
  username: default
  password: ""
  # A Secret with the password, instead of auth.password.
  existingSecret: ""
  existingSecretPasswordKey: password

# Require TLS from clients, also for HTTP.
tls:
  enabled: false
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it.
  existingSecret: ""
  # A name in that certificate.  Empty: the name of the Service.
  serverName: ""

# With auth or tls, a cluster key encrypts the traffic between the pods.
clusterKeys:
  # A Secret with the file cluster.keys, from "magpiectl keys new".
  existingSecret: ""

# Keep the data across a restart of all pods.  Cannot be changed after the installation.
persistence:
  enabled: false
  # Four times the data of a pod, plus 200 MB.
  size: 5Gi
  # Empty: the cluster's default.
  storageClass: ""

metrics:
  # Needs the Prometheus Operator.
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}

# Admit only the nodes to the cluster port, which gives full access without a cluster key.
networkPolicy:
  enabled: false

pdb:
  create: true
  maxUnavailable: 1

# 0: twice drain_timeout, which follows the memory of a pod, plus 15.
terminationGracePeriodSeconds: 0

podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
# Empty: prefer different machines.
topologySpreadConstraints: []

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  fsGroup: 65532
  # Otherwise each start makes the files of a volume accessible to the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
