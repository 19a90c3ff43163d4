# docs/operating/kubernetes.md explains these values.

# The number of nodes. Before you lower it, decommission the nodes with the highest numbers; the upgrade fails otherwise.
replicas: 3

# The name of the StatefulSet and of the clients' Service. Never change it later: the claims and addresses go by it.
fullnameOverride: ""
commonLabels: {}  # For all objects and pods.

image:
  repository: cairn  # Build it from deploy/Dockerfile, and push it to a registry of yours.
  tag: ""            # The default is the chart's appVersion.
  pullPolicy: IfNotPresent
  pullSecrets: []    # Names of Secrets.

# Required: the name of an existing Secret with the keys password, peer-secret and token.
existingSecret: ""

# Further keys of docs/operating/configuration.md, nested or with dots. Quote the words on, off, yes and no.
config: {}
# Further variables of the nodes, as in a container's `env`.
extraEnv: []

# The volume of each node. A plain upgrade cannot change these values; the manual has the steps for a larger size.
storage:
  size: 10Gi
  className: ""  # The default is the cluster's default class.

# A node's memory.budget is three quarters of the memory limit. A processor limit would make it pause.
resources:
  requests:
    cpu: "1"
    memory: 2Gi
  limits:
    memory: 2Gi

service:
  type: ClusterIP
  annotations: {}
  publishAdmin: false  # true: a LoadBalancer also has the admin API, on port 8379.
clusterDomain: cluster.local
# Further names by which clients and people reach the Service. They go into admin.hosts and into the Certificate.
extraHosts: []

tls:
  enabled: false
  secretName: ""   # A Secret with tls.crt, tls.key and ca.crt. The default is the name of the StatefulSet with "-tls".
  issuerRef: {}    # With an issuer, such as {name: my-ca, kind: ClusterIssuer}, cert-manager fills that Secret.
  peer: require    # peer.tls. A running cluster takes the steps accept, dial and require, one upgrade for each.
  admin: require   # admin.tls.

users:
  secretName: ""  # A Secret with the key users.acl, which a Job imports after each install and upgrade.

backup:
  stores: []             # Buckets of S3, such as main=https://s3.example.com/bucket/cairn.
  credentialsSecret: ""  # A Secret with the key credentials. Required with stores.
  keySecret: ""          # A Secret with the key backup.key, which encrypts the backups.
  caSecret: ""           # A Secret with the key ca.crt, for a store with a private authority.
  schedule:              # Of the first store. A Job sets it after each install and upgrade.
    every: ""            # Such as 6h. "off" ends the schedule, and "" leaves it as it is.
    at: ""               # A time of day with its zone, such as "02:30Z".
    keepLast: 0
    keepFor: ""          # Such as 30d.
    beforeFlush: false   # true: FLUSHALL, FLUSHDB and the deletion of a keyspace wait for a backup.

# true: no two pods share a host. false: they do so if they must.
onePodPerHost: true
# ScheduleAnyway or DoNotSchedule: what happens to a pod that would make the zones uneven.
unevenZones: ScheduleAnyway
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# As in a pod. A podAntiAffinity here takes the place of the one that onePodPerHost chooses.
affinity: {}

# The nodes never call Kubernetes, so no token is mounted.
serviceAccount:
  create: false
  name: ""  # The default is the name of the StatefulSet with `create`, and else the namespace's default account.
  annotations: {}

# true: the pods name no user or group, because the cluster assigns them, as OpenShift does.
assignedIds: false
# Further fields of the pods' securityContext, or other values for those of the chart.
podSecurityContext: {}

# A PodMonitor, by which the Prometheus Operator scrapes every node.
podMonitor:
  enabled: false
  interval: 15s
  labels: {}       # Those that your Prometheus selects its PodMonitors by.
  tokenSecret: ""  # Required: a Secret whose key token has what `cairnd urls metrics-token` prints in a pod.

sentinel:
  enabled: false  # true: every pod has a Sentinel port, 26379.

# A pod that is deleted serves for so long before it gets SIGTERM, while the Service stops sending new connections to it.
shutdownDelaySeconds: 5
