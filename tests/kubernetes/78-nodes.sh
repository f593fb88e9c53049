# On clusters of two nodes under load, draining a node fails no new call, and after a node is lost no
# caller is admitted under another's identity. Needs KUBEBOX_NODES=2.
# shellcheck shell=bash

if [ -z "$KUBEBOX" ] || [ "${KUBEBOX_NODES:-1}" != 2 ]; then
  step "skipped: draining and losing a node need KUBEBOX_NODES=2"
  return
fi
east_box=${KUBEBOX_EAST% *} east_state=$(dirname "$EAST")
web=web.nodes.svc.clusterset.local
n() { k "$EAST" --namespace nodes "$@"; }
first_node() { echo "$(basename "$(dirname "$1")")-node"; }
address_of() { n get pod "$1" -o 'jsonpath={.status.podIP}'; }

# poller NAME ACCOUNT NODE [SECONDS]: a pod of east that logs the status of one call after another.
# Kubernetes publishes its address only after SECONDS.
poller() {
  n apply -f - >/dev/null <<X
apiVersion: v1
kind: Pod
metadata: {name: $1}
spec:
  serviceAccountName: $2
  nodeName: $3
  terminationGracePeriodSeconds: 1
  containers:
  - name: client
    image: busybox:1
    resources: {requests: {cpu: 50m}}
    lifecycle: {postStart: {exec: {command: [sleep, "${4:-0}"]}}}
    command:
    - sh
    - -c
    - |
      while sleep 0.3; do printf 'GET /about HTTP/1.0\r\n\r\n' | nc -w 2 $web_address 9080 | head -n 1; done
X
  n wait --for condition=Ready "pod/$1" --timeout 120s >/dev/null
}
never_admitted() {
  until_has " 403 " n logs "$1"
  n logs "$1" >"$work/statuses"
  ! grep " 200 " "$work/statuses" >&2 || { echo "$1 was admitted" >&2; return 1; }
  step "$1 was refused all $(grep -c ^HTTP "$work/statuses") times"
}

# pods_on KUBECONFIG NODE COMPONENT
pods_on() {
  k "$1" --namespace rialto get pods --field-selector "spec.nodeName=$2" \
    --selector "app.kubernetes.io/component=$3" -o name
}
# Leaves a gateway, a DNS proxy and the active agent on the second node, and their peers on the first.
spread_components() {
  local config=$1 first node other part pod
  first=$(first_node "$config")
  for node in "$first-2" "$first"; do
    [ "$node" = "$first" ] && other=$first-2 || other=$first
    k "$config" cordon "$other" >/dev/null
    for part in agent gateway dns; do
      pod=$(pods_on "$config" "$other" "$part" | sed 1d)
      [ -z "$pod" ] || k "$config" --namespace rialto delete "$pod" >/dev/null
    done
    are_ready "$config"
    k "$config" uncordon "$other" >/dev/null
  done
  # A replacement could win the Lease, so none may start until the other agent has it.
  k "$config" cordon "$first" "$first-2" >/dev/null
  k "$config" --namespace rialto delete "$(pods_on "$config" "$first" agent)" >/dev/null
  until_has "$(pods_on "$config" "$first-2" agent)" \
    k "$config" --namespace rialto get lease rialto-agent -o 'jsonpath=pod/{.spec.holderIdentity}'
  k "$config" uncordon "$first" >/dev/null
  are_ready "$config"
  k "$config" uncordon "$first-2" >/dev/null
}

for config in "$EAST" "$WEST"; do k "$config" create namespace nodes >/dev/null; done
for account in buyer guest; do n create serviceaccount "$account" >/dev/null; done
k "$WEST" --namespace nodes apply -f - >/dev/null <<X
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}}
      containers:
      - name: web
        image: $IMAGE
        args: [demo, app, details, --listen, "0.0.0.0:8080", --cluster, west, --instance, west-1]
        resources: {requests: {cpu: 100m}}
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}
        lifecycle: {preStop: {sleep: {seconds: 10}}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports:
  - {name: http, port: 9080, targetPort: 8080, appProtocol: http}
  - {name: tcp, port: 9081, targetPort: 8080, appProtocol: tcp}
  - {name: grpc, port: 9082, targetPort: 8080, appProtocol: grpc}
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: web}
X
r apply -f - >/dev/null 2>&1 <<X
apiVersion: rialto.dev/v1alpha1
kind: AccessPolicy
metadata: {name: web, namespace: nodes}
spec:
  targetRefs: [{group: multicluster.x-k8s.io, kind: ServiceImport, name: web}]
  action: ALLOW
  rules: [{from: [{identities: ["spiffe://east.rialto/ns/nodes/sa/buyer"]}]}]
