# Failover: when the local cluster cannot serve details, west is tried first. Traffic starts to
# spill over when fewer than 72 % of the endpoints are healthy (100 / 140).
apiVersion: rialto.dev/v1alpha1
kind: FailoverPolicy
metadata:
  namespace: books
  name: details
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: details}
  order: [west]
  overprovisioningPercent: 140
