# What `rialto join kubernetes NAME` fills in.
# The cluster's name in the federation.
cluster: ""
# SHA-256 of the cluster's issuer certificate, in hex: gateways and DNS proxies know the agent by it.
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
  pullPolicy: IfNotPresent
imagePullSecrets: []

# What is logged: a level, or directives such as `info,rialto_gateway=debug`.
log: info

agent:
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 512Mi}

gateway:
  # With two, calls go on while one is replaced.
  replicas: 2
  # Each gateway has a Service of its own, by which the gateways of other clusters reach it over UDP.
  service:
    type: LoadBalancer
    port: 9443
    annotations: {}
  # Where the platform assigns no address: `HOST:PORT` of each gateway, in order.
  advertise: []
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 1Gi}

dns:
  replicas: 2
  # Who is answered: the ranges of the pods. Others get REFUSED.
  clients: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, "fc00::/7"]
  resources:
    requests: {cpu: 20m, memory: 32Mi}
    limits: {memory: 256Mi}
