# HOST:PORT by which agents, gateways and DNS proxies of every cluster reach the bridge: what the
# platform gives to the Service, or a name that leads there. It is told to all of them; change it
# only together with an address that goes on working.
advertise: ""

image:
  repository: rialto
  # The chart's appVersion by default.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# What is logged: a level, or directives such as `info,rialto_bridge=debug`.
log: info

# TCP that is passed through: the parts verify each other's certificates, by identity and not by
# host name, so that nothing on the way may end TLS.
service:
  type: LoadBalancer
  port: 7600
  # Where the platform lets one choose.
  loadBalancerIP: ""
  annotations: {}

# The Raft log, snapshots and sealed keys. The claim stays when the release is uninstalled.
storage:
  size: 2Gi
  # The cluster's default class by default.
  className: ""

resources:
  requests: {cpu: 100m, memory: 128Mi}
  limits: {memory: 1Gi}
