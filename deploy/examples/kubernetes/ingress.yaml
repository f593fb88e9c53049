# An Ingress for hello, in a cluster that does not run it. The ExternalName Service gives the
# imported service a name in the Ingress's namespace.
apiVersion: v1
kind: Service
metadata: {name: hello-clusterset, namespace: shop}
spec:
  type: ExternalName
  externalName: hello.shop.svc.clusterset.local
  ports:
  - {name: http, port: 80, targetPort: 80}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: hello, namespace: shop}
spec:
  rules:
  - host: hello.example.com
    http:
      paths:
      - path: /
        pathType: Prefix
        backend: {service: {name: hello-clusterset, port: {number: 80}}}
