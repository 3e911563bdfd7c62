# Nodes. New ones join by themselves. If you lower it, Helm and Argo CD have the last ones leave
# the cluster before their pods are deleted. kubectl scale does not.
replicas: 3

# Nodes that create the cluster. helm upgrade refuses to change it.
initialReplicas: 3

# With existing, a pod with a new volume never founds a cluster. helm upgrade sets that by itself
# once a pod has been ready. With Argo CD or plain manifests, set it after the first start.
initialClusterState: ""

# How long a deleted pod goes on serving while a shard would have no majority without it.
stopWaitSeconds: 86400

# Upgrade although pods are down or can't be asked. Do not lower replicas meanwhile.
unsafeSkipPrepare: false

image:
  repository: miruvor
  tag: ""            # by default the version of the chart
  pullPolicy: IfNotPresent
  pullSecrets: []    # names of secrets

# More settings of miruvor start, such as
#   auto-compaction-retention: 1h
settings: {}

# Without a secret, whoever reaches a port can read and change everything.
tls:
  # A secret with tls.crt, tls.key and ca.crt, as cert-manager makes it. The certificate is for
  # both servers and clients, and has the names
  #   *.miruvor-peers.NAMESPACE.svc, miruvor.NAMESPACE.svc and localhost
  secret: ""
  # Refuse clients without a certificate of ca.crt.
  clientCertRequired: true

# If the cluster has users: a secret with MIRUVOR_USER and MIRUVOR_PASSWORD of an administrator.
# Each upgrade needs it, to check the nodes and to remove some.
adminSecret: ""

# Backups of the whole cluster, which one of the nodes makes.
backup:
  to: ""             # s3://BUCKET/PREFIX; empty is none
  every: 1h
  keep: 7d
  # A secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and AWS_REGION if that is needed.
  secret: ""
  # A cloud's role in place of keys: web-identity, container or instance. See serviceAccount.
  credentials: ""
  # A public age key, or a list of them.
  encryptTo: ""

# The service account of the nodes, for backup.credentials. By default the namespace's.
serviceAccount:
  create: false
  name: ""           # with create, by default that of the StatefulSet
  annotations: {}    # such as eks.amazonaws.com/role-arn

# The backup that a new cluster begins with: s3://BUCKET/PREFIX/NAME, with the credentials of
# backup. Nodes that have data make no use of it, and none does once the cluster is existing.
restore: ""
# If that backup is encrypted: a secret with the private age key as backup.key.
restoreKeySecret: ""
# How far above the backup's revision the cluster begins. auto is above all that clients have seen.
restoreBump: auto

# An etcd or a Miruvor that a new cluster follows until miruvor promote.
follow:
  endpoints: []      # its client URLs
  tlsSecret: ""      # a secret with its ca.crt, and a client's tls.crt and tls.key
  clientCert: true   # false if that has only ca.crt
  userSecret: ""     # a secret with MIRUVOR_FOLLOW_USER, which is name:password

storage:
  size: 10Gi
  className: ""      # by default that of the Kubernetes cluster

# If you set cache-bytes, add twice its size to the memory.
resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 1Gi

# Whether two nodes may share a machine or a zone if there are not enough: ScheduleAnyway,
# or DoNotSchedule.
spread:
  machines: ScheduleAnyway
  zones: ScheduleAnyway
  # Before Kubernetes 1.35 pods have no zone label, and the chart refuses more pods than a shard
  # has replicas. Set this if there is one zone, or if a webhook of yours adds the label.
  skipZoneCheck: false

# The service for clients. LoadBalancer and NodePort let clients outside the Kubernetes
# cluster in, so they need tls.secret or allowPlaintext.
service:
  type: ClusterIP
  allowPlaintext: false
  annotations: {}

networkPolicy:
  enabled: true
  # Who may reach the client port, as in spec.ingress.from of a NetworkPolicy; by default all.
  clients: []

# For the operator of Prometheus.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# For helm template --show-only templates/compose.yaml: a file for Docker Compose, of replicas,
# initialReplicas, image, settings and backup.
compose: false

annotations: {}      # of the pods
labels: {}           # of the pods
nodeSelector: {}
affinity: {}
tolerations: []
priorityClassName: ""
