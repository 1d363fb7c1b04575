# Number of pods.
replicaCount: 3
# Number of pods that store each key.  A new value applies after the rollout, and keeps the data.
replicas: 2
# Deployment: a new pod copies its items before an old one stops, so a full cache keeps them.  Choose
# it unless the pods need claims.  It creates a Role with which the pods read their Deployment.
workload: StatefulSet
# As in charts of memcached.  standalone allows only one pod.
architecture: high-availability

# Refuse an installation with too little memory, volume or time to stop.  false: only warn.
strict: true

# Build the image first; doc/containers.md has the commands.
image:
  registry: ""
  repository: magpie
  # Empty: the chart's appVersion.
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
  # Names of Secrets, added to imagePullSecrets.
  pullSecrets: []
imagePullSecrets: []

# Values that a parent chart shares.
global:
  # Overrides image.registry, unless image.repository names a registry.
  imageRegistry: ""
  imagePullSecrets: []
  # The first that is set is the default of persistence.storageClass and flash.storageClass.
  storageClass: ""
  defaultStorageClass: ""

# Name of the Service and the workload.  Empty: derived from the release.
fullnameOverride: ""
# Replaces "magpie" in the derived name and in the label app.kubernetes.io/name.
nameOverride: ""
# For all objects and pods.  The label "app" is reserved.
commonLabels: {}
commonAnnotations: {}

# Kubernetes also requests the memory of the limit.
resources:
  requests: {cpu: 100m}
  limits: {memory: 1400Mi}
# Memory for items in each pod, such as 1Gi.  auto: 75 % of resources.limits.memory, less below 600Mi.
# Units are those of Kubernetes: 1G is 953Mi.  magpied's m, g and t mean Mi, Gi and Ti.
memoryLimit: auto

# Pools by name; see doc/pools.md.  Only the first pool restarts the pods.  For example:
#   sessions: {prefixes: ["session:"], level: all, reserve: 20%, users: [shop]}
#   thumbs: {prefixes: [img_, thumb_], max: 2Gi, users: [media], readers: [shop], near: 1s}
#   pages: {prefixes: ["page:"], refill: 300ms}
#   rows: {prefixes: ["row:"], regions: deletes, lag: 10s}
pools: {}

# Arguments of magpied, such as [--max-connections=4096, --write-level=all]; see doc/settings.md.
extraArgs: []
# Variables of magpied, as in a container's "env".
extraEnvVars: []
# A ConfigMap and a Secret with more variables.  They cannot override those of the chart.
extraEnvVarsCM: ""
extraEnvVarsSecret: ""
# Files for magpied, as in a pod's "volumes" and a container's "volumeMounts".
extraVolumes: []
extraVolumeMounts: []
# More containers in each pod, and more objects.  These three may contain Helm templates.
sidecars: []
initContainers: []
extraDeploy: []

service:
  type: ClusterIP
  port: 11211
  # {memcached: PORT} overrides port.
  ports: {}
  labels: {}
  annotations: {}
  clusterIP: ""
  sessionAffinity: ""
  sessionAffinityConfig: {}
  # Connect clients to the pods of their own zone, if it has any.  These then need enough
  # connections and CPU for all clients of the zone.
  preferZone: false
  # Ports of sidecars.  The NetworkPolicy admits them too.
  extraPorts: []
  # For the types NodePort and LoadBalancer.
  nodePorts: {memcached: ""}
  externalTrafficPolicy: ""
  # For the type LoadBalancer.
  loadBalancerIP: ""
  loadBalancerSourceRanges: []

# A gateway on each machine, behind the Service NAME-gateway.  It has the image, keys, TLS, logins,
# probes, security contexts, extraArgs, extraEnvVars and extraVolumes of the nodes.
gateway:
  enabled: false
  # Merged into {requests: {cpu: 50m}, limits: {memory: 256Mi}}.
  resources: {}
  # Memory for copies of values that are read often, written as memoryLimit above.
  memoryLimit: auto
  # Arguments of magpied that follow those of the nodes, and --threads=2.
  extraArgs: []
  # true: a client reaches only the gateway of its machine, and none while that is down.  false: it
  # prefers that gateway; before Kubernetes 1.34, those of its zone.
  localOnly: false
  # Empty: every Linux machine, whatever its taints.
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

