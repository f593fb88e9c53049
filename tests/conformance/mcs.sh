#!/usr/bin/env bash
# Runs the conformance suite of the Multi-Cluster Services API, by default in two clusters of kubebox.
#
#   [EAST=KUBECONFIG WEST=KUBECONFIG BRIDGE=HOST:PORT] tests/conformance/mcs.sh [FLAG…]
#
# FLAGs go to the suite: `--ginkgo.label-filter Required`, for example. Needs Go, socat,
# OpenBSD's netcat, nslookup and a binary (RIALTO, default target/release/rialto). Writes the report
# to REPORT (default target/conformance-mcs.yaml). With KEEP=1 the clusters stay. Exits with 75 if
# kubebox cannot make them.
# shellcheck disable=SC2034  # federation.sh reads these variables
set -euo pipefail
cd "$(dirname "$0")/../.."
RIALTO=$(realpath "${RIALTO:-target/release/rialto}") IMAGE=${IMAGE:-rialto:test}
REPORT=$(realpath -m "${REPORT:-target/conformance-mcs.yaml}")
export CGO_ENABLED=0
work=$(mktemp -d)
began=$EPOCHREALTIME
. tests/kubernetes/federation.sh
trap end EXIT

# add_program PATH NAME: copies a program of this machine into the image, with its libraries.
add_program() {
  local library
  install -D -m 0755 "$(readlink -f "$1")" "$work/tools/usr/bin/$2"
  for library in $(ldd "$1" | grep -o '/[^ ]*'); do
    install -D -m 0755 "$(readlink -f "$library")" "$work/tools$library"
  done
}

# kubebox's clusters reach no registry, so one image with the suite's programs gets all the names.
load_tools() {
  local suite applet image cluster
  suite=$(go -C tests/conformance list -m -f '{{.Dir}}' sigs.k8s.io/mcs-api/conformance)
  install -D -m 0755 /bin/busybox "$work/tools/bin/busybox"
  for applet in env awk grep tail tr sleep; do ln -s busybox "$work/tools/bin/$applet"; done
  # BusyBox's shell would run its own nc and nslookup.
  add_program /bin/sh sh
  ln -s ../usr/bin/sh "$work/tools/bin/sh"
  add_program "$(command -v socat)" socat
  add_program "$(command -v nc.openbsd)" nc
  add_program "$(command -v nslookup)" nslookup
  while read -r image; do
    for cluster in "${KUBEBOX_EAST% *}" "${KUBEBOX_WEST% *}"; do
      "$KUBEBOX" image "$cluster" "docker.io/$image" "$work/tools" /bin/env
    done
  done < <(sed -n 's/.*Image: *"\([^"]*\)".*/\1/p' "$suite/k8s_objects.go" | sort -u)
}

# rename_context NAME KUBECONFIG: the suite merges the kubeconfigs, whose entries may have equal names.
rename_context() {
  k "$2" config view --minify --flatten -o json | python3 -c '
import json, sys
name, config = sys.argv[1], json.load(sys.stdin)
config["current-context"] = config["clusters"][0]["name"] = config["users"][0]["name"] = name
config["contexts"] = [{"name": name, "context": {"cluster": name, "user": name}}]
json.dump(config, sys.stdout)' "$1"
}

go -C tests/conformance test -vet=off -c -o "$work/suite" ./mcs
make_clusters
[ -z "$KUBEBOX" ] || load_tools
start_bridge
prepare east "$EAST"
prepare west "$WEST"
join east "$EAST"
join west "$WEST"
install_dns "$EAST"
install_dns "$WEST"

rename_context east "$EAST" >"$work/east.json"
rename_context west "$WEST" >"$work/west.json"
# The suite writes its reports into the working directory.
status=0
(cd "$work" && KUBECONFIG=$work/east.json:$work/west.json ./suite -test.timeout 60m --ginkgo.no-color --ginkgo.v \
  --contexts east,west --organization rialto --project rialto \
  --version "$(git -C "$OLDPWD" describe --always --dirty)" "$@") || status=$?
install -D -m 0644 "$work/report.yaml" "$REPORT"
echo "the report is $REPORT"
exit "$status"
