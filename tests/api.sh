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
printf '%s: 127.0.0.1:0\n' listen rest admin >bridge.yaml
printf 'data: data\nadminTokenFile: token\n' >>bridge.yaml
exec {output}< <(exec "$rialto" bridge --config bridge.yaml --log error)
bridge=$!
trap 'kill "$bridge"; wait "$bridge" || true; rm -rf "$work"' EXIT
while read -r -u "$output" name value && [ "$name" != ready ]; do
  [ "$name" != rest ] || rest=$value
done

"$venv/bin/schemathesis" --config-file "$root/tests/schemathesis.toml" run "$root/api/openapi.json" \
  --url "http://$rest" --header "Authorization: Bearer $(<token)" "$@"
