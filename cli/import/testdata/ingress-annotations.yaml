apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: harmless
  annotations:
    prometheus.io/probe: 'true'
    example.com/owner: 'me'
    nginx.ingress.kubernetes.io/service-upstream: 'true'
    nginx.ingress.kubernetes.io/ssl-passthrough: 'false'
spec:
  rules:
  - host: 'a.test'
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: harmless, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: passthrough
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'True'
spec:
  rules:
  - host: 'b.test'
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: passthrough, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: kong
  annotations:
    konghq.com/plugins: 'key-auth'
spec:
  rules:
  - host: 'c.test'
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: kong, port: {number: 80}}}}
