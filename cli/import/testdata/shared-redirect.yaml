apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: plain}
spec:
  selector: {istio: public}
  servers:
  - {port: {number: 80, protocol: HTTP}, hosts: ['a.test']}
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: secure}
spec:
  selector: {istio: public}
  servers:
  - {port: {number: 80, protocol: HTTP}, hosts: ['a.test'], tls: {httpsRedirect: true}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: a}
spec:
  hosts: [a.test]
  gateways: [plain]
  http:
  - route: [{destination: {host: web, port: {number: 80}}}]
