#!/usr/bin/env bash
# Runs Gateway API's conformance suite against the edge gateway, by default in a cluster of kubebox.
#
#   [EAST=KUBECONFIG BRIDGE=HOST:PORT] tests/conformance/run.sh [FLAG…]
#
# FLAGs go to the suite: `--run-test HTTPRouteMatching`, for example. Needs Go and a binary
# (RIALTO, default target/release/rialto). Writes the report to REPORT (default
# target/conformance.yaml). With KEEP=1 the cluster stays. Exits with 75 if kubebox cannot make it.
# shellcheck disable=SC2034  # federation.sh reads these variables
set -euo pipefail
cd "$(dirname "$0")/../.."
RIALTO=$(realpath "${RIALTO:-target/release/rialto}") IMAGE=${IMAGE:-rialto:test}
REPORT=$(realpath -m "${REPORT:-target/conformance.yaml}")
export CGO_ENABLED=0
work=$(mktemp -d)
began=$EPOCHREALTIME
. tests/kubernetes/federation.sh
KUBEBOX_WEST=''
trap end EXIT

module_directory() {
  go -C tests/conformance mod download -json "$1" |
    python3 -c 'import json, sys; print(json.load(sys.stdin)["Dir"])'
}

# kubebox's cluster reaches no registry, so each image of the suite's manifests is built here.
load_backends() {
  local suite cluster=${KUBEBOX_EAST% *} image
  suite=$(module_directory sigs.k8s.io/gateway-api/conformance)
  mkdir -p "$work/echo" "$work/coredns"
  go -C tests/conformance build -o "$work/echo/echo-basic" \
    sigs.k8s.io/gateway-api/conformance/echo-basic
  cp "$(command -v coredns)" "$work/coredns/"
  for image in $(grep -rhoE 'registry\.k8s\.io/[^ ]+' "$suite/base" "$suite/tests" | sort -u); do
    case $image in
    */echo-basic:*) "$KUBEBOX" image "$cluster" "$image" "$work/echo" /echo-basic ;;
    */coredns:*) "$KUBEBOX" image "$cluster" "$image" "$work/coredns" /coredns ;;
    *) echo "the suite needs the unknown image $image" >&2 && return 1 ;;
    esac
  done
}

make_clusters
[ -z "$KUBEBOX" ] || load_backends
# The standard channel lacks `retry`.
crds=$(module_directory sigs.k8s.io/gateway-api)/config/crd/experimental
for crd in "$crds"/gateway.networking.k8s.io_*.yaml; do
  [[ $crd == *_vap_* ]] || k "$EAST" apply --server-side -f "$crd" >/dev/null
done
await_crds "$EAST"
step "the cluster has Gateway API's CRDs and the suite's images"

# The chart grants access to Secrets only in namespaces that exist.
namespaces=(gateway-conformance-infra gateway-conformance-web-backend)
for namespace in "${namespaces[@]}"; do k "$EAST" create namespace "$namespace" >/dev/null; done
cat >"$work/values.yaml" <<X
edge:
  enabled: true
  replicas: 1
  secretNamespaces: [${namespaces[0]}, ${namespaces[1]}]
  config: {workers: 1, accessLog: "off", handoverTimeMax: 0s}
  resources: {requests: {cpu: 10m, memory: 32Mi}}
X
start_bridge
prepare east "$EAST"
join east "$EAST" --values "$work/values.yaml"

mkdir -p "$(dirname "$REPORT")"
# One test at a time, because a ReferenceGrant of one makes another fail.
# The suite requires a URL and a contact, and the project has published neither.
KUBECONFIG=$EAST go -C tests/conformance test -vet=off -count 1 -parallel 1 -timeout 90m -v . -args \
  --gateway-class rialto --cleanup-base-resources=false \
  --conformance-profiles GATEWAY-HTTP,GATEWAY-GRPC,GATEWAY-TLS,GATEWAY-TCP,GATEWAY-UDP \
  --organization rialto --project rialto --url none --contact none \
  --version "$(git describe --always --dirty)" --report-output "$REPORT" "$@"
echo "passed; the report is $REPORT"
