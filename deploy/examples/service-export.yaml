# Exports books/ledger to the federation from the listed clusters. Without `clusters`, every cluster
# that has the service exports it.
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata:
  namespace: books
  name: ledger
spec:
  clusters: [vms]
