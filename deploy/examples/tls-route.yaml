# Routes connections on one port by their TLS server name (SNI). The workload terminates TLS.
# Connections for any other name follow a TCPRoute, and are refused if there is none.
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata:
  namespace: books
  name: databases
spec:
  parentRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: databases, port: 5432}
  hostnames: [ledger.example.com]
  rules:
  - backendRefs:
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: ledger-db, port: 5432}
