# `promtool test rules rules.test.yaml`
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
- name: a service whose requests fail wakes somebody, one with a few errors does not
  interval: 1m
  input_series:
  - {series: 'rialto_gateway_requests_total{service="books/reviews", result="ok", instance="a"}', values: '0+90x20'}
  - {series: 'rialto_gateway_requests_total{service="books/reviews", result="error", instance="a"}', values: '0+10x20'}
  - {series: 'rialto_gateway_requests_total{service="books/details", result="ok", instance="a"}', values: '0+99x20'}
  - {series: 'rialto_gateway_requests_total{service="books/details", result="error", instance="a"}', values: '0+1x20'}
  alert_rule_test:
  - eval_time: 12m
    alertname: RialtoRequestsFail
    exp_alerts:
    - exp_labels: {severity: critical, service: books/reviews}
      exp_annotations:
        summary: "10% of the requests to books/reviews fail"
        runbook: "`rialto describe service books/reviews` says which cluster's endpoints fail and what changed last; `rialto revert` takes a change back, `rialto drain CLUSTER` moves traffic away from one cluster."
- name: an election is no alert, a control plane without a leader is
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
        summary: "no member of the control plane leads: nothing can be changed"
        runbook: "Traffic and failover go on. `rialto members` says who is silent; start them again with their data folders until more than half run. If they are lost for good, follow \"Recover from quorum loss\" in docs/tasks/control-plane-nodes.md."
- name: a control plane that was never watched is not missed
  interval: 1m
  input_series:
  - {series: 'rialto_agent_bridge_connected{instance="a"}', values: '1x20'}
  alert_rule_test:
  - {eval_time: 10m, alertname: RialtoControlPlaneGone, exp_alerts: []}
  - {eval_time: 10m, alertname: RialtoAgentDisconnected, exp_alerts: []}
- name: one that was watched is
  interval: 1m
  input_series:
  - {series: 'rialto_raft_leader{instance="a"}', values: '1x5 stale'}
  alert_rule_test:
  - eval_time: 15m
    alertname: RialtoControlPlaneGone
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: "no member of the control plane answers Prometheus"
        runbook: "Traffic goes on, but certificates are believed for a week at most after their end. Start the members; if they run, look at why Prometheus cannot reach their port 7602."
- name: a rollout that went back is told, one that went back long ago is not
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
        summary: "a rollout went back to the weights from before"
        runbook: "Nothing has to be done at once. `rialto rollout` names the service and the guard that broke; look at the new version before the next try."
  - {eval_time: 45m, alertname: RialtoRolloutWentBack, exp_alerts: []}
- name: a dead component is named, a dead target of somebody else is not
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
        summary: "agent east does not answer Prometheus"
        runbook: "Its cluster keeps the endpoints that it knew. Start it again; if it runs, see why Prometheus cannot reach its admin port."
  - {eval_time: 6m, alertname: RialtoGatewayDown, exp_alerts: []}
  - eval_time: 6m
    alertname: RialtoCheckFails
    exp_alerts:
    - exp_labels: {severity: warning, subject: agent east}
      exp_annotations:
        summary: "`rialto check` fails for agent east"
        runbook: "`rialto check` and the overview of the web UI say what is wrong, and what to do about it."
