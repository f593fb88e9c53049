# `rialto join kubernetes NAME` fills in the first values.
# The cluster's name in the federation.
cluster: ""
# The SHA-256 fingerprint of the cluster's CA certificate, in hex. Gateways and DNS proxies use it
# to verify the agent. Optional: without it they wait until the agent has joined, and read the CA
# from its Secret.
anchor: ""
# The single-use join token for the first installation. It is stored in a Secret. The identity that
# the agent gets for it is stored in another Secret, so upgrades need no token.
joinToken: ""
# Alternatively, a Secret in the release's namespace with the token under the key `token`.
joinTokenSecret: ""

# An HTTP proxy for connections to the control plane and other clusters: `http://HOST:PORT`.
proxy: ""
# Alternatively, a Secret in the release's namespace with the proxy's URL under the key `url`. Use
# it for a URL with a password.
proxySecret: ""

# Observe: report everything, write nothing. Control: also create a Service for each service that
# other clusters export, so that pods can reach it.
mode: Control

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

# How long expired certificates are still trusted while the control plane is down: `168h` by
# default, `0s` to disable. Use the same value across the federation.
certificateGrace: ""

# A log level, or directives such as `info,rialto_gateway=debug`.
log: info

crds:
  # Use with `--skip-crds`: installs the Multi-Cluster Services API's CRDs only if they are missing,
  # and leaves existing ones alone. They are kept after an uninstall.
  ifMissing: false
  # Installs and upgrades the CRDs of the policies, ServiceAlias and ExternalService, unless
  # something else installed them. They are kept after an uninstall.
  policies: true

rbac:
  # Adds the policy kinds to Kubernetes' roles: `view` reads them, `edit` writes FailoverPolicies,
  # TrafficPolicies and ServiceSubsets, and only `admin` writes AccessPolicies.
  aggregate: true
  # Lets the agent create, change and delete Services in all namespaces. A ServiceAlias with
  # `clusterLocal: true` needs it only where the cluster has no Service of that name.
  createServices: false
  # Lets the agent read, create, change and delete NetworkPolicies in all namespaces. An export with
  # `directAccess: Deny` needs it.
  networkPolicies: false

# Each component also takes `nodeSelector`, `tolerations`, `affinity`, `priorityClassName`,
# `topologySpreadConstraints`, `podLabels`, `podAnnotations`, `podSecurityContext` and
# `securityContext`. The last two replace the defaults, which meet Pod Security `restricted` as user
# 65532. On OpenShift use `podSecurityContext: {runAsNonRoot: true, seccompProfile: {type:
# RuntimeDefault}}`.
agent:
  # The second replica is a standby. It takes over within 20 seconds if the first one's host is lost.
  replicas: 2
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 512Mi}

gateway:
  # With two replicas, traffic keeps flowing while one is replaced.
  replicas: 2
  # For a cluster that nobody can dial: its gateways only dial out, and need no Service of their own.
  outboundOnly: false
  # Saves each new TCP connection without TLS a round trip. One that opens just as the other
  # cluster's gateway dies or stalls is then reset instead of failing over.
  earlyData: false
  # How long a pod's address identifies it while no agent is connected; empty for 45s. After that,
  # policies that name callers refuse new connections, because the address may have a new owner.
  callerGrace: ""
  # Each gateway has its own Service, through which gateways in other clusters reach it.
  service:
    type: LoadBalancer
    port: 9443
    # Whether to expose the port over TCP as well, the only transport that works where UDP is
    # blocked. On by default, except for load balancers, because not all of them support both
    # protocols.
    # tcp: true
    annotations: {}
    loadBalancerClass: ""
    loadBalancerSourceRanges: []
    # Local: only the gateway's own node accepts its traffic. Cluster: every node does.
    externalTrafficPolicy: Local
    # The first gateway's node port; the others count up from it.
    nodePort: null
    # `loadBalancerIP`, `nodePort` and `annotations` of each gateway, in order.
    perGateway: []
  # If the platform assigns no address: the `HOST:PORT` of each gateway, in order. Without it, a
  # NodePort gateway has the address of its node.
  advertise: []
  # Worker threads, 1 to 12; null for one per core that the container may use.
  workers: null
  # The total buffer memory of all flows; null for a quarter of the memory limit.
  memoryBudgetBytes: null
  # Limits on UDP flows in each worker: flowsPerClientMax, outboundFlowsMax, inboundFlowsMax.
  udp: {}
  # HTTP limits, as in the gateway's configuration: for example {http2: {streamsMax: 1000}}.
  http: {}
  # Where gateways may fetch the modules of WebAssembly filters.
  wasmModules:
    # Origins such as `http://files.tools.svc:8080`; null for every domain name on port 443.
    allowedOrigins: null
  # Where gateways may fetch the `jwksUri` of AccessPolicies.
  jwks:
    # Origins such as `https://id.example:8443`; null for every domain name on port 443.
    allowedOrigins: null
    # A ConfigMap in the release's namespace with the CA certificates of these servers, in PEM
    # under the key `ca.crt`; empty for the public CAs that browsers trust.
    caConfigMap: ""
  # `stdout`, `off`, or `otlp` to send it to the collector below.
  accessLog: stdout
  # The OTLP collector for traces. Also takes `protocol`, `pathPrefix` and `compression`.
  otlp:
    # `http://HOST:4317`, or `https` for TLS; empty to disable.
    endpoint: ""
    # A Secret in the release's namespace with the headers to send to the collector, as lines of
    # `NAME: VALUE` under the key `headers`.
    headersSecret: ""
    # A ConfigMap in the release's namespace with the CA certificates for an `https` collector, in
    # PEM under the key `ca.crt`; empty for the public CAs that browsers trust.
    caConfigMap: ""
  # The sampling rate, from 0 to 1, for requests that arrive without a trace context. Failed
  # requests are always sampled. null disables tracing.
  traceShare: null
  # The maximum time that a terminating gateway keeps listening while Kubernetes moves its imports
  # to the other gateways, at about twenty a second. A DNS proxy waits as long for its turn.
  handoverSeconds: 300
  # How long a terminating gateway waits for open connections to finish.
  drainSeconds: 25
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 1Gi}

