# Alerting rules for a Rialto federation. List this file under `rule_files` in Prometheus.
# `severity: critical` should page someone: calls are failing, or changes will soon be impossible.
# `runbook` gives the first steps; `rialto check` gives the details.
groups:
- name: rialto-traffic
  rules:
  - alert: RialtoRequestsFail
    expr: |
      sum by (service) (rate(rialto_gateway_requests_total{result="error"}[5m]))
        / sum by (service) (rate(rialto_gateway_requests_total{result!="refused"}[5m])) > 0.05
      and sum by (service) (increase(rialto_gateway_requests_total{result!="refused"}[5m])) > 100
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "{{ $value | humanizePercentage }} of requests to {{ $labels.service }} are failing"
      runbook: "Run `rialto describe service {{ $labels.service }}` to see which cluster's endpoints are failing and what changed last. `rialto revert` undoes a change; `rialto drain CLUSTER` moves traffic away from a cluster."
  - alert: RialtoCallersRefused
    expr: max by (subject) (rialto_check_problems{level="failed", subject=~"callers of .*"}) > 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.subject }} were served and are now refused"
      runbook: "Run `rialto check` to see who is refused and why, and `rialto history` to see what changed. `rialto revert` undoes a change. If the refusal is intended, stop the callers."
  - alert: RialtoCallerIdentitiesExpired
    expr: rialto_gateway_callers_expired == 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "gateway {{ $labels.instance }} no longer knows who its callers are"
      runbook: "It has had no agent for `callerGrace`, so policies that name callers refuse new connections. Start the cluster's agent, or find out why the gateway cannot reach it."
  - alert: RialtoListenerFails
    expr: max by (subject) (rialto_check_problems{level="failed", subject=~"(Gateway .*|edge gateways|listeners|certificates) of .*"}) > 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "clients cannot connect: {{ $labels.subject }}"
      runbook: "Run `rialto check` to see the listener and the cause: no edge is running, a port is taken, listeners conflict, or a certificate is unusable."
  - alert: RialtoEdgeCertificateExpiresSoon
    expr: (rialto_gateway_edge_certificate_expiry_timestamp_seconds - time() > 0) < 7 * 86400
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "certificate {{ $labels.file }} of edge {{ $labels.instance }} expires within a week"
      runbook: "Renew the Secret or files that the listener's `certificateRefs` name. The edge loads them without a restart."
  - alert: RialtoEdgeCertificateExpired
    expr: rialto_gateway_edge_certificate_expiry_timestamp_seconds <= time()
    labels: {severity: critical}
    annotations:
      summary: "certificate {{ $labels.file }} of edge {{ $labels.instance }} has expired"
      runbook: "Clients reject it. Renew the Secret or files that the listener's `certificateRefs` name; `rialto check` says why a new one was not loaded."
  - alert: RialtoNoEndpointServes
    expr: |
      sum by (instance) (rialto_agent_endpoints{health="healthy"}) == 0
      and sum by (instance) (rialto_agent_endpoints{health="unhealthy"}) > 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "all endpoints of agent {{ $labels.instance }} are failing their health checks"
      runbook: "Run `rialto check` to list the endpoints and their responses. If all failed at once, check the cluster's network and the latest deployment rather than each endpoint."
  - alert: RialtoPeerGatewaysUnreachable
    expr: |
      sum by (instance, reason) (increase(rialto_gateway_peer_events_total{event="dial_failed"}[10m])) > 5
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "gateway {{ $labels.instance }} cannot reach gateways of other clusters ({{ $labels.reason }})"
      runbook: "Run `rialto check` to list the gateways. For `timed_out` and `dial`: firewalls must allow the tunnel port over UDP or TCP, and `tunnel.advertise` must be the address that other clusters see. For `handshake` and `identity`: compare the clocks, then check the certificates (`certificate_seconds_left`)."
  - alert: RialtoGatewayRefuses
    expr: |
      sum by (instance, reason) (
        increase(rialto_gateway_refusals_total{reason=~"overloaded|too_many_flows|bad_caller|bad_header|loop|policy_unreadable"}[10m])
      ) > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "gateway {{ $labels.instance }} is refusing calls: {{ $labels.reason }}"
      runbook: "For `overloaded`: check the circuit breaker (`breaker`), `adaptive` and `capacity` in the service's TrafficPolicies, which the access log names. If they are not the cause, and for `too_many_flows`, add gateways or cores. For `policy_unreadable`: upgrade the gateway. For `bad_caller`, `bad_header` and `loop`: a gateway in another cluster is misbehaving, and this gateway's log names it."
  - alert: RialtoGatewayListensNot
    expr: increase(rialto_gateway_listener_failures_total[10m]) > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "gateway {{ $labels.instance }} cannot listen on a virtual IP"
      runbook: "Workloads on this machine cannot call the service behind that IP. Run `rialto check` to see the address. Usually the route to the virtual IPs is missing, or another program is using the port."
  - alert: RialtoGatewayPanicked
    expr: increase(rialto_gateway_panics_total[15m]) > 0
    labels: {severity: warning}
    annotations:
      summary: "a task in gateway {{ $labels.instance }} panicked"
      runbook: "One flow failed; the others are unaffected. This is a bug: report it with the panic message from the gateway's log."
  - alert: RialtoDnsUpstreamFails
    expr: |
      sum by (instance) (rate(rialto_dns_upstream_errors_total[5m]))
        / sum by (instance) (rate(rialto_dns_queries_total[5m])) > 0.1
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "DNS proxy {{ $labels.instance }} is failing to resolve names outside the federation"
      runbook: "Names in the federation still resolve. Query each resolver in `upstreams` or `/etc/resolv.conf` with `dig @ADDRESS example.com`, and replace those that do not respond."

