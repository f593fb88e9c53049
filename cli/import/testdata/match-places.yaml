apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: api}
spec: {selector: {app: api}, ports: [{port: 80}, {port: 81}]}
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: public}
spec:
  selector: {istio: public}
  servers:
  - {port: {number: 80, protocol: HTTP}, hosts: ['a.test']}
  - {port: {number: 8080, protocol: HTTP}, hosts: ['a.test']}
  - {port: {number: 5432, protocol: TCP}, hosts: ['*']}
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: office}
spec:
  selector: {istio: office}
  servers:
  - {port: {number: 80, protocol: HTTP}, hosts: ['a.test']}
  - {port: {number: 5432, protocol: TCP}, hosts: ['*']}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: web}
spec:
  hosts: [a.test, web]
  gateways: [public, office, mesh]
  http:
  - match: [{port: 8080}]
    route: [{destination: {host: admin, port: {number: 80}}}]
  - match: [{gateways: [./office], uri: {exact: /staff}}]
    route: [{destination: {host: staff, port: {number: 80}}}]
  - match: [{gateways: [mesh], port: 80}]
    route: [{destination: {host: inner, port: {number: 80}}}]
  - match: [{port: 9}]
    route: [{destination: {host: never, port: {number: 80}}}]
  - route: [{destination: {host: web, port: {number: 80}}}]
  tcp:
  - match: [{gateways: [shop/office]}]
    route: [{destination: {host: primary, port: {number: 80}}}]
  - match: [{gateways: [public, office]}]
    route: [{destination: {host: replica, port: {number: 80}}}]
---
# One route serves both ports.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: api}
spec:
  hosts: [api]
  gateways: [mesh]
  http:
  - match: [{port: 81, uri: {exact: /a}}]
    route: [{destination: {host: admin, port: {number: 80}}}]
  - route: [{destination: {host: api, port: {number: 80}}}]