# Edge gateways: a Deployment and a Service for each Gateway of Rialto's GatewayClass. Needs Gateway
# API's CRDs. It lets the agent create Deployments, Services and ServiceAccounts in every namespace.
# Also takes `nodeSelector`, `tolerations`, `affinity`, `priorityClassName`, `podSecurityContext`
# and `securityContext`.
edge:
  enabled: false
  # The GatewayClass to create; empty for none.
  className: rialto
  # Pods of each Gateway; null in a values file leaves the number to an autoscaler.
  replicas: 2
  # A node drain evicts one pod of a Gateway at a time. Turn it off if you have your own budget.
  disruptionBudget: true
  # Fields of each Gateway's Service spec.
  service:
    type: LoadBalancer
  # The existing namespaces in which the agent may read and write Secrets, to check certificates and
  # to copy those that a ReferenceGrant shares. Other namespaces' Secrets are mounted unchecked.
  secretNamespaces: []
  # Copies `imagePullSecrets` for the Gateways in those namespaces, whose users can then read them.
  copyImagePullSecrets: false
  # Fields of the edge's configuration file: for example {workers: 2}.
  config: {}
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 1Gi}

dns:
  replicas: 2
  # A fixed address for the Service, from the cluster's Service range.
  clusterIP: ""
  # The client ranges that may query, normally the pod CIDRs. Other clients get REFUSED.
  clients: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10, "fc00::/7"]
  xds:
    # Serves xDS to Envoy and gRPC clients on port 9911 of the Service (docs/tasks/xds.md).
    enabled: false
    # The memory of all xDS streams; null for 128 MiB. Keep it at half of the memory limit.
    memoryBytes: null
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
  # Extra egress rules for the agent, which also connects to pods of imported headless services.
  extraEgress: []

# How Prometheus discovers the metrics of the agent, gateways and DNS proxies. deploy/prometheus/
# has alerts and dashboards.
monitoring:
  # Create a PodMonitor. Requires the Prometheus Operator's CRDs.
  podMonitor: false
  # Labels that match the operator's `podMonitorSelector`, such as `release: prometheus`.
  labels: {}
  # Add `prometheus.io/scrape` and related annotations to the pods.
  annotations: false

# TLS from gateways to endpoints (docs/tasks/backend-tls.md).
backendTls:
  # Lets the agent read BackendTLSPolicies, and ConfigMaps in every namespace. `edge.enabled` does too.
  enabled: false
  # A Secret in the release's namespace with `tls.crt` and `tls.key`, which gateways present.
  clientCertificateSecret: ""

# Mutual TLS from workloads to the gateways, on port 9444 of the Service RELEASE-gateway
# (docs/tasks/caller-certificates.md).
callerTls:
  # A Secret in the release's namespace with `tls.crt` and `tls.key`. Setting it opens the port.
  certificateSecret: ""
  # A ConfigMap there, and its key with the CAs of the workloads' certificates.
  caConfigMap: istio-ca-root-cert
  caKey: root-cert.pem
  trustDomain: cluster.local
  # For each SPIFFE ID of another form than Istio's, its `namespace` and `account`.
  identities: {}
