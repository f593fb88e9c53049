apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: wide}
spec:
  selector: {istio: public}
  servers:
  - {port: {number: 80, protocol: HTTP}, hosts: ['*']}
  - {port: {number: 443, protocol: HTTPS}, hosts: ['*'], tls: {mode: SIMPLE, credentialName: a}}
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: narrow}
spec:
  selector: {istio: public}
  servers:
  - {port: {number: 80, protocol: HTTP}, hosts: ['a.test']}
  - {port: {number: 80, protocol: HTTP}, hosts: ['b.test']}
  - {port: {number: 80, protocol: HTTP}, hosts: ['secure.test'], tls: {httpsRedirect: true}}
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: partners}
spec:
  selector: {istio: public}
  servers:
  - {port: {number: 443, protocol: HTTPS}, hosts: ['partners.test'], tls: {mode: MUTUAL, credentialName: a}}
---
# It has other pods, so it keeps every host.
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: apart}
spec:
  selector: {istio: other}
  servers:
  - {port: {number: 80, protocol: HTTP}, hosts: ['*']}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: all}
spec:
  hosts: ['*']
  gateways: [wide, apart]
  http:
  - route: [{destination: {host: admin, port: {number: 80}}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: a}
spec:
  hosts: [a.test]
  gateways: [narrow]
  http:
  - match: [{uri: {exact: /pub}}]
    route: [{destination: {host: web, port: {number: 80}}}]
---
# `/admin` must not reach `rest` through `wide`.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: login}
spec:
  hosts: [b.test]
  gateways: [narrow]
  http:
  - match: [{uri: {exact: /admin}}]
    route: [{destination: {host: login, port: {number: 80}}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: rest}
spec:
  hosts: [b.test]
  gateways: [wide]
  http:
  - route: [{destination: {host: rest, port: {number: 80}}}]
