# Alerts of a federation, for `rule_files` of Prometheus.
# `severity: critical` is for what somebody has to get up for: calls fail, or soon nothing can be
# changed any more. `runbook` says what to do first; `rialto check` says the rest.
groups:
- name: rialto-traffic
  rules:
  - alert: RialtoRequestsFail
    expr: |
      sum by (service) (rate(rialto_gateway_requests_total{result="error"}[5m]))
        / sum by (service) (rate(rialto_gateway_requests_total[5m])) > 0.05
      and sum by (service) (increase(rialto_gateway_requests_total[5m])) > 100
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.service }} fail"
      runbook: "`rialto describe service {{ $labels.service }}` says which cluster's endpoints fail and what changed last; `rialto revert` takes a change back, `rialto drain CLUSTER` moves traffic away from one cluster."
  - alert: RialtoNoEndpointServes
    expr: |
      sum by (instance) (rialto_agent_endpoints{health="healthy"}) == 0
      and sum by (instance) (rialto_agent_endpoints{health="unhealthy"}) > 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "every endpoint that agent {{ $labels.instance }} checks fails"
      runbook: "`rialto check` names the endpoints and what they answered. If all fail at once, look at the cluster's network and at what was deployed last, not at each endpoint."
  - alert: RialtoPeerGatewaysUnreachable
    expr: |
      sum by (instance, reason) (increase(rialto_gateway_peer_events_total{event="dial_failed"}[10m])) > 5
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "gateway {{ $labels.instance }} cannot reach gateways of other clusters ({{ $labels.reason }})"
      runbook: "`rialto check` names the gateways. `timed_out` and `dial`: firewalls must pass the tunnel's port by UDP or TCP, and `tunnel.advertise` must be the address that others see. `handshake` and `identity`: compare the clocks, then the certificates (`certificate_seconds_left`)."
  - alert: RialtoGatewayRefuses
    expr: |
      sum by (instance, reason) (
        increase(rialto_gateway_refusals_total{reason=~"overloaded|too_many_flows|bad_caller|bad_header|loop|policy_unreadable"}[10m])
      ) > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "gateway {{ $labels.instance }} refuses calls: {{ $labels.reason }}"
      runbook: "`overloaded`: look at `breaker`, `adaptive` and `capacity` in the service's TrafficPolicies, which the access log names; else, and for `too_many_flows`, add gateways or cores. `policy_unreadable`: upgrade the gateway. `bad_caller`, `bad_header`, `loop`: a gateway of another cluster misbehaves; its name is in this gateway's log."
  - alert: RialtoGatewayListensNot
    expr: increase(rialto_gateway_listener_failures_total[10m]) > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "gateway {{ $labels.instance }} cannot listen on a virtual IP"
      runbook: "Workloads of this machine cannot call the service behind it. `rialto check` names the address; mostly the route to the virtual IPs is missing, or another program has the port."
  - alert: RialtoGatewayPanicked
    expr: increase(rialto_gateway_panics_total[15m]) > 0
    labels: {severity: warning}
    annotations:
      summary: "a task of gateway {{ $labels.instance }} panicked"
      runbook: "One flow broke, the others go on. It is a bug: report it with the panic's lines from the gateway's log."
  - alert: RialtoDnsUpstreamFails
    expr: |
      sum by (instance) (rate(rialto_dns_upstream_errors_total[5m]))
        / sum by (instance) (rate(rialto_dns_queries_total[5m])) > 0.1
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "DNS proxy {{ $labels.instance }} gets no answers for names outside the federation"
      runbook: "Names of the federation still resolve. Ask a resolver in `upstreams` or `/etc/resolv.conf` by `dig @ADDRESS example.com`, and replace those that are silent."

