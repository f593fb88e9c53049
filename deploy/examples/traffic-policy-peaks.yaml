# Handling traffic peaks: requests queue for at most two seconds, outlier detection ejects slow or
# flaky endpoints, a budget limits retries, and each caller is limited to 10 MB a second.
apiVersion: rialto.dev/v1alpha1
kind: TrafficPolicy
metadata:
  namespace: books
  name: stock-peaks
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: stock}
  breaker: {maxRequests: 100, maxPending: 400, pendingTimeout: 2s}
  ejection: {successPercent: 90, latency: 500ms}
  retryBudget: {percent: 10, burst: 10}
  limits:
  - {bytes: 10000000, each: Identity}
