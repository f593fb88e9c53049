#!/usr/bin/env bash
# Runs test_kubernetes.py, with RIALTO set and the packages of requirements.txt on PATH.
#
#   kubernetes.sh [PYTEST ARGUMENT...]
set -euo pipefail
RIALTO=$(realpath "$RIALTO")
cd "$(dirname "$0")/.."
kubebox/kubebox install || exit 75
GATEWAY_API=$(go mod download -json sigs.k8s.io/gateway-api@v1.6.3 |
  python -c 'import json, sys; print(json.load(sys.stdin)["Dir"] + "/config/crd/standard")')
# The release files list the licences of all crates, and the test has no network.
cargo fetch --locked --quiet --target "$(rustc --print host-tuple)"
export RIALTO GATEWAY_API
# In a network namespace of its own, the quick start's port is free.
unshare --net bash -c 'ip link set lo up && exec python -B -u -m pytest "$@"' - \
  manual/test_kubernetes.py "$@"
