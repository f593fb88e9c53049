#!/usr/bin/env bash
# Applies deploy/examples/bookstore to two clusters of its own, and destroys one of them at the end.
#
#   KUBEBOX=PATH tests/gitops/run.sh [CHECK…]
#
# The CHECKs are `outside`, `protocols`, `rollout`, `delete` and `change`; all by default. Needs Go,
# `helm`, `curl`, `lua`, `openssl` and a binary (RIALTO, default target/release/rialto). With KEEP=1 the
# clusters stay. Exits with 75 if KUBEBOX cannot make them.
# shellcheck disable=SC2034  # federation.sh reads these variables
set -euo pipefail
cd "$(dirname "$0")/../.."
: "${KUBEBOX:?set KUBEBOX to the program that makes the clusters}"
RIALTO=$(realpath "${RIALTO:-target/release/rialto}") IMAGE=${IMAGE:-rialto:test}
KUBEBOX_EAST=${KUBEBOX_EAST:-east 1} KUBEBOX_WEST=${KUBEBOX_WEST:-west 2} EAST='' WEST=''
work=$(mktemp -d)
began=$EPOCHREALTIME
. tests/kubernetes/federation.sh
. tests/gitops/checks.sh
trap end EXIT

make_clusters
start_bridge
for name in east west; do
  config=$EAST
  [ "$name" = east ] || config=$WEST
  install_gateway_api "$config"
  prepare "$name" "$config"
  join "$name" "$config" --set edge.enabled=true,edge.replicas=1,gateway.replicas=1,dns.replicas=1
  install_dns "$config"
done
write_directories
r apply -f "$example/grant.yaml" >/dev/null
for config in "$EAST" "$WEST"; do state "$config" >"$(state_file "$config")"; done

for check in outside protocols rollout delete change; do
  if is_wanted "$check" "$@"; then "check_$check"; fi
done
echo "passed"
