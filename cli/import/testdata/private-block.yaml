apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: private, namespace: dev}
spec:
  hosts: [api.shop.svc.cluster.local]
  exportTo: [.]
  http:
  - directResponse: {status: 403}
