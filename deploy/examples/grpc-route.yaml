# Routes one gRPC method to cluster west while west can serve it, and all others to any cluster.
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata:
  namespace: books
  name: stock
spec:
  parentRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: stock}
  rules:
  - matches:
    - method: {service: books.Stock, method: Count}
    backendRefs:
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: stock, cluster: west}
  - backendRefs:
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: stock}
