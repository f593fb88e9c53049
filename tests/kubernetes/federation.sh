# The clusters, the bridge, and the words in which the checks are written.
# shellcheck shell=bash

mine=() bridge= started=()

# The clusters are the kubeconfigs EAST and WEST if those are given, and KUBEBOX is then empty.
EAST=${EAST:-} WEST=${WEST:-}
if [ -n "$EAST$WEST" ]; then KUBEBOX=''; else KUBEBOX=${KUBEBOX:-$PWD/tests/kubebox/kubebox}; fi
KUBEBOX_EAST=${KUBEBOX_EAST:-east 1} KUBEBOX_WEST=${KUBEBOX_WEST:-west 2}

# Ends what was started; on a failure says what there was.
end() {
  local status=$? command=$BASH_COMMAND
  if [ "$status" != 0 ] && [ "$status" != 75 ]; then
    report >&2 || true
    echo "failed: $command" >&2
  fi
  if [ -z "${KEEP:-}" ]; then
    for process in "${started[@]}" $bridge; do kill "$process" 2>/dev/null || true; done
    for cluster in "${mine[@]}"; do "$KUBEBOX" down $cluster >/dev/null 2>&1 || true; done
    rm -rf "$work"
  else
    echo "kept: $work, bridge $bridge, EAST=$EAST WEST=$WEST"
  fi
  exit "$status"
}

report() {
  for cluster in ${EAST:+"$EAST"} ${WEST:+"$WEST"}; do
    k "$cluster" get pods,services --all-namespaces -o wide
    k "$cluster" --namespace rialto logs --selector app.kubernetes.io/component=agent --tail 20
    k "$cluster" --namespace rialto logs statefulset/rialto-gateway --tail 20
    k "$cluster" --namespace rialto logs --selector app.kubernetes.io/component=dns --tail 20
    k "$cluster" --namespace kube-system logs --selector k8s-app=kube-dns --tail 20 --timestamps
  done
  tail -20 "$work/bridge.log"
}

# kubectl of a cluster; the federation's command line; what is found wrong, which is no failure here;
# what was seen, and when.
k() { local config=$1; shift; kubectl --kubeconfig "$config" "$@"; }
r() { "$RIALTO" "$@" --server "http://127.0.0.1:$((port + 1))" --token-file "$token"; }
checked() { r check || true; }
step() { printf '%6.1f s  %s\n' "$(echo "$EPOCHREALTIME $began" | awk '{print $1 - $2}')" "$*"; }

# until_has TEXT COMMAND…: waits at most 90 s until the command's output has TEXT.
until_has() {
  local text=$1 output=; shift
  for _ in $(seq 180); do
    output=$("$@" 2>&1) && grep -qF -- "$text" <<<"$output" && return 0
    sleep 0.5
  done
  echo "waited in vain for \"$text\" in: $*" >&2; echo "$output" >&2; return 1
}

# expect TEXT COMMAND…: the output of the command, which may fail, has TEXT now.
expect() {
  local text=$1 output=; shift
  output=$("$@" 2>&1) || true
  grep -qF -- "$text" <<<"$output" && return 0
  echo "\"$text\" is missing in: $*" >&2; echo "$output" >&2; return 1
}

# in_5_s WHAT COMMAND…
in_5_s() {
  local since=$EPOCHREALTIME took
  "${@:2}"
  took=$(((${EPOCHREALTIME/./} - ${since/./}) / 1000))
  [ "$took" -le 5000 ] || { echo "only after $took ms: $1" >&2; return 1; }
  step "$1 after $took ms"
}

