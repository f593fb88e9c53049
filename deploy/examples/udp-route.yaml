# Moves new UDP flows for the game servers to their second version.
apiVersion: gateway.networking.k8s.io/v1
kind: UDPRoute
metadata:
  namespace: games
  name: arena
spec:
  parentRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: arena, port: 7777}
  rules:
  - backendRefs:
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: arena-v2, port: 7777}
