# Least-request load balancing for reviews, with slow start for new endpoints. Cluster west accepts
# 100 requests a second from all callers together. Requests over that go to another cluster, or get
# 503.
apiVersion: rialto.dev/v1alpha1
kind: TrafficPolicy
metadata:
  namespace: books
  name: reviews-balancing
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews}
  balancing:
    algorithm: LeastRequest
    slowStart: 30s
  capacity:
    west: {requestsPerSecond: 100}
