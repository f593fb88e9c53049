# Rate limits: each caller may send 50 requests a second to details, and all callers together 100
# searches a minute. The limits apply per cluster that serves details, shared among its gateways.
apiVersion: rialto.dev/v1alpha1
kind: TrafficPolicy
metadata:
  namespace: books
  name: details-limits
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: details}
  limits:
  - requests: 50
    each: Identity
  - requests: 100
    per: 1m
    burst: 10
    paths: [/search/*]
