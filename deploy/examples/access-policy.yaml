# Only productpage may call reviews, and only to read. Once an ALLOW policy selects a service, calls
# that match no rule are denied.
apiVersion: rialto.dev/v1alpha1
kind: AccessPolicy
metadata:
  namespace: books
  name: reviews-readers
spec:
  targetRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews}
  action: ALLOW
  rules:
  - from:
    - identities: ["spiffe://*/ns/books/sa/productpage"]
    to:
    - methods: [GET, HEAD]
      paths: [/reviews/*]
