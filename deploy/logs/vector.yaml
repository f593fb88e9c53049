# Ships a gateway's access log, or a control plane node's audit log, to Loki.
sources:
  lines:
    type: file
    include: [/var/log/rialto/access.log]
transforms:
  rialto:
    type: remap
    inputs: [lines]
    source: |
      . = parse_json!(.message)
      .timestamp = parse_timestamp!(del(.time), "%+")
sinks:
  loki:
    type: loki
    inputs: [rialto]
    endpoint: http://loki.example.net:3100
    encoding: {codec: json}
    labels: {job: rialto}
