apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: web}
spec:
  rules:
  - when: [{key: "request.auth.claims[a.b]", values: [a]}]
  - when: [{key: "request.auth.claims[a][b]", values: [a]}]
  - when: [{key: "request.auth.claims[scp]", values: [a]}]
  - when: [{key: "request.auth.claims[permission]", values: [a]}]
