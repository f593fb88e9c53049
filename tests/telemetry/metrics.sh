#!/usr/bin/env bash
# A real Prometheus scrapes a demo and loads the alerts. Every dashboard expression must return
# series, and the control plane must serve past metrics from it.
#
#   RIALTO=BINARY tests/telemetry/metrics.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
rialto=$(realpath "${RIALTO:-target/release/rialto}")
for program in prometheus curl python3; do
  command -v "$program" >/dev/null || { echo "\`$program\` is missing" >&2; exit 1; }
done

work=$(mktemp -d)
export TEST_FOLDER=$work
# shellcheck source=/dev/null
. tests/telemetry/processes.sh

export RIALTO_DEMO_FOLDER=$work/demo
run demo "$rialto" demo --prometheus --rest 127.0.0.1:0
until_true "the demo is ready" "$rialto" demo ps
prometheus=$(grep -oP 'give Grafana \K\S+' "$work/demo.log")
server=$(grep -oP 'RIALTO_SERVER=\K\S+' "$work/demo.log")

until_true "every dashboard expression returns series" \
  python3 tests/telemetry/expressions.py "$prometheus" deploy/prometheus/*.json

past() {
  curl -sSf -H "Authorization: Bearer $(cat "$work/demo/admin.token")" \
    "$server/api/v1/traffic/past?over=5m&service=books/productpage" |
    python3 -c '
import json, sys
series = json.load(sys.stdin)["series"]
known = {name: [it for it in values if it is not None]
         for name, values in series.items() if isinstance(values, list)}
assert known["requestsPerSecond"][-1] > 0 and known["p95Ms"][-1] > 0, known
print(known)'
}
until_true "the control plane serves past metrics" past
