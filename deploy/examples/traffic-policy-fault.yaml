# Fault injection: 10 % of the calls from productpage to reviews are delayed by two seconds and then
# fail, up to the time in `until`. The time here is in the past, so nothing fails. Set one at most
# an hour ahead, or let `rialto fault` write the policy.
apiVersion: rialto.dev/v1alpha1
kind: TrafficPolicy
metadata:
  namespace: books
  name: fault-reviews
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews}
  faults:
  - until: "2026-01-01T00:00:00Z"
    percent: 10
    from:
    - identities: ["spiffe://*/ns/books/sa/productpage"]
    delay: 2s
    abort: 503