- name: rialto-control-plane
  rules:
  - alert: RialtoNoLeader
    expr: max(rialto_raft_leader) == 0
    for: 30s
    labels: {severity: critical}
    annotations:
      summary: "the control plane has no leader: configuration changes are blocked"
      runbook: "Traffic and failover are unaffected. Run `rialto members` to see which nodes are unreachable, and restart them with their data directories until a quorum is running. If they are permanently lost, follow \"Recover from quorum loss\" in docs/tasks/control-plane-nodes.md."
  - alert: RialtoControlPlaneGone
    expr: absent(rialto_raft_leader) and on () count(last_over_time(rialto_raft_leader[1d])) > 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "Prometheus cannot scrape any control plane node"
      runbook: "Traffic keeps flowing, but certificates are trusted for at most a week after they expire. Start the control plane nodes. If they are running, find out why Prometheus cannot reach their port 7602."
  - alert: RialtoMemberBehind
    expr: scalar(max(rialto_raft_commit_index)) - rialto_raft_applied_index > 1000
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "control plane node {{ $labels.instance }} is {{ $value }} changes behind"
      runbook: "This node cannot take over if another one is lost. Check its disk and its network path to the other nodes. If its data is damaged, run `rialto members remove NAME` and join a new node."
  - alert: RialtoChangesAreSlow
    expr: |
      histogram_quantile(0.99, sum by (instance, le) (rate(rialto_raft_proposal_duration_seconds_bucket[5m]))) > 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "control plane node {{ $labels.instance }} takes {{ $value | humanizeDuration }} to commit a change (p99)"
      runbook: "Each change waits for the disks of a quorum of nodes. Measure their fsync latency (`fio --fsync=1`), and move the data directory off shared or network disks."
  - alert: RialtoAgentDisconnected
    expr: rialto_agent_bridge_connected == 0
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "agent {{ $labels.instance }} is not connected to the control plane"
      runbook: "Its cluster keeps running on its last known state, and other clusters do not see its new services. The agent's log gives the reason. The agent must be able to reach port 7600 of a control plane node."
  - alert: RialtoRegistryUnreadable
    expr: rialto_agent_registry_readable == 0
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "agent {{ $labels.instance }} cannot read its registry and is using the last good version"
      runbook: "Run `rialto check` to see the file, line and field, or the Kubernetes API's response. New endpoints are not discovered until this is fixed."
  - alert: RialtoGatewayBehind
    expr: scalar(max(rialto_gateway_snapshot_index)) - rialto_gateway_snapshot_index > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "gateway {{ $labels.instance }} is serving older routes and policies than other gateways"
      runbook: "Run `rialto status` to see whether it is disconnected or is rejecting its configuration, and why. Upgrade or restart it; in the meantime it serves the configuration cached on disk."
  - alert: RialtoCertificateNotRenewed
    # A third of the default 24-hour lifetime; renewal is due at half. Adjust this if you change
    # `certificateLifetime`.
    expr: |
      rialto_certificate_seconds_left < 8 * 3600
      or rialto_agent_certificate_seconds_left < 8 * 3600
      or rialto_gateway_certificate_seconds_left < 8 * 3600
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "the certificate of {{ $labels.instance }} is not being renewed"
      runbook: "To renew its certificate, the component must reach the control plane or its agent. Its log shows what is failing. Also check the machine's clock."
  - alert: RialtoCertificateEnded
    expr: |
      rialto_certificate_seconds_left < 0
      or rialto_agent_certificate_seconds_left < 0
      or rialto_gateway_certificate_seconds_left < 0
    labels: {severity: critical}
    annotations:
      summary: "the certificate of {{ $labels.instance }} has expired and is trusted only for the grace period"
      runbook: "After `certificateGrace` (a week by default), its calls to other clusters fail. Bring the control plane back, and all certificates are renewed within seconds. A component that was down for longer must join again."
  - alert: RialtoRolloutWentBack
    expr: max(rialto_rollouts{phase="went_back"}) > max(rialto_rollouts{phase="went_back"} offset 10m)
    labels: {severity: warning}
    annotations:
      summary: "a rollout or a staged change was rolled back"
      runbook: "No immediate action is needed. Run `rialto rollout` to see the service and the guard that failed. Investigate the new version before you try again."

