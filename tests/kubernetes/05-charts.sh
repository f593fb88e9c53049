# What the charts render is the same each time, and wrong values are refused.
# shellcheck shell=bash

anchor=$(printf '0%.0s' {1..64})
render() { helm template rialto deploy/helm/rialto --kube-version 1.36 --set cluster=east --set-string "anchor=$anchor" "$@"; }
render_bridge() { helm template rialto-bridge deploy/helm/rialto-bridge --kube-version 1.36 "$@"; }
for time in 1 2; do
  render >"$work/render.$time"
  render_bridge --set advertise=bridge.example.net:7600 >"$work/render-bridge.$time"
done
cmp "$work/render.1" "$work/render.2"
cmp "$work/render-bridge.1" "$work/render-bridge.2"
expect 'listen: "0.0.0.0:9443"' render
expect 'listen: "[::]:9443"' render --set ipFamily=IPv6
expect 'listen: "0.0.0.0:7600"' render_bridge --set advertise=a:1
expect 'listen: "[::]:7600"' render_bridge --set advertise=a:1 --set ipFamily=IPv6
# Where pods of EKS and others have their addresses.
expect '"100.64.0.0/10"' render
expect 'nodeSelector: {"role":"edge"}' render --set gateway.nodeSelector.role=edge
expect 'nodeSelector: {"role":"edge"}' render_bridge --set advertise=a:1 --set nodeSelector.role=edge
expect 'tolerations: [{"key":"edge"}]' render --set 'gateway.tolerations[0].key=edge'
expect 'affinity: {"nodeAffinity":{}}' render --set-json 'dns.affinity={"nodeAffinity":{}}'
expect 'priorityClassName: "high"' render --set agent.priorityClassName=high
[ "$(render --set dns.xds.enabled=true --set networkPolicy.enabled=true | grep -c 9911)" = 4 ]
expect 'kind: PodMonitor' render --set monitoring.podMonitor=true
expect 'kind: PodMonitor' render_bridge --set advertise=a:1 --set monitoring.podMonitor=true
[ "$(render --set monitoring.annotations=true | grep -c prometheus.io/port)" = 3 ]
expect 'prometheus.io/port: "7602"' render_bridge --set advertise=a:1 --set monitoring.annotations=true
expect 'terminationGracePeriodSeconds: 365' render --set gateway.drainSeconds=60
# As `helm upgrade --reuse-values` has it from a chart without the value.
expect 'drainTimeMax: 25s' render --set gateway.drainSeconds=null
expect 'endpoint: "http://collector:4317"' render --set gateway.otlp.endpoint=http://collector:4317
expect 'headersFile: /var/run/rialto-otlp/headers' render \
  --set gateway.otlp.endpoint=http://collector:4317 --set gateway.otlp.headersSecret=collector
expect 'traceShare: 0' render \
  --set gateway.otlp.endpoint=http://collector:4317 --set gateway.traceShare=0
expect 'traceShare: 0.05' render \
  --set gateway.otlp.endpoint=http://collector:4317 --set gateway.traceShare=0.05
expect 'set the collector' render --set gateway.traceShare=0.1
expect "endpoint" render --set gateway.otlp.endpoint=collector:4317
[ "$(render --set certificateGrace=0s | grep -c 'certificateGrace: "0s"')" = 3 ]
expect 'callerGrace: "5m"' render --set gateway.callerGrace=5m
expect "mode" render --set mode=Rule
expect "additional properties 'gatway' not allowed" render --set gatway.replicas=2
expect 'url: http://prometheus:9090' render_bridge --set advertise=a:1 \
  --set settings.prometheus.url=http://prometheus:9090
expect 'secretName: "monitoring"' render_bridge --set advertise=a:1 --set settingsSecret=monitoring
expect "advertise" render_bridge
expect 'replicas: 1' render_bridge --set advertise=a:1
expect 'replicas: 3' render_bridge --set advertise=a:1 --set adminTokenSecret=admin
expect 'kind: CronJob' render_bridge --set advertise=a:1 --set adminTokenSecret=admin
expect 'several nodes need a Secret' render_bridge --set advertise=a:1 --set replicas=3
expect 'host: "rialto.example.net"' render_bridge --set advertise=a:1 --set api.ingress.host=rialto.example.net
expect "rialto@sha256:$anchor" render --set "image.digest=sha256:$anchor"
expect 'nodePort: 30001' render --set gateway.service.nodePort=30000
expect 'externalTrafficPolicy: Local' render --set gateway.service.type=NodePort,gateway.service.externalTrafficPolicy=null
expect 'externalTrafficPolicy: Cluster' render --set gateway.service.externalTrafficPolicy=Cluster
expect 'edge.secretNamespaces' render --set edge.enabled=true,edge.copyImagePullSecrets=true
expect 'loadBalancerIP: "10.0.0.9"' render --set 'gateway.service.perGateway[0].loadBalancerIP=10.0.0.9'
expect 'outboundOnly: true' render --set gateway.outboundOnly=true
[ "$(render --set gateway.outboundOnly=true | grep -c 'type: LoadBalancer')" = 0 ]
[ "$(render --set proxySecret=proxy | grep -c 'name: RIALTO_PROXY')" = 3 ]
# As `helm upgrade --reuse-values` has it from a chart without the values.
[ "$(render --set crds.policies=null | grep -c 'helm.sh/resource-policy: keep')" = \
  "$(grep -c '^kind: CustomResourceDefinition' deploy/helm/rialto/files/policy-crds.yaml)" ]
expect 'aggregate-to-admin' render --set rbac=null
# The API server accepts what every option renders. It has the CRDs already.
render --set crds.policies=false,networkPolicy.enabled=true,dns.podLabels.team=platform,agent.podAnnotations.a=b \
  --set 'gateway.service.loadBalancerSourceRanges={10.0.0.0/8}' --namespace default |
  k "$EAST" create --dry-run=server -f - >/dev/null
render_bridge --set advertise=a:1,adminTokenSecret=admin,networkPolicy.enabled=true \
  --set api.tlsSecret=tls,api.ingress.host=rialto.example.net --namespace default |
  k "$EAST" create --dry-run=server -f - >/dev/null
expect "storage" render_bridge --set advertise=a:1 --set storage.size=big
step "both charts render the same bytes twice, and refuse wrong values"
