# Between services: all calls to reviews go to version 1, until a shift or an edit moves them.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: reviews}
spec:
  parentRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews}
  rules:
  - backendRefs:
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews, weight: 100}
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews-v2, weight: 0}
