# A federation whose control plane comes from its chart, under load and with continuous writes.
# shellcheck shell=bash

IMPORTS=${IMPORTS:-500}
network=172.30.${KUBEBOX_WEST#* }
b() { k "$WEST" --namespace rialto-bridge "$@"; }
h() { local config=$1; shift; helm --kubeconfig "$config" "$@" >/dev/null; }
image_of() { echo "image.repository=${1%:*},image.tag=${1##*:}"; }
control_plane_is_ready() { b rollout status statefulset/rialto-bridge --timeout 300s >/dev/null; }
all_are_ready() {
  local part
  for part in deployment/rialto-agent statefulset/rialto-gateway deployment/rialto-dns; do
    k "$1" --namespace rialto rollout status "$part" --timeout 600s >/dev/null
  done
}

# Removes the federation of the checks before, and makes room for the control plane's chart.
begin_production() {
  local name config
  for name in east west; do
    [ "$name" = east ] && config=$EAST || config=$WEST
    h "$config" uninstall rialto --namespace rialto --wait --ignore-not-found
    "$RIALTO" uninstall dns --kubeconfig "$config" 2>/dev/null
    k "$config" delete namespace many --ignore-not-found >/dev/null
    k "$config" create namespace many >/dev/null
  done
  k "$WEST" delete namespace rialto-bridge --ignore-not-found >/dev/null
  k "$WEST" delete persistentvolumes --all >/dev/null
  # On a disk with little room a kubelet drops an image that no pod uses.
  load_image
  k "$WEST" create namespace rialto-bridge >/dev/null
  k "$WEST" label namespace rialto-bridge pod-security.kubernetes.io/enforce=restricted >/dev/null
  # These clusters make no volumes. On a local one the kubelet applies `fsGroup`, as on cloud disks.
  for _ in $(seq 8); do
    k "$WEST" create -f - >/dev/null <<X
apiVersion: v1
kind: PersistentVolume
metadata: {generateName: volume-}
spec:
  capacity: {storage: 2Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $(mktemp -d "$work/volume.XXXX")}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]
X
  done
  token=$work/chart.token port=$((port + 10))
  forward
}

# Leads `r` to the first node, and begins anew whenever that pod is replaced.
forward() {
  ( trap 'kill "$!" 2>/dev/null; exit' TERM
    while :; do
      kubectl --kubeconfig "$WEST" --namespace rialto-bridge \
        port-forward pod/rialto-bridge-0 "$((port + 1)):7601" >/dev/null 2>&1 & wait "$!" || true
      sleep 0.5
    done ) &
  started+=($!)
}

# One service of west with a port for each protocol, and IMPORTS others without pods.
export_services() {
  { cat <<X
apiVersion: apps/v1
kind: Deployment
metadata: {name: details}
spec:
  selector: {matchLabels: {app: details}}
  template:
    metadata: {labels: {app: details}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - {name: details, image: "$IMAGE", args: [demo, app, details, --listen, "0.0.0.0:8080", --cluster, west, --instance, west-1]}
---
apiVersion: v1
kind: Service
metadata: {name: details}
spec:
  selector: {app: details}
  ports:
  - {name: http, port: 9080, targetPort: 8080, appProtocol: http}
  - {name: tcp, port: 9081, targetPort: 8080, appProtocol: tcp}
  - {name: grpc, port: 9082, targetPort: 8080, appProtocol: grpc}
  - {name: udp, port: 9083, targetPort: 8080, protocol: UDP}
X
    for name in details $(seq -f 's%g' "$IMPORTS"); do
      [ "$name" = details ] ||
        echo "--- {apiVersion: v1, kind: Service, metadata: {name: $name}, spec: {ports: [{name: http, port: 80}]}}"
      echo "--- {apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: $name}}"
    done | sed 's/^--- /---\n/'
  } | k "$WEST" --namespace many create -f - >/dev/null
}

# await_imports CLUSTER: until east routes all imports, and reaches `details` in CLUSTER.
await_imports() {
  routed() {
    k "$EAST" --namespace rialto get endpointslices --selector rialto.dev/import --no-headers | wc -l
  }
  for _ in $(seq 180); do [ "$(routed)" -gt "$IMPORTS" ] && break; sleep 5; done
  [ "$(routed)" -gt "$IMPORTS" ]
  k "$EAST" --namespace many run probe --image busybox:1 --command -- sleep infinity >/dev/null
  probe() {
    k "$EAST" --namespace many exec probe -- sh -c \
      "{ printf 'GET /about HTTP/1.0\r\n\r\n'; sleep 1; } | nc -w 5 details.many.svc.clusterset.local 9080"
  }
  until_has "\"cluster\":\"$1\"" probe
  step "east routes $(routed) imports"
}

# A pod of east for each protocol opens five connections a second, and this machine writes objects.
begin_load() {
  local load name
  for load in http:9080: tcp:9081: grpc:9082:--grpc udp:9083:--udp; do
    IFS=: read -r name number option <<<"$load"
    k "$EAST" --namespace many run "load-$name" --image "$IMAGE" --restart Never -- demo load \
      "http://details.many.svc.clusterset.local:$number/about" --for 3000s --rate 5 --parallel 2 \
      --connections fresh $option >/dev/null
  done
  readers=()
  for name in http tcp grpc udp; do
    k "$EAST" --namespace many wait --for condition=Ready "pod/load-$name" --timeout 60s >/dev/null
    kubectl --kubeconfig "$EAST" --namespace many logs --follow "load-$name" >"$work/load-$name" &
    readers+=($!)
  done
  : >"$work/acknowledged"
  ( while :; do
      name=w${EPOCHREALTIME/./}
      echo "{apiVersion: rialto.dev/v1alpha1, kind: Workspace, metadata: {name: $name}, spec: {namespaces: [$name]}}" |
        r apply -f - >/dev/null 2>&1 && echo "$name" >>"$work/acknowledged"
      sleep 2
    done ) &
  writer=$!
  started+=("$writer")
}

end_writes() {
  kill "$writer"
  until_has bridge-1 r members
  r get workspaces --output name >"$work/stored"
  [ -s "$work/acknowledged" ]
  while read -r name; do grep -q "$name" "$work/stored"; done <"$work/acknowledged"
  step "all $(wc -l <"$work/acknowledged") acknowledged writes are stored"
}

# Sets `lost` to the number of calls that failed.
end_load() {
  k "$EAST" --namespace many delete pods load-{http,tcp,grpc,udp} >/dev/null
  wait "${readers[@]}"
  lost=0
  for name in http tcp grpc udp; do
    read -r good failed details < <(tail -1 "$work/load-$name" | python3 -c '
import json, sys
told = json.load(sys.stdin)
gap, ago = told["longest_gap_ms"] / 1000, told["seconds"] - told["longest_gap_began_ms"] / 1000
print(told["good"], sum(told["failed"].values()), f"longest gap {gap:.1f} s, {ago:.0f} s ago",
      told["failed"] or "", told["reasons"] or "")')
    step "$name: $good good, $failed failed; $details"
    [ "$good" -gt 0 ]
    lost=$((lost + failed))
  done
}
