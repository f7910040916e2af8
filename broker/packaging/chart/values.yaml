image:
  # Where you pushed the image of `broker/packaging/build image`. A release's chart has its own.
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of brokers. A pod's ordinal is its node.id.
replicas: 3
# The first 1, 3 or 5 brokers are also the controllers. Fixed at installation.
voters: 3
# Fixed at installation. If empty, the voters choose one, and later brokers learn it from them.
clusterId: ""
# Before lowering `replicas`, run `ringlane cluster decommission ID` and list the ids here.
decommissioned: []

# Threads per broker. The default is the whole CPUs of the request. 0 gives one for each core.
shards: null
resources:
  requests: {cpu: 2, memory: 2Gi}
  limits: {memory: 2Gi}

# Fixed at installation. The volumes outlive the release.
storage:
  # How many volumes each broker has. Each is a log directory, of the size below.
  volumes: 1
  size: 100Gi
  className: ""

# Further broker settings, such as `log.retention.hours: 72`. They go into a ConfigMap, so refer to
# secrets as ${env:NAME}, with extraEnv.
config: {}

# Topics and users by name, each with the `spec` of Strimzi's KafkaTopic or KafkaUser. A Job runs
# `ringlane apply` with them after each installation and upgrade. For example:
#   topics: {orders: {partitions: 12, config: {retention.ms: 86400000}}}
topics: {}
# A SCRAM user's password is in the Secret of its secretKeyRef: by default the user's name, with the
# key `password`.
users: {}
# Name prefixes. Topics and users that have one, and were listed above but no longer are, are
# deleted. A rollback deletes nothing.
prune: []
# Also delete those that were never listed, such as the topics that applications create.
pruneUnmanaged: false

rack:
  # Take broker.rack from a label of the pod's node. This adds a ClusterRole that may get nodes.
  enabled: false
  nodeLabel: topology.kubernetes.io/zone

tls:
  # A Secret with tls.crt, tls.key and ca.crt. Turns on TLS for all listeners.
  secretName: ""
  # An entry of that Secret with both key and chain in PEM. With it, a renewal needs no restart.
  keystoreKey: ""

auth:
  # A Secret with admin-password and node-password. Turns on SCRAM logins and ACLs.
  secretName: ""

external:
  # One more listener, and a Service for each broker.
  enabled: false
  # NodePort or LoadBalancer.
  type: NodePort
  # The advertised host, in which {id} is the broker's id. With NodePort the default is the node's IP.
  host: ""
  # With NodePort: the port of broker 0. The others follow it.
  firstNodePort: 31090
  # For each Service. {id} is replaced here, too.
  annotations: {}
  loadBalancerSourceRanges: []
  # Needed to expose a cluster without auth.secretName.
  allowAnonymous: false

upgrade:
  # Refuse `helm upgrade` unless the new settings are valid, the cluster is healthy, and the brokers
  # that it removes are empty.
  check: true
  # With OnDelete, a Job replaces the pods through `ringlane cluster restart`, sick ones first. With
  # RollingUpdate, and with one voter, the StatefulSet replaces them from the highest ordinal down.
  strategy: OnDelete
  # If false, that Job refuses to stop a broker that a partition needs, such as its only replica.
  allowOutage: true
  # How long a ready pod delays its shutdown while the cluster is not healthy.
  waitSeconds: 120
  # With OnDelete, `helm --wait` and Argo CD see the brokers' state only through one idle pod, which
  # starts once all of them are up to date and ready.
  readyPod: true

# Workers that load topics into Iceberg tables. They run if `config` has settings, which are those
# of `ringlane-iceberg run --config`.
iceberg:
  config: {}
  replicas: 1
  resources:
    requests: {cpu: 500m, memory: 256Mi}
    limits: {memory: 512Mi}
  # For secrets, which `config` can name through a config provider, and for AWS_* variables.
  envFrom: []
  # For example one that has a role of the cloud.
  serviceAccountName: ""

# Admit only the brokers to the controller and inter-broker ports.
networkPolicy: true

# For the Prometheus Operator. With `auth`, it gets a user that may only read the metrics.
podMonitor:
  enabled: false
  labels: {}
# The alerts. They cover every cluster of a Prometheus, so enable them in one release.
prometheusRule:
  enabled: false
  labels: {}

# Never put two brokers on one node. If false, the scheduler only avoids it.
onePerNode: true
# Of the brokers. The rule of onePerNode is added to it.
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# For the pods of the Jobs, for example to turn a service mesh's sidecar off.
jobPodLabels: {}
jobPodAnnotations: {}
serviceAccountAnnotations: {}
clusterDomain: cluster.local

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  # If the runtime's profile blocks io_uring, the broker uses epoll.
  seccompProfile: {type: RuntimeDefault}

extraEnv: []
extraVolumes: []
extraVolumeMounts: []
# More ports for the client Service and the network policy, each with `name` and `port`.
extraPorts: []
