apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: public}
spec:
  servers: [{port: {number: 80, protocol: HTTP}, hosts: ['*']}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: wide}
spec:
  hosts: ['*.example']
  gateways: [shop/public]
  http:
  - route: [{destination: {host: admin, port: {number: 80}}}]
---
# Its other paths must not reach `wide`.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: narrow}
spec:
  hosts: [a.example, a.other]
  gateways: [shop/public]
  http:
  - match: [{uri: {prefix: /pub}}]
    timeout: 100000s
    retries: {attempts: 3, perTryTimeout: 3600.5s}
    route: [{destination: {host: web, port: {number: 80}}}]
---
# The older one's rules go first, except that for all requests.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: newer, namespace: blog, creationTimestamp: "2021-01-01T00:00:00Z"}
spec:
  hosts: [b.example]
  gateways: [shop/public]
  http:
  - match: [{uri: {prefix: /api}}]
    route: [{destination: {host: api, port: {number: 80}}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: older, creationTimestamp: "2020-01-01T00:00:00Z"}
spec:
  hosts: [b.example]
  gateways: [shop/public]
  http:
  - match: [{uri: {prefix: /api/admin}}]
    directResponse: {status: 403}
  - route: [{destination: {host: web, port: {number: 80}}}]
---
# No request of the first three rules may reach `admin`.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: closed}
spec:
  hosts: [c.example]
  gateways: [shop/public]
  http:
  - match: [{uri: {prefix: /down}}]
    fault: {abort: {httpStatus: 503, percentage: {value: 100}}}
    route: [{destination: {host: admin, port: {number: 80}}}]
  - match: [{uri: {prefix: /admin}, withoutHeaders: {cookie: {}}}]
    route: [{destination: {host: login, port: {number: 80}}}]
  - match: [{uri: {prefix: /bad}}]
    redirect: {uri: /a, redirectCode: 200}
  - route: [{destination: {host: admin, port: {number: 80}}}]
---
# The gateway's pods do not see it.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: hidden}
spec:
  hosts: [d.example]
  gateways: [shop/public]
  exportTo: [.]
  http:
  - route: [{destination: {host: web, port: {number: 80}}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: many}
spec:
  hosts: [h0.test, h1.test, h2.test, h3.test, h4.test, h5.test, h6.test, h7.test, h8.test,
    h9.test, h10.test, h11.test, h12.test, h13.test, h14.test, h15.test, h16.test]
  gateways: [shop/public]
  http:
  - route: [{destination: {host: web, port: {number: 80}}}]
---
# It must not take the place of the service's own.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: private, namespace: dev}
spec:
  hosts: [api.shop.svc.cluster.local]
  exportTo: [.]
  http:
  - route: [{destination: {host: admin.shop.svc.cluster.local, port: {number: 80}}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: api}
spec:
  hosts: [api]
  http:
  - match: [{uri: {prefix: /down}}]
    fault: {abort: {httpStatus: 503, percentage: {value: 100}}}
    route: [{destination: {host: api, port: {number: 80}}}]
  - match: [{uri: {prefix: /grpc}}]
    fault: {abort: {grpcStatus: UNAVAILABLE, percentage: {value: 100}}}
    route: [{destination: {host: api, port: {number: 80}}}]
  - timeout: 1s
    retries: {attempts: 2, perTryTimeout: 2s}
    route: [{destination: {host: api, port: {number: 80}}}]
