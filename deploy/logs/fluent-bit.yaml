# Ships a gateway's access log, or a control plane node's audit log, to an OTLP collector.
parsers:
  - name: rialto
    format: json
    time_key: time
    time_format: '%Y-%m-%dT%H:%M:%S.%L%z'
pipeline:
  inputs:
    - name: tail
      tag: rialto
      path: /var/log/rialto/access.log
      parser: rialto
      # Remembers the read position across restarts.
      db: /var/lib/fluent-bit/rialto.db
  outputs:
    - name: opentelemetry
      match: rialto
      host: collector.example.net
      port: 4318
