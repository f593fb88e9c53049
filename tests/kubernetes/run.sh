#!/usr/bin/env bash
# Two Kubernetes clusters and a bridge become a federation; the checks in this directory follow,
# in the order of their names.
#
#   tests/kubernetes/run.sh [CHECK…]        on two clusters of kubebox, which it removes again
#   EAST=KUBECONFIG WEST=KUBECONFIG BRIDGE=HOST:PORT tests/kubernetes/run.sh [CHECK…]
#
# CHECK is a part of the names of the checks that are wanted: `reach`, for example; all by default.
# Needs a binary (RIALTO, default target/release/rialto; a debug one does). docs/testing.md says what
# clusters of your own need. With KEEP=1 everything stays for a look. Exits with 75 if kubebox cannot
# make the clusters.
set -euo pipefail
cd "$(dirname "$0")/../.."
RIALTO=${RIALTO:-target/release/rialto} IMAGE=${IMAGE:-rialto:test}
RIALTO=$(realpath "$RIALTO")
work=$(mktemp -d)
began=$EPOCHREALTIME
. tests/kubernetes/federation.sh
trap end EXIT

if [ -n "$KUBEBOX" ] && [ -z "${KUBEBOX_COREDNS:-}" ] && is_wanted tests/kubernetes/18-names.sh "$@"; then
  use_current_coredns
fi
make_clusters
step "two clusters are up"
start_bridge
prepare east "$EAST"
prepare west "$WEST"
join east "$EAST"
join west "$WEST"
install_dns "$EAST" & other=$!
install_dns "$WEST"
wait "$other"
step "the DNS of both clusters forwards clusterset.local"
for config in "$EAST" "$WEST"; do k "$config" create namespace shop >/dev/null; done

for check in tests/kubernetes/[0-9]*.sh; do
  is_wanted "$check" "$@" || continue
  . "$check"
done
echo "passed"
