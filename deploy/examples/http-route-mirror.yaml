# Mirrors 10 % of the requests for reviews-v1 to reviews-v3, and discards the mirror's responses.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  namespace: books
  name: reviews-mirror
spec:
  parentRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews-v1}
  rules:
  - filters:
    - type: RequestMirror
      requestMirror:
        backendRef: {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews-v3}
        percent: 10
    backendRefs:
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews-v1}
