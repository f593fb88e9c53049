#!/usr/bin/env bash
# One Kubernetes cluster with 2,000 exported Services and as many HTTPRoutes, each for a
# ServiceImport and a Gateway: how soon a change is served, and how soon a restarted agent is ready.
#
#   bench/routes.sh [OPTION…]     the options are those of routes.py
#
# Needs root, Go, micromamba and a binary (RIALTO, default target/release/rialto). The cluster is
# `east 1` unless KUBEBOX_EAST says another; it is removed again unless KEEP=1.
# shellcheck disable=SC2034  # federation.sh reads these variables
set -euo pipefail
cd "$(dirname "$0")/.."
RIALTO=$(realpath "${RIALTO:-target/release/rialto}") IMAGE=${IMAGE:-rialto:test}
EAST='' WEST=''
work=$(mktemp -d)
began=$EPOCHREALTIME
. tests/kubernetes/federation.sh
KUBEBOX_WEST=''
trap end EXIT
# The usual report lists every Service.
report() { k "$EAST" --namespace rialto logs deployment/rialto-agent --tail 20; }

make_clusters
start_bridge
install_gateway_api "$EAST"
join east "$EAST" --set edge.enabled=true,agent.replicas=1,edge.replicas=1,gateway.replicas=1,dns.replicas=1 \
  --set-string gateway.accessLog=off,edge.config.accessLog=off
r apply -f - >/dev/null <<Y
apiVersion: rialto.dev/v1alpha1
kind: Workspace
metadata: {name: many}
spec: {namespaces: [many]}
---
apiVersion: rialto.dev/v1alpha1
kind: Role
metadata: {name: routes}
spec: {rules: [{kinds: [HTTPRoute], verbs: [write]}]}
---
apiVersion: rialto.dev/v1alpha1
kind: RoleBinding
metadata: {name: routes}
spec: {role: routes, scope: "workspace:many", subjects: ["agent:east"]}
Y
k "$EAST" apply -f - >/dev/null <<Y
{apiVersion: v1, kind: Namespace, metadata: {name: many}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: many}
spec: {gatewayClassName: rialto, listeners: [{name: http, port: 80, protocol: HTTP}]}
Y
until_has default k "$EAST" --namespace many get serviceaccounts
k "$EAST" --namespace many run origin --image "$IMAGE" -- \
  demo app details --listen 0.0.0.0:8080 --cluster east --instance origin >/dev/null
k "$EAST" --namespace many wait pod/origin --for condition=Ready --timeout 120s >/dev/null
k "$EAST" --namespace many wait gateway/public --for condition=Programmed --timeout 120s >/dev/null
step "the edge and the origin are ready"

# Kubernetes' controllers would be busy with 4,000 Services for minutes, on the same cores. So
# routes.py writes the EndpointSlices, and calls pods by their addresses.
name=${KUBEBOX_EAST% *} state=$(dirname "$EAST")
for part in lb proxy scheduler controller-manager; do kill "$(cat "$state/pid/$part")"; done
nsenter --net="/run/netns/$name" bench/routes.py --kubeconfig "$EAST" \
  --containerd "/run/kubebox-$name.sock" "$@"
step "done"