is_wanted() {
  local check=$1 part; shift
  [ $# = 0 ] && return 0
  for part in "$@"; do [[ $check == *"$part"* ]] && return 0; done
  return 1
}

# Ends with a status of its own: nothing was checked.
cannot_make() { echo "no Kubernetes clusters: $1" >&2; exit 75; }

# make_clusters: sets EAST, WEST and BRIDGE. A suite that needs one cluster empties KUBEBOX_WEST.
make_clusters() {
  if [ -z "$KUBEBOX" ]; then check_given_clusters; return; fi
  local cluster config
  "$KUBEBOX" install || cannot_make "kubebox cannot install its programs"
  PATH=$("$KUBEBOX" path):$PATH
  WITHOUT_PAGE=1 deploy/image-root.sh "$RIALTO" "$work/image"
  for cluster in "$KUBEBOX_EAST" ${KUBEBOX_WEST:+"$KUBEBOX_WEST"}; do
    [ ! -e "${KUBEBOX_DIR:-/var/tmp/kubebox}/${cluster% *}" ] ||
      cannot_make "${cluster% *} is there already: '$KUBEBOX down $cluster' ends it"
    mine+=("$cluster")
    config=$("$KUBEBOX" up $cluster) || cannot_make "$cluster does not come up"
    [ -n "$EAST" ] && WEST=$config || EAST=$config
  done
  load_image
  # In kubebox's cluster N, this machine is 172.30.N.1.
  BRIDGE=${BRIDGE:-172.30.${KUBEBOX_EAST#* }.1:7640}
}

check_given_clusters() {
  : "${EAST:?set it to the kubeconfig of the first cluster}"
  : "${BRIDGE:?set it to a HOST:PORT of this machine that the pods of the clusters can reach}"
  EAST=$(realpath -e "$EAST")
  if [ -z "$KUBEBOX_WEST" ]; then WEST=''; return; fi
  : "${WEST:?set it to the kubeconfig of the second cluster}"
  WEST=$(realpath -e "$WEST")
}

# Aliases need CoreDNS 1.10, and the packaged one is older.
use_current_coredns() {
  local directory
  directory=$(realpath -m "${CARGO_TARGET_DIR:-target}")/tests/coredns
  command -v go >/dev/null || cannot_make "building CoreDNS needs Go; or set KUBEBOX_COREDNS"
  CGO_ENABLED=0 GOBIN=$directory go install github.com/coredns/coredns@v1.14.7
  export KUBEBOX_COREDNS=$directory/coredns
}

load_image() {
  local cluster
  for cluster in "$KUBEBOX_EAST" ${KUBEBOX_WEST:+"$KUBEBOX_WEST"}; do
    "$KUBEBOX" image "${cluster% *}" "docker.io/library/$IMAGE" "$work/image" /usr/bin/rialto
  done
}

start_bridge() {
  port=${BRIDGE##*:} token=$work/admin.token
  RIALTO=$RIALTO PYTHONPATH=tests python3 -B -m harness.control_plane "$work" >/dev/null --settings "{
    \"listen\": \"0.0.0.0:$port\", \"advertise\": \"$BRIDGE\",
    \"rest\": \"127.0.0.1:$((port + 1))\", \"admin\": \"127.0.0.1:$((port + 2))\"}" &
  bridge=$!
  until_has "bridge-1" r status
}

# join NAME KUBECONFIG [OPTION…]: as a platform engineer does it; the options go to Helm.
join() {
  local name=$1 config=$2 command; shift 2
  command=$(r join kubernetes "$name" 2>/dev/null)
  KUBECONFIG=$config bash -c "$command --set image.repository=${IMAGE%:*} --set image.tag=${IMAGE##*:} $*" >/dev/null
  are_ready "$config"
  step "$name has joined: agent, gateway and DNS proxies are ready"
}

are_ready() {
  local part
  for part in deployment/rialto-agent statefulset/rialto-gateway deployment/rialto-dns; do
    k "$1" --namespace rialto rollout status "$part" --timeout 300s >/dev/null
  done
}

# prepare NAME KUBECONFIG: the namespace of the release, and what the cluster was before it.
prepare() {
  local name=$1 config=$2
  k "$config" create namespace rialto >/dev/null
  k "$config" label namespace rialto pod-security.kubernetes.io/enforce=restricted >/dev/null
  k "$config" --namespace kube-system rollout status deployment/coredns --timeout 300s >/dev/null
  state "$config" >"$work/$name.before"
  for _ in $(seq 30); do
    sleep 1
    state "$config" >"$work/$name.again"
    cmp -s "$work/$name.before" "$work/$name.again" && return 0
    mv "$work/$name.again" "$work/$name.before"
  done
  echo "$name does not come to rest" >&2; return 1
}

# state KUBECONFIG: all that makes up a cluster, a line each: every object but those that change by
# themselves, and where we can see it the node's packet filter.
state() {
  local config=$1 kinds
  kinds=$(k "$config" api-resources --verbs list -o name 2>/dev/null |
    grep -vE '^(pods|events|events\.events\.k8s\.io|leases\..*|customresourcedefinitions\..*|componentstatuses|.*\.metrics\.k8s\.io)$' | paste -sd,)
  k "$config" get "$kinds" --all-namespaces -o json 2>/dev/null | python3 -c '
import json, sys
for it in json.load(sys.stdin)["items"]:
    meta = it["metadata"]
    for name in ("resourceVersion", "managedFields"): meta.pop(name, None)
    if it["kind"] == "Node": it.pop("status")
    # With `--create-namespace` Helm 4 labels one that is there already, too.
    if it["kind"] == "Namespace": meta["labels"].pop("name", None)
    # Of when, and how often, a pod was not ready, as all are after their API server stood still.
    meta.get("annotations", {}).pop("endpoints.kubernetes.io/last-change-trigger-time", None)
    if not meta.get("annotations", True): meta.pop("annotations")
    if it["kind"] in ("Endpoints", "EndpointSlice"): meta.pop("generation", None)
    if it["kind"] == "Deployment":
        conditions = it.get("status", {}).get("conditions", [])
        conditions.sort(key=lambda condition: condition["type"])
        for condition in conditions:
            for time in ("lastTransitionTime", "lastUpdateTime"): condition.pop(time, None)
    # The API server makes these of the CRDs, which stay.
    if it["kind"] == "APIService" and meta["name"].endswith((".multicluster.x-k8s.io", ".rialto.dev")): continue
    print(it["kind"], meta.get("namespace", ""), meta["name"], json.dumps(it, sort_keys=True))
' | sort
  local box; box=$(basename "$(dirname "$config")")
  # A line for each chain, set and map: their order in a table says when each was made.
  if [ -e "/run/netns/$box" ]; then
    nsenter --net="/run/netns/$box" nft -s list ruleset 2>/dev/null | python3 -c '
import sys
table, part = "", []
for line in sys.stdin.read().splitlines():
    if line.startswith("table "): table = line; print(table)
    elif line == "\t}": print(table, *part); part = []
    elif line.strip() and line != "}": part.append(line.strip())
' | sort
  fi
}

# The directory with Gateway API's CRDs, which Go downloads.
gateway_api_crds() {
  (cd "$work" && go mod download -json sigs.k8s.io/gateway-api@v1.6.3) |
    python3 -c 'import json, sys; print(json.load(sys.stdin)["Dir"] + "/config/crd/standard")'
}

# await_crds KUBECONFIG: `kubectl wait` fails at once for a CRD that has no conditions yet.
await_crds() { until_has "condition met" k "$1" wait --for condition=Established crd --all; }

install_gateway_api() {
  k "$1" apply --server-side -f "$(gateway_api_crds)" >/dev/null
  await_crds "$1"
}

install_dns() {
  local said
  said=$("$RIALTO" install dns --kubeconfig "$1" 2>&1) || { echo "$said" >&2; return 1; }
}

# in_pod KUBECONFIG POD SCRIPT: the output of a shell script in a pod of namespace `shop`.
in_pod() { k "$1" --namespace shop exec "$2" -- sh -c "$3"; }

# call KUBECONFIG POD HOST [PORT]: what an HTTP server answers to a pod. BusyBox's wget, linked
# statically, cannot be used here: it crashes on names and addresses alike.
call() {
  in_pod "$1" "$2" "printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 5 $3 ${4:-80}"
}

on_east_nodes() { # NFT-SCRIPT
  local node
  for node in "/run/netns/${KUBEBOX_EAST% *}"{,-2}; do
    [ ! -e "$node" ] || nsenter --net="$node" nft -f - <<<"$1"
  done
}

# Turns east's NetworkPolicies into the nftables table `policies`; kubebox enforces none itself.
enforce() {
  local rules
  rules=$(k "$EAST" get namespaces,pods,networkpolicies --all-namespaces -o json |
    python3 tests/kubernetes/network_policies.py)
  on_east_nodes "$rules"
}
