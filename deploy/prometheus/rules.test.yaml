# `promtool test rules rules.test.yaml`
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
- name: a high error rate fires an alert, a few errors do not
  interval: 1m
  input_series:
  - {series: 'rialto_gateway_requests_total{service="books/reviews", result="ok", instance="a"}', values: '0+90x20'}
  - {series: 'rialto_gateway_requests_total{service="books/reviews", result="error", instance="a"}', values: '0+10x20'}
  - {series: 'rialto_gateway_requests_total{service="books/reviews", result="refused", instance="a"}', values: '0+900x20'}
  - {series: 'rialto_gateway_requests_total{service="books/details", result="ok", instance="a"}', values: '0+99x20'}
  - {series: 'rialto_gateway_requests_total{service="books/details", result="error", instance="a"}', values: '0+1x20'}
  alert_rule_test:
  - eval_time: 12m
    alertname: RialtoRequestsFail
    exp_alerts:
    - exp_labels: {severity: critical, service: books/reviews}
      exp_annotations:
        summary: "10% of requests to books/reviews are failing"
        runbook: "Run `rialto describe service books/reviews` to see which cluster's endpoints are failing and what changed last. `rialto revert` undoes a change; `rialto drain CLUSTER` moves traffic away from a cluster."
- name: a lasting loss of the leader fires an alert, an election does not
  interval: 10s
  input_series:
  - {series: 'rialto_raft_leader{instance="a"}', values: '1x5 0x30'}
  - {series: 'rialto_raft_leader{instance="b"}', values: '0x6 1x6 0x22'}
  alert_rule_test:
  - {eval_time: 1m, alertname: RialtoNoLeader, exp_alerts: []}
  - eval_time: 5m
    alertname: RialtoNoLeader
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: "the control plane has no leader: configuration changes are blocked"
        runbook: "Traffic and failover are unaffected. Run `rialto members` to see which nodes are unreachable, and restart them with their data directories until a quorum is running. If they are permanently lost, follow \"Recover from quorum loss\" in docs/tasks/control-plane-nodes.md."
- name: a control plane that was never scraped fires no alert
  interval: 1m
  input_series:
  - {series: 'rialto_agent_bridge_connected{instance="a"}', values: '1x20'}
  alert_rule_test:
  - {eval_time: 10m, alertname: RialtoControlPlaneGone, exp_alerts: []}
  - {eval_time: 10m, alertname: RialtoAgentDisconnected, exp_alerts: []}
- name: a control plane that was scraped and disappears fires an alert
  interval: 1m
  input_series:
  - {series: 'rialto_raft_leader{instance="a"}', values: '1x5 stale'}
  alert_rule_test:
  - eval_time: 15m
    alertname: RialtoControlPlaneGone
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: "Prometheus cannot scrape any control plane node"
        runbook: "Traffic keeps flowing, but certificates are trusted for at most a week after they expire. Start the control plane nodes. If they are running, find out why Prometheus cannot reach their port 7602."
- name: a recent rollback fires an alert, an old one does not
  interval: 1m
  input_series:
  - {series: 'rialto_rollouts{phase="went_back", instance="a"}', values: '1x20 2x40'}
  alert_rule_test:
  - {eval_time: 15m, alertname: RialtoRolloutWentBack, exp_alerts: []}
  - eval_time: 25m
    alertname: RialtoRolloutWentBack
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: "a rollout or a staged change was rolled back"
        runbook: "No immediate action is needed. Run `rialto rollout` to see the service and the guard that failed. Investigate the new version before you try again."
  - {eval_time: 45m, alertname: RialtoRolloutWentBack, exp_alerts: []}
- name: a component that is down fires an alert, an unrelated target does not
  interval: 1m
  input_series:
  - {series: 'rialto_agent_bridge_connected{instance="east"}', values: '1x2 stale'}
  - {series: 'up{instance="east"}', values: '1x2 0x9'}
  - {series: 'up{instance="database"}', values: '1x2 0x9'}
  - {series: 'rialto_check_problems{level="failed", subject="agent east", instance="a"}', values: '_x3 1x9'}
  alert_rule_test:
  - eval_time: 6m
    alertname: RialtoAgentDown
    exp_alerts:
    - exp_labels: {severity: warning, instance: east}
      exp_annotations:
        summary: "Prometheus cannot scrape agent east"
        runbook: "Its cluster keeps its last known endpoints. Restart the agent. If it is running, find out why Prometheus cannot reach its admin port."
  - {eval_time: 6m, alertname: RialtoGatewayDown, exp_alerts: []}
  - eval_time: 6m
    alertname: RialtoCheckFails
    exp_alerts:
    - exp_labels: {severity: warning, subject: agent east}
      exp_annotations:
        summary: "`rialto check` fails for agent east"
        runbook: "Run `rialto check`, or open the web UI's overview, to see the problem and how to fix it."
- name: refused callers, failed listeners and expired certificates page, their warnings do not
  interval: 1m
  input_series:
  - {series: 'rialto_check_problems{level="failed", subject="callers of books/web"}', values: '1x20'}
  - {series: 'rialto_check_problems{level="warning", subject="callers of books/cart"}', values: '1x20'}
  - {series: 'rialto_check_problems{level="failed", subject="Gateway shop/public, listener https of east"}', values: '1x20'}
  - {series: 'rialto_check_problems{level="failed", subject="registry of east"}', values: '1x20'}
  - {series: 'rialto_gateway_callers_expired{instance="a"}', values: '1x20'}
  - {series: 'rialto_gateway_callers_expired{instance="b"}', values: '0x20'}
  - {series: 'rialto_gateway_edge_certificate_expiry_timestamp_seconds{file="past"}', values: '60x20'}
  - {series: 'rialto_gateway_edge_certificate_expiry_timestamp_seconds{file="soon"}', values: '86400x20'}
  - {series: 'rialto_gateway_edge_certificate_expiry_timestamp_seconds{file="later"}', values: '8640000x20'}
  promql_expr_test:
  - expr: count without (alertstate) (ALERTS{alertstate="firing", alertname!~"RialtoCheck.*"})
    eval_time: 12m
    exp_samples:
    - {labels: '{alertname="RialtoCallersRefused", severity="critical", subject="callers of books/web"}', value: 1}
    - {labels: '{alertname="RialtoListenerFails", severity="critical", subject="Gateway shop/public, listener https of east"}', value: 1}
    - {labels: '{alertname="RialtoCallerIdentitiesExpired", severity="critical", instance="a"}', value: 1}
    - {labels: '{alertname="RialtoEdgeCertificateExpired", severity="critical", file="past"}', value: 1}
    - {labels: '{alertname="RialtoEdgeCertificateExpiresSoon", severity="warning", file="soon"}', value: 1}
