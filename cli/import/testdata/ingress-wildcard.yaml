apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: main
spec:
  rules:
  - host: '*.foo.test'
    http:
      paths:
      - {path: /app, pathType: Prefix, backend: {service: {name: main, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'True'
    nginx.ingress.kubernetes.io/canary-by-header: 'x-canary'
    nginx.ingress.kubernetes.io/canary-by-header-value: 'a'
spec:
  rules:
  - host: '*.foo.test'
    http:
      paths:
      - {path: /app, pathType: Prefix, backend: {service: {name: canary, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: deep
spec:
  rules:
  - host: 'q.r.foo.test'
    http:
      paths:
      - {path: /q, pathType: Prefix, backend: {service: {name: deep, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: any
spec:
  rules:
  - host: ''
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: any, port: {number: 80}}}}
