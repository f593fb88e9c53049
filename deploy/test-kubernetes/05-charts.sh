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
expect 'kind: PodMonitor' render --set monitoring.podMonitor=true
expect 'kind: PodMonitor' render_bridge --set advertise=a:1 --set monitoring.podMonitor=true
[ "$(render --set monitoring.annotations=true | grep -c prometheus.io/port)" = 3 ]
expect 'prometheus.io/port: "7602"' render_bridge --set advertise=a:1 --set monitoring.annotations=true
expect 'terminationGracePeriodSeconds: 70' render --set gateway.drainSeconds=60
# As `helm upgrade --reuse-values` has it from a chart without the value.
expect 'drainTimeMax: 25s' render --set gateway.drainSeconds=null
expect 'endpoint: "http://collector:4317"' render --set gateway.otlp.endpoint=http://collector:4317
expect 'headersFile: /var/run/rialto-otlp/headers' render \
  --set gateway.otlp.endpoint=http://collector:4317 --set gateway.otlp.headersSecret=collector
expect 'traceShare: 0' render \
  --set gateway.otlp.endpoint=http://collector:4317 --set gateway.traceShare=0
expect 'traceShare: 0.05' render \
  --set gateway.otlp.endpoint=http://collector:4317 --set gateway.traceShare=0.05
expect 'state the collector' render --set gateway.traceShare=0.1
expect "endpoint" render --set gateway.otlp.endpoint=collector:4317
[ "$(render --set certificateGrace=0s | grep -c 'certificateGrace: "0s"')" = 3 ]
expect "mode" render --set mode=Rule
expect "additional properties 'gatway' not allowed" render --set gatway.replicas=2
expect 'url: http://prometheus:9090' render_bridge --set advertise=a:1 \
  --set settings.prometheus.url=http://prometheus:9090
expect 'secretName: "monitoring"' render_bridge --set advertise=a:1 --set settingsSecret=monitoring
expect "advertise" render_bridge
expect "storage" render_bridge --set advertise=a:1 --set storage.size=big
step "both charts render the same bytes twice, and refuse wrong values"
