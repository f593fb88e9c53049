#!/usr/bin/env bash
# A real Prometheus scrapes a demo and loads the alerts. Every dashboard expression must return
# series, and the control plane must serve past metrics from it.
#
# `make test-telemetry` runs it on a demo of tests/harness/demo.py.
set -euo pipefail
cd "$(dirname "$0")/../.."
for program in prometheus curl python3; do
  command -v "$program" >/dev/null || { echo "\`$program\` is missing" >&2; exit 1; }
done

work=$(mktemp -d)
export TEST_FOLDER=$work
# shellcheck source=/dev/null
. tests/telemetry/processes.sh

prometheus=$(grep -oP 'give Grafana \K\S+' "$RIALTO_DEMO_LOG")

until_true "every dashboard expression returns series" \
  python3 tests/telemetry/expressions.py "$prometheus" deploy/prometheus/*.json

past() {
  curl -sSf -H "Authorization: Bearer $(cat "$RIALTO_TOKEN_FILE")" \
    "$RIALTO_SERVER/api/v1/traffic/past?over=5m&service=books/productpage" |
    python3 -c '
import json, sys
series = json.load(sys.stdin)["series"]
known = {name: [it for it in values if it is not None]
         for name, values in series.items() if isinstance(values, list)}
assert known["requestsPerSecond"][-1] > 0 and known["p95Ms"][-1] > 0, known
print(known)'
}
until_true "the control plane serves past metrics" past
