# Outside clients may read the product page, and nothing else. The caller is the Gateway.
apiVersion: rialto.dev/v1alpha1
kind: AccessPolicy
metadata: {name: productpage}
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: productpage}
  action: ALLOW
  rules:
  - from:
    - identities: ["spiffe://*/ns/bookstore/gateway/public"]
    to:
    - {methods: [GET], paths: [/, /about]}
---
# Only the bookstore's own services may call those behind the product page.
apiVersion: rialto.dev/v1alpha1
kind: AccessPolicy
metadata: {name: backends}
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: details}
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews}
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews-v2}
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: ratings}
  action: ALLOW
  rules:
  - from:
    - identities:
      - spiffe://*/ns/bookstore/sa/productpage
      - spiffe://*/ns/bookstore/sa/reviews
---
# Calls begin to fail over when less than half of a cluster's endpoints are healthy.
apiVersion: rialto.dev/v1alpha1
kind: FailoverPolicy
metadata: {name: productpage}
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: productpage}
  overprovisioningPercent: 200
---
apiVersion: rialto.dev/v1alpha1
kind: TrafficPolicy
metadata: {name: productpage}
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: productpage}
  limits:
  - {requests: 500, per: 1s}
