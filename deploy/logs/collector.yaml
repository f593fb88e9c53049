# An OpenTelemetry collector that receives traces and logs from gateways and control plane nodes
# over OTLP, tails an access log, and exports everything over OTLP.
receivers:
  otlp:
    protocols:
      grpc: {endpoint: 0.0.0.0:4317}
  filelog:
    include: [/var/log/rialto/access.log]
    operators:
      - type: json_parser
        timestamp: {parse_from: attributes.time, layout: '%Y-%m-%dT%H:%M:%S.%LZ'}
exporters:
  otlp:
    endpoint: jaeger.example.net:4317
    tls: {insecure: true}
service:
  pipelines:
    traces: {receivers: [otlp], exporters: [otlp]}
    logs: {receivers: [otlp, filelog], exporters: [otlp]}
