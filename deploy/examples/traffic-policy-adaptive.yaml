# Adaptive concurrency limit: the destination gateways allow as many outstanding requests as the
# endpoints of productpage can serve in about twice their usual latency. Under overload, batch jobs
# are shed first and purchases last.
apiVersion: rialto.dev/v1alpha1
kind: TrafficPolicy
metadata:
  namespace: books
  name: productpage-load
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: productpage}
  adaptive: {}
  importance:
  - {class: High, paths: [/buy/*]}
  - {class: Low, from: [{identities: ["spiffe://*/ns/batch/*"]}]}
