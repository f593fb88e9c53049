# What a VM fleet has: read by its agent, looked at each second, kept if a new version is not good.
# Write a change aside and rename it into place.
namespaces: [books]
services:
- namespace: books
  name: details
  export: true
  # ClientIP: one caller's address stays with one endpoint; None is the default.
  sessionAffinity: ClientIP
  labels: {tier: backend}
  ports:
  - {name: http, port: 9080, targetPort: 8080, protocol: http}
  check: {type: http, path: /health, interval: 2s, timeout: 1s}
  endpoints:
  - {address: 10.0.0.5}
  - {address: 10.0.0.6, hostname: details-1, ports: {9080: 8081}}
- namespace: books
  name: ledger-db
  export: true
  ports:
  - {name: postgres, port: 5432}
  endpoints:
  - {address: 10.0.0.8}
# Who calls from which address; an address that is not here has no proven identity.
callers:
- {address: 10.0.0.7, namespace: books, account: productpage}