X
k "$WEST" --namespace nodes rollout status deployment/web --timeout 120s >/dev/null
spread_components "$WEST" & spreading=$!
spread_components "$EAST"
wait "$spreading"
until_has . n get serviceimport web -o 'jsonpath={.spec.ips[0]}'
web_address=$(n get serviceimport web -o 'jsonpath={.spec.ips[0]}')
poller buyer buyer "$east_box-node"
until_has " 200 " n logs buyer

readers=()
for load in http:9080: tcp:9081: grpc:9082:--grpc; do
  IFS=: read -r name number option <<<"$load"
  n run "load-$name" --image "$IMAGE" --restart Never --overrides "{\"spec\": {
    \"serviceAccountName\": \"buyer\", \"nodeName\": \"$east_box-node\",
    \"initContainers\": [{\"name\": \"settle\", \"image\": \"busybox:1\", \"command\": [\"sleep\", \"3\"],
      \"resources\": {\"requests\": {\"cpu\": \"100m\"}}}]}}" \
    -- demo load "http://$web:$number/about" --for 3000s --rate 10 --parallel 4 --connections fresh $option >/dev/null
done
for name in http tcp grpc; do
  n wait --for condition=Ready "pod/load-$name" --timeout 120s >/dev/null
  kubectl --kubeconfig "$EAST" --namespace nodes logs --follow "load-$name" -c "load-$name" >"$work/load-$name" &
  readers+=($!)
done
for config in "$WEST" "$EAST"; do
  # Other checks' bare pods would not survive a drain.
  k "$config" drain "$(first_node "$config")-2" --delete-emptydir-data --timeout 400s \
    --pod-selector 'app.kubernetes.io/name=rialto' >/dev/null & draining=$!
  k "$config" drain "$(first_node "$config")-2" --timeout 400s --pod-selector app=web >/dev/null
  wait "$draining"
  are_ready "$config"
  k "$config" uncordon "$(first_node "$config")-2" >/dev/null
  step "drained $(first_node "$config")-2, which had the active agent, a gateway and a DNS proxy"
done
n delete pods load-{http,tcp,grpc} >/dev/null
wait "${readers[@]}"
tail -qn 1 "$work"/load-{http,tcp,grpc} | python3 -c '
import json, sys
loads = [json.loads(line) for line in sys.stdin]
for name, load in zip(("http", "tcp", "grpc"), loads, strict=True):
    print(" " * 9, name, load["good"], "good,", sum(load["failed"].values()), "failed", load["reasons"] or "")
sys.exit(any(not load["good"] or any(load["failed"].values()) for load in loads))'

spread_components "$EAST"
poller lost-buyer buyer "$east_box-node-2"
poller deleted-buyer buyer "$east_box-node"
poller guest guest "$east_box-node"
for pod in lost-buyer deleted-buyer; do until_has " 200 " n logs "$pod"; done
lost_address=$(address_of lost-buyer) deleted_address=$(address_of deleted-buyer)
"$KUBEBOX" unplug $KUBEBOX_EAST
step "east has lost the node with its active agent"

# No agent sees this pod go. Its address is reused after 30 s, as by Amazon's network plugin.
n delete pod deleted-buyer >/dev/null
sleep 30
printf %s "${deleted_address%.*}.$((${deleted_address##*.} - 1))" >"$east_state/ipam/$east_box/last_reserved_ip.0"
poller heir-of-deleted guest "$east_box-node" 10
[ "$(address_of heir-of-deleted)" = "$deleted_address" ]
never_admitted heir-of-deleted

# The lost pod stays in the API, while a cluster-wide allocator gives its address to another node.
n wait --for condition=Ready=false pod/lost-buyer --timeout 120s >/dev/null
cat >"$east_state/node-1/cni/00.conflist" <<X
{"cniVersion": "1.0.0", "name": "moved", "plugins": [{"type": "ptp", "ipam": {"type": "static",
  "addresses": [{"address": "$lost_address/17", "gateway": "${lost_address%.*}.254"}],
  "routes": [{"dst": "0.0.0.0/0"}]}}]}
X
poller heir-of-lost guest "$east_box-node" 10
rm "$east_state/node-1/cni/00.conflist"
[ "$(address_of heir-of-lost)" = "$lost_address" ]
never_admitted heir-of-lost
never_admitted guest
poller new-buyer buyer "$east_box-node"
for pod in buyer new-buyer; do until_has " 200 " n logs "$pod" --tail 1; done
! n logs buyer | grep " 403 " >&2 || { echo "the allowed pod lost its identity" >&2; false; }
step "the allowed pod was never denied, and a new one is admitted"

n delete pod heir-of-lost >/dev/null
"$KUBEBOX" plug $KUBEBOX_EAST
n wait --for condition=Ready pod/lost-buyer --timeout 180s >/dev/null
until_has " 200 " n logs lost-buyer --since 2s
are_ready "$EAST"
step "the node is back, and its pod has its identity again"
r delete accesspolicy nodes/web >/dev/null 2>&1
for config in "$EAST" "$WEST"; do k "$config" delete namespace nodes >/dev/null; done
