image:
  # Repository of the operator's image.
  repository: localhost/rocketmq
  # Image tag; `latest` is not allowed. If empty, the chart's `appVersion` is used.
  tag: ""
  # Image digest (`sha256:…`). It takes precedence over the tag.
  digest: ""
  # Image pull policy.
  pullPolicy: IfNotPresent
  # Names of image pull Secrets in the release's namespace.
  pullSecrets: []

operandImage:
  # Image repository for clusters that do not set their own; the tag is the cluster's version.
  # If empty, the operator's repository is used.
  repository: ""

watch:
  # Which namespaces the operator watches.
  # `own`: the release's namespace, with a Role.
  # `namespaces`: those in `watch.namespaces`, with a Role in each.
  # `all`: every namespace, with a ClusterRole.
  mode: own
  # Namespaces to watch when `watch.mode` is `namespaces`.
  namespaces: []
  # Namespaces of teams, whose topics and users may name a watched cluster. Mode `all` needs no list.
  teams: []

# Number of operator pods. One holds the Lease and reconciles; the others are on standby.
replicas: 2

# Who chooses the user and group ids of all pods. Changing it restarts every cluster's pods.
# `fixed`: they run as 65532.
# `platform`: they name no ids, as OpenShift's `restricted-v2` requires.
# `auto`: `platform` for a new release on OpenShift, otherwise `fixed`.
userIds: auto

rbac:
  # Whether to create the roles and their bindings. In the modes `own` and `namespaces`, the only
  # cluster-wide permissions are those of `rbac.readStorageClasses`, `rbac.readNodes`, `rbac.retainVolumes`,
  # `rbac.releaseNamespaces` and `watch.teams`.
  create: true
  # Whether the operator may read StorageClasses, to check that a volume can be expanded before it
  # tries.
  readStorageClasses: true
  # Whether the operator may read Nodes and PersistentVolumes, to move masters off a node before it is
  # drained and to replace members on lost nodes. Without this, a master hands over when it is evicted.
  # It also covers the PriorityClasses and RuntimeClasses that pods name.
  readNodes: true
  # Whether the operator may also patch PersistentVolumes, to keep the old volume of a broker that has
  # moved. It needs `rbac.readNodes`. Without it, a move needs `brokers.storage.retainPolicy: Delete`.
  retainVolumes: true
  # Whether, in the mode `namespaces`, the operator may list its kinds everywhere and remove its finalizers after its
  # Role is gone. Without this, a watched namespace that is deleted with a cluster in it stays `Terminating`.
  # It is off if `rbac.readStorageClasses` and `rbac.readNodes` both are.
  releaseNamespaces: true
  # Whether the operator may manage Users and get, create and update Secrets in the watched
  # namespaces. Without this, clusters have no internal TLS and cannot use `spec.security`.
  security: true

serviceAccount:
  # Whether to create the operator's ServiceAccount.
  create: true
  # Name of the ServiceAccount. If empty, it is derived from the release name.
  name: ""
  # Annotations for the ServiceAccount.
  annotations: {}

log:
  # Log level: `error`, `warn`, `info`, `debug`, or `tracing` directives such as `rmq_operator=debug`.
  level: info
  # Log format: `json` or `text`.
  format: json

# Additional arguments for `rocketmq operator`.
extraArgs: []

# Resource requests and limits of the operator container.
resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 256Mi

# Additional labels for the operator pods.
podLabels: {}
# Additional annotations for the operator pods.
podAnnotations: {}
# Node selector of the operator pods.
nodeSelector: {}
# Tolerations of the operator pods.
tolerations: []
# Affinity of the operator pods.
affinity: {}
# Name of the PriorityClass of the operator pods.
priorityClassName: ""

pdb:
  # Whether to create a PodDisruptionBudget that allows one operator pod to be evicted at a time.
  enabled: true

networkPolicy:
  # Whether to create a NetworkPolicy that allows ingress only to the health and metrics port.
  enabled: true
  # Peers that may connect to that port, as items of a NetworkPolicy's `from`. If empty, all sources
  # are allowed.
  metricsFrom: []

monitoring:
  tls:
    # Name of a Secret with `tls.crt`, `tls.key` and, for the PodMonitor, `ca.crt`. If set, the
    # operator serves `/metrics` only over HTTPS. Probes stay on HTTP.
    secretName: ""
    # Name that Prometheus expects in the certificate. If empty, it is that of the operator's
    # Service, `NAME.NAMESPACE.svc`.
    serverName: ""
  podMonitor:
    # Whether to create a PodMonitor for the Prometheus Operator.
    enabled: false
    # Scrape interval.
    interval: 30s
    # Labels for the PodMonitor, by which Prometheus selects it.
    labels: {}
  dashboards:
    # Whether to create a ConfigMap with the Grafana dashboards.
    enabled: false
    # Namespace of the ConfigMap. If empty, the release's namespace is used.
    namespace: ""
    # Labels for the ConfigMap, by which Grafana's sidecar selects it.
    labels: {grafana_dashboard: "1"}
    # Annotations for the ConfigMap, such as the one that names a Grafana folder.
    annotations: {}

# Replaces the chart name in the names of the chart's objects.
nameOverride: ""
# Replaces the whole generated name of the chart's objects.
fullnameOverride: ""
