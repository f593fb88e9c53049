# The HOST:PORT at which agents, gateways and DNS proxies in every cluster reach the control plane:
# the Service's external address, or a DNS name for it. It is advertised to all of them, so change
# it only while an address that they already know keeps working.
advertise: ""

# A Secret in the release's namespace with the administrator token under the key `token`: at least
# 32 random characters. Nodes need it to form the Raft group, and backups need it to sign in.
# Without it there is a single node, which generates a token and logs it at its first start.
adminTokenSecret: ""
# Control plane nodes: 1, 3 or 5. By default 3 with `adminTokenSecret`, and 1 without.
replicas: null
# Whether the first node creates a new federation when its volume is empty and no other node
# responds. Set it to false after the first installation.
bootstrap: true

# The REST API and the web UI, over TLS on port 7443 of the Service RELEASE-api.
api:
  # A Secret of type kubernetes.io/tls for the host name that browsers use.
  tlsSecret: ""
  ingress:
    # The host name; empty for no Ingress. The controller must connect to the pods over HTTPS.
    host: ""
    className: ""
    annotations: {}

# Single sign-on by OpenID Connect (docs/tasks/single-sign-on.md). Other settings of `oidc` in
# docs/reference/configuration.md, such as `scopes` and `groupsClaim`, can be added here.
oidc:
  # The provider's URL; empty for no single sign-on.
  issuer: ""
  clientId: ""
  # A Secret in the release's namespace with the client secret under the key `clientSecret`.
  existingSecret: ""
  # A ConfigMap with the provider's CA certificates under the key `ca.crt`; by default, the image's.
  caConfigMap: ""
  # The address at which browsers reach the web UI. Defaults to https:// and `api.ingress.host`.
  externalUrl: ""

# A Secret whose key `url` names the HTTP proxy through which the nodes reach the provider.
proxySecret: ""

# Backups to a separate volume; they need `adminTokenSecret`. Backups contain the keys of all CAs.
# The PersistentVolumeClaim is kept when the release is uninstalled.
backup:
  enabled: true
  schedule: "17 * * * *"
  keep: 48
  size: 2Gi
  className: ""
  # An existing PersistentVolumeClaim to use instead of creating one.
  existingClaim: ""
  # A backup file on that volume. With `replicas: 1`, a node with an empty volume restores from it.
  restore: ""

image:
  repository: rialto
  # Defaults to the chart's appVersion.
  tag: ""
  # `sha256:…`; overrides the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The pods' IP family, IPv4 or IPv6. Detected from the cluster by default; set it when you render
# the chart without access to the cluster.
ipFamily: ""

# A log level, or directives such as `info,rialto_bridge=debug`.
log: info

# Extra node configuration (docs/reference/configuration.md): `federationName`, `auditLog`, `otlp`,
# `prometheus`, `certificateLifetime` and `certificateGrace`. Only /var/lib/rialto is writable.
settings: {}
# A Secret in the release's namespace that is mounted at /run/rialto-secret, for `headersFile` and
# `caFile` in `settings`.
settingsSecret: ""

# Must be TCP passthrough. Components verify each other's certificates, by identity rather than host
# name, so nothing in between may terminate TLS.
service:
  type: LoadBalancer
  port: 7600
  # If the platform supports choosing one.
  loadBalancerIP: ""
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  nodePort: null
  annotations: {}

# Holds the Raft log, snapshots and sealed keys. The claim is kept when the release is uninstalled.
storage:
  size: 2Gi
  # Defaults to the cluster's default StorageClass.
  className: ""

resources:
  requests: {cpu: 100m, memory: 128Mi}
  limits: {memory: 1Gi}

# Pod scheduling. Without an `affinity`, the pods prefer different hosts and zones.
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
  # Extra egress rules, for the identity provider, or a collector or Prometheus server.
  extraEgress: []

# How Prometheus discovers the control plane's metrics. deploy/prometheus/ has alerts and
# dashboards.
monitoring:
  # Create a PodMonitor. Requires the Prometheus Operator's CRDs.
  podMonitor: false
  # Labels that match the operator's `podMonitorSelector`, such as `release: prometheus`.
  labels: {}
  # Add `prometheus.io/scrape` and related annotations to the pods.
  annotations: false
