# Not a Kubernetes manifest: `rialto apply -f` lets both clusters state routes and policies.
apiVersion: rialto.dev/v1alpha1
kind: Workspace
metadata: {name: bookstore}
spec: {namespaces: [bookstore]}
---
apiVersion: rialto.dev/v1alpha1
kind: Role
metadata: {name: routes-and-policies}
spec:
  rules:
  - kinds: [AccessPolicy, FailoverPolicy, TrafficPolicy, HTTPRoute, GRPCRoute, TCPRoute]
    verbs: [write]
---
apiVersion: rialto.dev/v1alpha1
kind: RoleBinding
metadata: {name: bookstore-from-git}
spec:
  role: routes-and-policies
  scope: workspace:bookstore
  subjects: [agent:east, agent:west]