- name: rialto-control-plane
  rules:
  - alert: RialtoNoLeader
    expr: max(rialto_raft_leader) == 0
    for: 30s
    labels: {severity: critical}
    annotations:
      summary: "no member of the control plane leads: nothing can be changed"
      runbook: "Traffic and failover go on. `rialto members` says who is silent; start them again with their data folders until more than half run. If they are lost for good, follow \"Recover from quorum loss\" in docs/tasks/control-plane-nodes.md."
  - alert: RialtoControlPlaneGone
    expr: absent(rialto_raft_leader) and on () count(last_over_time(rialto_raft_leader[1d])) > 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "no member of the control plane answers Prometheus"
      runbook: "Traffic goes on, but certificates are believed for a week at most after their end. Start the members; if they run, look at why Prometheus cannot reach their port 7602."
  - alert: RialtoMemberBehind
    expr: scalar(max(rialto_raft_commit_index)) - rialto_raft_applied_index > 1000
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "member {{ $labels.instance }} is {{ $value }} changes behind"
      runbook: "It cannot take over if another one is lost. Look at its disk and its way to the others; if its data is damaged, replace it: `rialto members remove NAME`, then let a new one join."
  - alert: RialtoChangesAreSlow
    expr: |
      histogram_quantile(0.99, sum by (instance, le) (rate(rialto_raft_proposal_duration_seconds_bucket[5m]))) > 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "member {{ $labels.instance }} needs {{ $value | humanizeDuration }} for a change"
      runbook: "Each change waits for the disks of most members. Measure their flushes (`fio --fsync=1`), and move the data folder off a shared or network disk."
  - alert: RialtoAgentDisconnected
    expr: rialto_agent_bridge_connected == 0
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "agent {{ $labels.instance }} has no session with the control plane"
      runbook: "Its cluster goes on with what it knows, and the others do not learn of its new services. The agent's log says why; it must reach port 7600 of a member."
  - alert: RialtoRegistryUnreadable
    expr: rialto_agent_registry_readable == 0
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "agent {{ $labels.instance }} cannot read its registry and uses the last good one"
      runbook: "`rialto check` names the file, line and field, or what the Kubernetes API answered. Until it is repaired, new endpoints are not found."
  - alert: RialtoGatewayBehind
    expr: scalar(max(rialto_gateway_snapshot_index)) - rialto_gateway_snapshot_index > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "gateway {{ $labels.instance }} serves older routes and policies than others"
      runbook: "`rialto status` says whether it refuses what it is sent, and why, or is not connected. Upgrade it, or restart it; it serves from disk meanwhile."
  - alert: RialtoCertificateNotRenewed
    # A third of the usual 24 hours: renewal is due after half of them. Adapt it to `certificateLifetime`.
    expr: |
      rialto_certificate_seconds_left < 8 * 3600
      or rialto_agent_certificate_seconds_left < 8 * 3600
      or rialto_gateway_certificate_seconds_left < 8 * 3600
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "nothing renews the certificate of {{ $labels.instance }}"
      runbook: "The part must reach the control plane, or its agent, to have it renewed; its log says what fails. Compare the machine's clock."
  - alert: RialtoCertificateEnded
    expr: |
      rialto_certificate_seconds_left < 0
      or rialto_agent_certificate_seconds_left < 0
      or rialto_gateway_certificate_seconds_left < 0
    labels: {severity: critical}
    annotations:
      summary: "the certificate of {{ $labels.instance }} has ended and is believed for a grace only"
      runbook: "After `certificateGrace`, a week by default, its calls to other clusters fail. Bring the control plane back: all certificates are renewed within seconds. A part that was off for longer joins again."
  - alert: RialtoRolloutWentBack
    expr: max(rialto_rollouts{phase="went_back"}) > max(rialto_rollouts{phase="went_back"} offset 10m)
    labels: {severity: warning}
    annotations:
      summary: "a rollout went back to the weights from before"
      runbook: "Nothing has to be done at once. `rialto rollout` names the service and the guard that broke; look at the new version before the next try."

# `up` names a process that Prometheus still has as a target. A pod that is gone is no target, so
# the control plane's own checks name it.
- name: rialto-components
  rules:
  - alert: RialtoControlPlaneNodeDown
    expr: up == 0 and on (instance) last_over_time(rialto_raft_leader[1d])
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "control plane node {{ $labels.instance }} does not answer Prometheus"
      runbook: "Changes go on while a quorum runs. Start it again; if it runs, see why Prometheus cannot reach its admin port."
  - alert: RialtoAgentDown
    expr: up == 0 and on (instance) last_over_time(rialto_agent_bridge_connected[1d])
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "agent {{ $labels.instance }} does not answer Prometheus"
      runbook: "Its cluster keeps the endpoints that it knew. Start it again; if it runs, see why Prometheus cannot reach its admin port."
  - alert: RialtoGatewayDown
    expr: up == 0 and on (instance) last_over_time(rialto_gateway_snapshot_index[1d])
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "gateway {{ $labels.instance }} does not answer Prometheus"
      runbook: "Calls use the other gateways of its cluster. Start it again; if it runs, see why Prometheus cannot reach its admin port."
  - alert: RialtoDnsProxyDown
    expr: up == 0 and on (instance) last_over_time(rialto_dns_queries_total[1d])
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "DNS proxy {{ $labels.instance }} does not answer Prometheus"
      runbook: "Its clients need another DNS proxy. Start it again; if it runs, see why Prometheus cannot reach its admin port."
  - alert: RialtoCheckFails
    expr: max by (subject) (rialto_check_problems{level="failed"}) > 0
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "`rialto check` fails for {{ $labels.subject }}"
      runbook: "`rialto check` and the overview of the web UI say what is wrong, and what to do about it."
  - alert: RialtoCheckWarns
    expr: max by (subject) (rialto_check_problems{level="warning"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "`rialto check` warns about {{ $labels.subject }}"
      runbook: "`rialto check` and the overview of the web UI say what is wrong, and what to do about it."