# `up` only covers processes that are still Prometheus targets. A deleted pod is no longer a target,
# so the control plane's own checks report it instead.
- name: rialto-components
  rules:
  - alert: RialtoControlPlaneNodeDown
    expr: up == 0 and on (instance) last_over_time(rialto_raft_leader[1d])
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "Prometheus cannot scrape control plane node {{ $labels.instance }}"
      runbook: "Changes still work while there is a quorum. Restart the node. If it is running, find out why Prometheus cannot reach its admin port."
  - alert: RialtoAgentDown
    expr: up == 0 and on (instance) last_over_time(rialto_agent_bridge_connected[1d])
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "Prometheus cannot scrape agent {{ $labels.instance }}"
      runbook: "Its cluster keeps its last known endpoints. Restart the agent. If it is running, find out why Prometheus cannot reach its admin port."
  - alert: RialtoGatewayDown
    expr: up == 0 and on (instance) last_over_time(rialto_gateway_snapshot_index[1d])
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "Prometheus cannot scrape gateway {{ $labels.instance }}"
      runbook: "Calls use the cluster's other gateways. Restart the gateway. If it is running, find out why Prometheus cannot reach its admin port."
  - alert: RialtoDnsProxyDown
    expr: up == 0 and on (instance) last_over_time(rialto_dns_queries_total[1d])
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "Prometheus cannot scrape DNS proxy {{ $labels.instance }}"
      runbook: "Its clients need another DNS proxy. Restart it. If it is running, find out why Prometheus cannot reach its admin port."
  - alert: RialtoCheckFails
    expr: max by (subject) (rialto_check_problems{level="failed"}) > 0
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "`rialto check` fails for {{ $labels.subject }}"
      runbook: "Run `rialto check`, or open the web UI's overview, to see the problem and how to fix it."
  - alert: RialtoCheckWarns
    expr: max by (subject) (rialto_check_problems{level="warning"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "`rialto check` warns about {{ $labels.subject }}"
      runbook: "Run `rialto check`, or open the web UI's overview, to see the problem and how to fix it."
