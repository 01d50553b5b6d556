# docs/kubernetes.md in Starling's repository is the manual.

# The cluster's shape. The StatefulSet has shards * (1 + replicas) + spares pods. Change these with
# `helm upgrade`, which moves the data first; `kubectl scale` does not.
shards: 3
# Replicas for each shard.
replicas: 1
# Pods without data that wait to replace a failed one.
spares: 0
# With true, the cluster starts with one shard, and the Service looks like one standalone Redis to any client, also
# after it has grown. `shards` counts only together with `spread`. There are at least 2 replicas, and
# config.cluster-write-acks defaults to 1 without `cache`. An upgrade cannot change this.
unsharded: false
# To grow from one shard to `shards`, the databases that are to use all shards: 1, [1, 2] or all. The others stay whole
# on one shard, which needs `unsharded`. Without `unsharded`, only a release with one shard needs this to grow.
spread: null
# With true, the Service NAME-standalone lets clients without cluster support reach all shards, on port 6379.
oneAddress: false
# By default, no acknowledged write is lost while the volume of one in-sync copy survives. With true, writes wait for
# neither replicas nor the disk: cluster-write-acks 0, appendonly no and appendfsync everysec. `config` overrides these.
cache: false

image:
  # Build Starling's Dockerfile and push it to your registry. There is no public image.
  repository: ""
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Directives for all nodes, as in redis.conf. A list repeats its directive. A change restarts the pods one by one.
config:
  activedefrag: "yes"
  cluster-node-timeout: 5000

auth:
  # With false, clients need no password. The cluster bus keeps its secret.
  enabled: true
  # The clients' password. If empty, the release keeps its current one. A change restarts no pod.
  password: ""
  # Another valid password, such as the old one during a rotation. Its key in the Secret is second-password.
  secondPassword: ""
  # Mounts the password in the pods, so that `kubectl exec POD -- starling` follows a change.
  mountPassword: true
  # A Secret with the clients' password and the cluster bus secret. If empty, the chart generates one at
  # install and keeps it across upgrades. Tools that use `helm template`, such as Argo CD, need this value.
  existingSecret: ""
  passwordKey: password
  clusterSecretKey: cluster-secret

tls:
  # Use only TLS for clients, replication and the cluster bus.
  enabled: false
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it.
  existingSecret: ""
  # Whether clients must present a certificate.
  authClients: false

# Where a node's availability-zone comes from. Starling keeps a shard's copies in different zones.
availabilityZone:
  # Kubernetes node names and their zones. These come first.
  nodes: {}
  # The pod label with the zone, which Kubernetes 1.35 and newer copy from the node. If the label is missing or
  # this is empty, each Kubernetes node counts as a zone.
  podLabel: topology.kubernetes.io/zone

persistence:
  # Without volumes, a pod that is deleted returns empty and syncs from the other copies of its shard.
  enabled: true
  size: 8Gi
  # Empty selects the default storage class.
  storageClass: ""
  # Retain or Delete the volumes of pods that a scale-down removes, and of all pods at uninstall.
  whenScaled: Retain
  whenDeleted: Retain

# A node uses one core.
resources:
  requests: {cpu: 100m, memory: 256Mi}
# Divides resources.limits.memory among maxmemory (under a third), copy-on-write and buffers. With null, it is on
# for a release that `helm install` creates with a limit and without config.maxmemory. With false, such a release
# gets half of the limit as maxmemory, and no buffer limits.
memoryBudget: null

# Timing of the HTTP probes. A node answers both while it loads its data, but not during a long command.
livenessProbe: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
readinessProbe: {periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 3}
# Time for a primary to hand over to its replica and to save its data.
terminationGracePeriodSeconds: 60

# With OnDelete, an upgrade restarts no pod, and each gets the new settings when you delete it.
updateStrategy: RollingUpdate

podDisruptionBudget:
  enabled: true
  # More than 1 lets a node drain evict a primary together with its replica.
  maxUnavailable: 1

# The chart adds the labelSelector to each constraint.
topologySpreadConstraints:
  - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}
# Whether pods avoid each other's Kubernetes nodes: preferred, required or none.
podAntiAffinity: preferred
nodeAffinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""

# These defaults meet the "restricted" Pod Security Standard.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# A ServiceMonitor for the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}

# Continuous backup with `starling archive run`, in one more pod. See docs/archive.md.
archive:
  # With true, config.recovery-max-lag defaults to 60, which restarts the nodes one by one.
  enabled: false
  # Such as s3://bucket/prod. If empty, the archive is on a volume, which `helm uninstall` keeps.
  url: ""
  # A Secret whose keys become environment variables, such as AWS_ACCESS_KEY_ID and AWS_REGION.
  storageSecret: ""
  # A ServiceAccount with a role for the bucket, instead of keys.
  serviceAccountName: ""
  # The volume, if there is no url.
  size: 32Gi
  storageClass: ""
  # A claim to use instead of a new volume, such as the one that another release has left.
  existingClaim: ""
  # The archive's folder on the volume. An archive belongs to one cluster, so a new cluster needs a new folder.
  folder: archive
  # How long restore points are kept, and the time between them. Only `starling archive keep` shortens the former.
  keep: 7d
  interval: 1s
  # A restricted ACL user that you have created, and a Secret with its `password`. If empty, the archiver uses the
  # clients' password.
  user: ""
  userSecret: ""
  # The volume source for $TMPDIR, such as {ephemeral: ...}. If empty, it is an emptyDir.
  temporaryVolume: {}
  # `starling restore` or `starling archive verify` in this pod also needs the memory of one shard.
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  podAnnotations: {}
  podLabels: {}

# The Job that runs `starling scale` during an install, upgrade or rollback.
scaleJob:
  # How long the Job waits for the cluster. Helm's own --timeout applies too.
  timeoutSeconds: 86400
  resources:
    requests: {cpu: 50m, memory: 96Mi}
  podAnnotations: {}
  podLabels: {}

# The Job that runs before an upgrade or rollback. It has the resources, annotations and labels of scaleJob.
checkJob:
  # With true, a rolling update goes ahead even if it stops a shard's last live copy.
  allowDowntime: false
  # How long the Job can hold up a sync of Argo CD, where it also waits for the drain of a scale-down.
  timeoutSeconds: 600

podAnnotations: {}
podLabels: {}
# For files that directives name, such as an aclfile from a Secret.
extraVolumes: []
extraVolumeMounts: []

clusterDomain: cluster.local
# Replaces the name of all resources, which is RELEASE-starling, or RELEASE if that contains "starling".
fullnameOverride: ""
