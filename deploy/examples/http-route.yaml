# A canary: sends one user's requests for reviews to version 3, along with 10 % of all others.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  namespace: books
  name: reviews
spec:
  parentRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews}
  rules:
  - name: canary
    matches:
    - path: {type: PathPrefix, value: /reviews}
      headers:
      - {name: end-user, value: ada}
      method: GET
    backendRefs:
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews-v3}
    timeouts: {request: 2s}
  - name: everybody
    backendRefs:
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews-v1, weight: 90}
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews-v3, weight: 10}
