# Denies all calls to ratings from the VM fleet, even if another policy allows them.
apiVersion: rialto.dev/v1alpha1
kind: AccessPolicy
metadata:
  namespace: books
  name: ratings-not-from-vms
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: ratings}
  action: DENY
  rules:
  - from:
    - clusters: [vms]