# The name of this cluster among its regions; see doc/regions.md.  It needs regionSecret, a pool
# with "regions", and a cluster key (auth, tls or clusterKeys).
region: ""
# The other regions, such as {us: "cache.us.example.com:11211"}.  A change restarts the pods in turn.
regions: {}
# A Secret with these keys.  password: of the login "region", equal in all regions.  ca.crt: the CAs
# of the other regions.  tls.crt and tls.key: for the host by which they reach this region.
regionSecret: ""
# Whether a flush_all in another region empties the pools with "regions: writes" here.  null: false
# for a new region; an existing one keeps its setting, which is true if it began with 0.5.0.
# "helm template" and Argo CD cannot tell, and leave it true, so give it there.
regionFlush: null
# The gateways for the other regions, behind the Service NAME-regions.  They require TLS, have only
# the login "region", and reach only the pools that travel.  They are ready while they reach nodes.
regionGateway:
  replicaCount: 2
  # Merged into {requests: {cpu: 50m}, limits: {memory: 256Mi}}.
  resources: {}
  # A Secret with tls.crt and tls.key, instead of those in regionSecret.
  tlsSecret: ""
  service:
    # Usually LoadBalancer.  It must pass TCP through.
    type: ClusterIP
    port: 11211
    annotations: {}
    # For the types NodePort and LoadBalancer.
    nodePort: ""
    externalTrafficPolicy: ""
    # For the type LoadBalancer.
    loadBalancerIP: ""
    loadBalancerSourceRanges: []

# Each pod takes the zone of its machine, so that the replicas of a key are in different zones.
zones:
  # label: from the pod's label topology.kubernetes.io/zone, which Kubernetes sets since 1.35.
  # api: from the API server; creates a Role to list the EndpointSlices of the namespace.
  # auto: by the version of Kubernetes.  none: pods have no zone.
  source: auto

# Also serve the Redis protocol.
redis:
  enabled: false
  port: 6379

# The chart generates the password, certificate and cluster key that are not given, and keeps them
# on upgrades.  "helm template" and Argo CD generate new ones each time: use existingSecret there.
# Adding the first of auth and tls needs a stop of all pods.
# Pods load a renewed Secret without a restart.

# Require a login from clients, also for HTTP.
auth:
  enabled: false
  # Redis clients that send only a password log in as "default".
  username: default
  password: ""
  # A Secret with the password, instead of auth.password.
  existingSecret: ""
  existingSecretPasswordKey: password
  # As existingSecret, with the key memcached-password.
  existingPasswordSecret: ""
  # A Secret with the key "users", which has a line NAME:PASSWORD for each user of the pools.
  tenantsSecret: ""
  # Logins of that Secret that have all rights, as auth.username has.
  operators: []

# Require TLS from clients, also for HTTP.
tls:
  enabled: false
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it.
  existingSecret: ""
  # A name in that certificate.  Empty: the name of the Service.
  serverName: ""
# The DNS domain in a generated certificate.
clusterDomain: cluster.local

# With auth or tls, a cluster key encrypts the traffic between the pods.
clusterKeys:
  # A Secret with the file cluster.keys, from "magpiectl keys new".
  existingSecret: ""

# Keep the data across a restart of all pods.  An upgrade that changes this prints the steps.
persistence:
  enabled: false
  # Empty: four times the memory for items plus 200Mi, and at least 5Gi.  An upgrade keeps the size.
  size: ""
  # Empty: the cluster's default.  "-": no class.
  storageClass: ""
  accessModes: [ReadWriteOnce]
  labels: {}
  annotations: {}
  selector: {}

# Move cold values to a second volume of each pod, which should be a fast SSD.  An upgrade that
# changes the claim prints the steps.
flash:
  enabled: false
  # Use the machine's disk instead of a claim.  The pod requests the size as ephemeral-storage.
  emptyDir: false
  # Of the volume; the file takes 90 % of it.  Empty: ten times the memory for items, and at least
  # 1Gi.  An upgrade keeps the size.
  size: ""
  # Empty: the cluster's default.  "-": no class.
  storageClass: ""

