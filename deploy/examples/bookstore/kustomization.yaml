# The bookstore behind an edge gateway, for every cluster: `kubectl apply -k`.
# docs/tasks/edge-gateway.md explains it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: bookstore
resources:
- namespace.yaml
- policies.yaml
- routes.yaml
- gateway.yaml
- workloads.yaml
# The bookstore is part of Rialto's image. Name the one that your clusters run.
images:
- {name: rialto, newName: rialto, newTag: 0.1.0}
# Put a certificate for books.example.com and its key beside this file. Git ignores them.
secretGenerator:
- name: books-example-com
  type: kubernetes.io/tls
  files: [tls.crt, tls.key]
  options: {disableNameSuffixHash: true}
