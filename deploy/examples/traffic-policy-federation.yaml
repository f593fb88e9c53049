# A global rate limit: 1,000 requests a second to ratings across all clusters. Each gateway holds a
# share of the limit, and the shares adapt to where the callers are.
apiVersion: rialto.dev/v1alpha1
kind: TrafficPolicy
metadata:
  namespace: books
  name: ratings-limit
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: ratings}
  limits:
  - requests: 1000
    burst: 100
    scope: Federation
