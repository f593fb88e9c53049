# Only pods in cluster east with the service account `buyer` in namespace `shop` may call hello. The
# pods need no sidecar or other change to prove their identity. Apply with `rialto apply -f`.
apiVersion: rialto.dev/v1alpha1
kind: AccessPolicy
metadata:
  namespace: shop
  name: hello-buyers
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: hello}
  action: ALLOW
  rules:
  - from:
    - identities: [spiffe://east.rialto/ns/shop/sa/buyer]
