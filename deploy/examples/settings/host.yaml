# A host's callers and services. Its join token must allow each identity and service.
callers:
- {user: www-data, namespace: books, account: storefront}
- {user: "*", namespace: books, account: batch}   # every other user
services:
- namespace: books
  name: details
  export: true
  ports:
  - {port: 9080, targetPort: 8080, protocol: http}   # the server listens on 127.0.0.1:8080
