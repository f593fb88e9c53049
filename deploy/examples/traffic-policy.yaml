# Circuit breaker: at most 200 concurrent requests reach reviews through each destination gateway.
# Outlier detection: an endpoint that fails three requests in a row is ejected for 30 s.
apiVersion: rialto.dev/v1alpha1
kind: TrafficPolicy
metadata:
  namespace: books
  name: reviews
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews}
  breaker:
    maxRequests: 200
  ejection:
    errors: 3
    duration: 30s
