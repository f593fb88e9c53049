# Every cluster reaches a managed database under its own name, through the gateways of east.
apiVersion: rialto.dev/v1alpha1
kind: ExternalService
metadata:
  name: orders-db
spec:
  service: books/orders-db
  host: orders.db.example.com
  ports: [{port: 5432}]
  clusters: [east]
