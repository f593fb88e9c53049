apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: nginx, annotations: {ingressclass.kubernetes.io/is-default-class: 'true'}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: wide
spec:
  ingressClassName: nginx
  tls: [{secretName: wide}]
  rules:
  - host: '*.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: wide, port: {number: 80}}}}
---
# Its other paths must not reach `wide`, on either listener.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: app
  annotations:
    nginx.ingress.kubernetes.io/whitelist-source-range: 192.0.2.0/24
spec:
  rules:
  - host: a.example
    http:
      paths:
      - {path: '/app', pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: ahead
  annotations:
    nginx.ingress.kubernetes.io/whitelist-source-range: 192.0.2.0/24
    nginx.ingress.kubernetes.io/use-regex: 'True'
spec:
  ingressClassName: nginx
  rules:
  - host: c.example
    http:
      paths:
      - {path: '/files/(?!public).*', pathType: Prefix, backend: {service: {name: ahead, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: newer
  creationTimestamp: "2021-01-01T00:00:00Z"
spec:
  ingressClassName: nginx
  rules:
  - host: d.test
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: newer, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: older
  creationTimestamp: "2020-01-01T00:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/whitelist-source-range: 192.0.2.0/24
spec:
  ingressClassName: nginx
  rules:
  - host: d.test
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: older, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: api, annotations: {nginx.ingress.kubernetes.io/use-regex: 'true'}}
spec:
  rules:
  - host: e.test
    http:
      paths:
      - {path: '/api/.*', backend: {service: {name: api, port: {number: 80}}}}
      - {path: '/api/.*/cart', backend: {service: {name: cart, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: orders, annotations: {nginx.ingress.kubernetes.io/use-regex: 'true'}}
spec:
  rules:
  - host: e.test
    http:
      paths:
      - {path: '/api/v[0-9]+/orders', backend: {service: {name: orders, port: {number: 80}}}}
---
# Its alias must not reach `wide`.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: alias, annotations: {nginx.ingress.kubernetes.io/server-alias: f.example}}
spec:
  rules: [{host: f.test}]