# As in a StatefulSet, since Kubernetes 1.27: whenDeleted and whenScaled, each Retain or Delete.
persistentVolumeClaimRetentionPolicy: {}

# A CronJob saves all items to the folder NAME of a volume.  To load them again, run
# "kubectl create job restore --from=cronjob/NAME-restore".
backup:
  enabled: false
  # A PersistentVolumeClaim of yours, which outlives the release.  It needs room for keep + 1 files.
  existingClaim: ""
  schedule: "30 3 * * *"
  # Number of files.  Older ones are deleted after a complete backup.
  keep: 7
  # The file that a restore loads.  Empty: the newest.
  restoreFile: ""
  # Arguments of "magpiectl backup" and "restore", such as [--rate=32m].
  extraArgs: []
  # Empty: {requests: {cpu: 100m}, limits: {memory: 256Mi}}.
  resources: {}

# Every pod serves /metrics on port 8080.
metrics:
  # Give the pods the annotations prometheus.io/scrape, port and scheme.
  enabled: true
  # The next two need the Prometheus Operator.  Their labels and additionalLabels are joined.
  serviceMonitor:
    enabled: false
    # Empty: that of the release.
    namespace: ""
    labels: {}
    additionalLabels: {}
    interval: 30s
    scrapeTimeout: ""
    # A label of the Service that names the job, such as app.  Empty: the job is "magpie".
    jobLabel: ""
    honorLabels: false
    relabelings: []
    metricRelabelings: []
  # The alerts of contrib/monitoring, limited to this release by the labels namespace and pod.
  prometheusRule:
    enabled: false
    namespace: ""
    labels: {}
    additionalLabels: {}
    # More rules.  Helm expands the templates in their expr, and Prometheus all others.
    rules: []
  # The Grafana dashboard as a ConfigMap.  It shows all releases, so enable it in only one.
  dashboard:
    enabled: false
    namespace: ""
    # Empty: {grafana_dashboard: "1"}, by which the sidecar of Grafana's chart finds it.
    labels: {}
    annotations: {}

# Admit only nodes and gateways to the cluster port, which gives full access without a cluster key.
networkPolicy:
  enabled: false
  # The clients, as in a NetworkPolicy's "from".  Include Prometheus, because this also limits HTTP.
  # Empty: all.
  from: []
  # Pods with a gateway as a sidecar, as in a NetworkPolicy's "from".
  gateways: []
  # The other regions, as in a NetworkPolicy's "from".  Empty: all.  Behind a load balancer, an
  # ipBlock needs regionGateway.service.externalTrafficPolicy=Local.
  regions: []

pdb:
  create: true
  maxUnavailable: 1
  # Replaces maxUnavailable.
  minAvailable: ""

# magpied does not use the Kubernetes API, but a sidecar may.  The Roles of zones.source and of a
# Deployment are bound to this account.
serviceAccount:
  create: false
  # Empty: the name of the workload if the account is created, otherwise "default".
  name: ""
  # For a created account.
  annotations: {}
  automountServiceAccountToken: false
# Either this or the value above mounts the token.
automountServiceAccountToken: false

# For a StatefulSet: type RollingUpdate or OnDelete; rollingUpdate with partition or maxUnavailable.
updateStrategy: {}
minReadySeconds: 0
revisionHistoryLimit: 10

# 0: follows the memory and flash of a pod, up to about 20 minutes.  A lower value sets a
# drain_timeout that fits.
terminationGracePeriodSeconds: 0
# postStart and preStop of magpied.  preStop replaces a pause of 5 s, and the wait for a successor.
lifecycleHooks: {}

# Each takes enabled, initialDelaySeconds, periodSeconds, timeoutSeconds, failureThreshold and
# successThreshold.  The startup probe is disabled by default.
readinessProbe: {}
livenessProbe: {}
startupProbe: {}

podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
# hard: never two pods on one machine.  soft: rather not.
podAntiAffinityPreset: ""
# Empty: prefer different zones and machines.
topologySpreadConstraints: []
schedulerName: ""
runtimeClassName: ""
hostAliases: []
dnsPolicy: ""
dnsConfig: {}

# "enabled: false" omits a context, as OpenShift needs for the pod's.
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
