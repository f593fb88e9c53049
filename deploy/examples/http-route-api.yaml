# An API for cross-origin browser clients, with CORS, timeouts, retries and session persistence.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  namespace: books
  name: details
spec:
  parentRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: details}
  rules:
  - name: api
    matches:
    - path: {type: RegularExpression, value: "/v[0-9]+/books/.*"}
    filters:
    - type: CORS
      cors:
        allowOrigins: ["https://*.books.example"]
        allowMethods: [PUT, DELETE]
        allowHeaders: [content-type]
        maxAge: 600
    backendRefs:
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: details}
    timeouts: {request: 5s, backendRequest: 2s}
    retry: {codes: [502, 503], attempts: 2, backoff: 50ms}
    sessionPersistence: {type: Cookie, sessionName: books, idleTimeout: 30m}
  - name: everything-else
    backendRefs:
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: details}
