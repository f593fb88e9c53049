# Callers of these names reach books/reviews in any cluster, without a change.
apiVersion: rialto.dev/v1alpha1
kind: ServiceAlias
metadata:
  name: reviews
spec:
  service: books/reviews
  hostnames: [reviews.internal.example.com]
  # reviews.books.svc.cluster.local fails over when its cluster has no ready pod.
  clusterLocal: true
