apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public}
spec:
  gatewayClassName: rialto
  listeners:
  - {name: http, port: 80, protocol: HTTP, hostname: books.example.com}
  - name: https
    port: 443
    protocol: HTTPS
    hostname: books.example.com
    tls:
      certificateRefs: [{name: books-example-com}]
---
# The backend is the ServiceImport, so requests fail over to other clusters.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: storefront}
spec:
  parentRefs: [{name: public, sectionName: https}]
  rules:
  - backendRefs:
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: productpage, port: 9080}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: to-https}
spec:
  parentRefs: [{name: public, sectionName: http}]
  rules:
  - filters:
    - type: RequestRedirect
      requestRedirect: {scheme: https, statusCode: 301}
