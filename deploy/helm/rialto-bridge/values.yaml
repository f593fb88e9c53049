# HOST:PORT by which agents, gateways and DNS proxies of every cluster reach the bridge: what the
# platform gives to the Service, or a name that leads there. It is told to all of them; change it
# only together with an address that goes on working.
advertise: ""

# A Secret of the release's namespace with the administrator's token under the key `token`: at least
# 32 random characters. Nodes need it to form their group, and backups to sign in. Without it there
# is one node, which logs a token of its own at its first start.
adminTokenSecret: ""
# Control plane nodes: 1, 3 or 5. By default 3 with `adminTokenSecret`, and 1 without.
replicas: null
# Whether the first node founds a federation when its volume is empty and no other node answers.
# Set it to false after the first installation.
bootstrap: true

# The REST API and the web UI, over TLS on port 7443 of the Service RELEASE-api.
api:
  # A Secret of type kubernetes.io/tls for the host name that browsers use.
  tlsSecret: ""
  ingress:
    # The host name; empty for no Ingress. The controller must use HTTPS towards the pods.
    host: ""
    className: ""
    annotations: {}

# Backups to a volume of their own, once there is an `adminTokenSecret`. They hold the keys of all
# CAs. The claim stays when the release is uninstalled.
backup:
  enabled: true
  schedule: "17 * * * *"
  keep: 48
  size: 2Gi
  className: ""
  # Instead of a claim of the chart's own.
  existingClaim: ""
  # A file on that volume. With `replicas: 1`, a node with an empty volume begins from it.
  restore: ""

image:
  repository: rialto
  # The chart's appVersion by default.
  tag: ""
  # `sha256:…`; takes the place of the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# IPv4 or IPv6: which family pods have, by default as the cluster itself says. Set it where the
# chart is rendered without the cluster.
ipFamily: ""

# What is logged: a level, or directives such as `info,rialto_bridge=debug`.
log: info

# Further settings of the member, as docs/reference/configuration.md has them: `auditLog`, `otlp`,
# `prometheus`, `certificateLifetime` and `certificateGrace`. Files can be written in
# /var/lib/rialto alone.
settings: {}
# A Secret of the release's namespace whose keys are files in /run/rialto-secret, for the
# `headersFile` and `caFile` of these settings.
settingsSecret: ""

# TCP that is passed through: the parts verify each other's certificates, by identity and not by
# host name, so that nothing on the way may end TLS.
service:
  type: LoadBalancer
  port: 7600
  # Where the platform lets one choose.
  loadBalancerIP: ""
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  nodePort: null
  annotations: {}

# The Raft log, snapshots and sealed keys. The claim stays when the release is uninstalled.
storage:
  size: 2Gi
  # The cluster's default class by default.
  className: ""

resources:
  requests: {cpu: 100m, memory: 128Mi}
  limits: {memory: 1Gi}

# Where the pods may run. Without an `affinity` they prefer different hosts and zones.
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
topologySpreadConstraints: []
podLabels: {}
podAnnotations: {}
# Each replaces the default, which meets Pod Security `restricted` as user 65532. On OpenShift use
# `podSecurityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}`.
podSecurityContext: {}
securityContext: {}

networkPolicy:
  enabled: false
  # NetworkPolicy peers that may use the REST API, such as an Ingress controller; empty for any.
  apiFrom: []
  # Peers that may read metrics; empty for any pod of the cluster.
  monitoringFrom: []
  # Further egress rules, for a collector or a Prometheus in `settings`.
  extraEgress: []

# How Prometheus finds the metrics of the bridge; deploy/prometheus/ has alerts and dashboards.
monitoring:
  # A PodMonitor, for the Prometheus operator, whose resources the cluster must know.
  podMonitor: false
  # What the operator's `podMonitorSelector` asks for, such as `release: prometheus`.
  labels: {}
  # `prometheus.io/scrape` and the like on the pods, for a Prometheus that goes by them.
  annotations: false
