#!/usr/bin/env bash
# Runs schemathesis with all its checks against api/openapi.json, on a temporary control plane.
#
#   RIALTO=target/debug/rialto tests/api.sh [ARGUMENT OF `schemathesis run`…]
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD rialto=$(realpath "${RIALTO:-target/release/rialto}")
venv=$(realpath -m "${CARGO_TARGET_DIR:-target}/tests/schemathesis")
if [ ! -x "$venv/bin/schemathesis" ]; then
  python3 -m venv "$venv"
  "$venv/bin/pip" install --quiet --disable-pip-version-check schemathesis==4.32.5
fi

work=$(mktemp -d)
cd "$work"
exec {output}< <(RIALTO=$rialto PYTHONPATH=$root/tests exec python3 -B -m harness.control_plane "$work")
bridge=$!
trap 'kill "$bridge"; wait "$bridge" || true; rm -rf "$work"' EXIT
read -r -u "$output" url

"$venv/bin/schemathesis" --config-file "$root/tests/schemathesis.toml" run "$root/api/openapi.json" \
  --url "$url" --header "Authorization: Bearer $(<admin.token)" "$@"
