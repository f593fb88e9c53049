# What `rialto join kubernetes NAME` fills in.
# The cluster's name in the federation.
cluster: ""
# SHA-256 of the cluster's issuer certificate, in hex: gateways and DNS proxies know the agent by it.
# Optional: without it they wait until the agent has joined, and read the CA from its Secret.
anchor: ""
# The one-use token of the first installation. It ends up in a Secret; the identity that it brings
# is kept in another one, so that an upgrade needs no token.
joinToken: ""
# Instead: a Secret of the release's namespace that has the token under the key `token`.
joinTokenSecret: ""

# Observe: show all, write nothing. Control: also make a Service for each service that other
# clusters export, by which pods reach it.
mode: Control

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

# How long certificates are believed after their end while the control plane is away: `168h` by
# default, `0s` for not at all. Alike in the whole federation.
certificateGrace: ""

# What is logged: a level, or directives such as `info,rialto_gateway=debug`.
log: info

crds:
  # With `--skip-crds`: install the CRDs of the Multi-Cluster Services API only where they are
  # missing, and leave alone those that somebody else installed. They stay after an uninstall.
  ifMissing: false

# Each component also takes `nodeSelector`, `tolerations`, `affinity`, `priorityClassName`,
# `topologySpreadConstraints`, `podLabels`, `podAnnotations`, `podSecurityContext` and
# `securityContext`. The last two replace the defaults, which meet Pod Security `restricted` as user
# 65532. On OpenShift use `podSecurityContext: {runAsNonRoot: true, seccompProfile: {type:
# RuntimeDefault}}`.
agent:
  # A second agent stands by, and takes over within 20 seconds when the first one's host is lost.
  replicas: 1
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 512Mi}

gateway:
  # With two, calls go on while one is replaced.
  replicas: 2
  # Each gateway has a Service of its own, by which the gateways of other clusters reach it.
  service:
    type: LoadBalancer
    port: 9443
    # Whether the port is open by TCP, too: where UDP is blocked nothing else gets through. By default
    # it is, but for load balancers, not all of which take both protocols.
    # tcp: true
    annotations: {}
    loadBalancerClass: ""
    loadBalancerSourceRanges: []
    # Of the first gateway; the next ones count up from it.
    nodePort: null
    # `loadBalancerIP`, `nodePort` and `annotations` of each gateway, in order.
    perGateway: []
  # Where the platform assigns no address: `HOST:PORT` of each gateway, in order.
  advertise: []
  # Threads that carry traffic, 1 to 12; null for as many as the container may use cores.
  workers: null
  # What the buffers of all flows may hold together; null for a quarter of the memory limit.
  memoryBudgetBytes: null
  # Limits on UDP flows in each worker: flowsPerClientMax, outboundFlowsMax, inboundFlowsMax.
  udp: {}
  # HTTP limits, as in the gateway's configuration: for example {http2: {streamsMax: 1000}}.
  http: {}
  # `stdout`, `off`, or `otlp`: to the collector below.
  accessLog: stdout
  # The collector of traces, by OTLP. Also takes `protocol`, `pathPrefix` and `compression`.
  otlp:
    # `http://HOST:4317`, or `https` for TLS; empty: none.
    endpoint: ""
    # A Secret of the release's namespace with what the collector asks to be sent under the key
    # `headers`, as lines of `NAME: VALUE`.
    headersSecret: ""
    # A ConfigMap of the release's namespace with who vouches for a collector with `https`, in PEM
    # under the key `ca.crt`; empty: the authorities that every browser believes.
    caConfigMap: ""
  # Of requests that come without a trace, how many begin one that is followed, from 0 to 1; what
  # fails always is. null: no traces.
  traceShare: null
  # For how long at most a gateway whose pod ends keeps listening while Kubernetes moves its imports
  # to the others, at about twenty a second.
  handoverSeconds: 300
  # For how long connections that are open may end by themselves when a gateway's pod ends.
  drainSeconds: 25
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 1Gi}

dns:
  replicas: 2
  # A fixed address for the Service, from the cluster's Service range.
  clusterIP: ""
  # Who is answered: the ranges of the pods. Others get REFUSED.
  clients: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10, "fc00::/7"]
  resources:
    requests: {cpu: 20m, memory: 32Mi}
    limits: {memory: 256Mi}

networkPolicy:
  enabled: false
  # The ports of `advertise` in the control plane's chart, and of the Kubernetes API server.
  controlPlanePorts: [7600]
  apiServerPorts: [443, 6443]
  # NetworkPolicy peers that may read metrics; empty for any pod of the cluster.
  monitoringFrom: []
  # Further egress rules for the agent, which also connects to pods of imported headless services.
  extraEgress: []

# How Prometheus finds the metrics of the agent, gateways and DNS proxies; deploy/prometheus/ has alerts and dashboards.
monitoring:
  # A PodMonitor, for the Prometheus operator, whose resources the cluster must know.
  podMonitor: false
  # What the operator's `podMonitorSelector` asks for, such as `release: prometheus`.
  labels: {}
  # `prometheus.io/scrape` and the like on the pods, for a Prometheus that goes by them.
  annotations: false
