# A load-dependent rate limit: while the endpoints of productpage use more than 80 % of their CPU,
# and for a minute after, each gets at most 30 requests a second. Refused callers are told when to
# retry.
apiVersion: rialto.dev/v1alpha1
kind: TrafficPolicy
metadata:
  namespace: books
  name: productpage-busy
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: productpage}
  limits:
  - {requests: 30, each: Endpoint, above: {cpuPercent: 80}}
