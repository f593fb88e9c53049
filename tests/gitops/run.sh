#!/usr/bin/env bash
# Applies deploy/examples/bookstore to two clusters, by default those of kubebox.
#
#   [EAST=KUBECONFIG WEST=KUBECONFIG BRIDGE=HOST:PORT] tests/gitops/run.sh [CHECK…]
#
# The CHECKs are `outside`, `protocols`, `rollout`, `staged`, `delete` and `change`; all by default.
# Needs Go, `curl`, `lua`, `openssl` and a binary (RIALTO, default target/release/rialto). With
# KEEP=1 the clusters stay. Exits with 75 if kubebox cannot make them.
# shellcheck disable=SC2034  # federation.sh reads these variables
set -euo pipefail
cd "$(dirname "$0")/../.."
RIALTO=$(realpath "${RIALTO:-target/release/rialto}") IMAGE=${IMAGE:-rialto:test}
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
list_nodes
write_directories
r apply -f "$example/grant.yaml" >/dev/null
for config in "$EAST" "$WEST"; do state "$config" >"$(state_file "$config")"; done

for check in outside protocols rollout staged delete change; do
  is_wanted "$check" "$@" || continue
  if [ "$check" = change ] && [ -z "$KUBEBOX" ]; then
    step "SKIPPED: the check \`change\` destroys a cluster, so it needs those of kubebox"
  else
    "check_$check"
  fi
done
echo "passed"
