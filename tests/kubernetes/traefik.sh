#!/usr/bin/env bash
# Loads a statically linked Traefik into a cluster of kubebox, and prints the manifests that run it.
#
#   traefik.sh PROGRAM CLUSTER
set -euo pipefail
image=$(mktemp -d)
trap 'rm -rf "$image"' EXIT
cp "$1" "$image/traefik"
# A position-independent build, such as conda-forge's, needs the program loader but no library.
loader=$(readelf --program-headers "$1" | sed -n 's/.*interpreter: \(.*\)]/\1/p')
[ -z "$loader" ] || cp --parents --dereference "$loader" "$image"
"$(dirname "$0")/../kubebox/kubebox" image "$2" docker.io/library/traefik:test "$image" /traefik

cat <<X
apiVersion: v1
kind: Namespace
metadata: {name: ingress}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: traefik, namespace: ingress}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: traefik}
rules:
- apiGroups: [""]
  resources: [configmaps, namespaces, nodes, secrets, services]
  verbs: [get, list, watch]
- {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
- {apiGroups: [networking.k8s.io], resources: [ingresses, ingressclasses], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: traefik}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: traefik}
subjects: [{kind: ServiceAccount, name: traefik, namespace: ingress}]
---
apiVersion: v1
kind: Pod
metadata: {name: traefik, namespace: ingress}
spec:
  serviceAccountName: traefik
  terminationGracePeriodSeconds: 0
  containers:
  - name: traefik
    image: traefik:test
    imagePullPolicy: Never
    args:
    - --global.checknewversion=false
    - --entrypoints.web.address=:8000
    - --providers.kubernetesingress=true
    - --providers.kubernetesingress.allowexternalnameservices=true
    readinessProbe: {tcpSocket: {port: 8000}, periodSeconds: 1}
X
