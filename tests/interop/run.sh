#!/usr/bin/env bash
# Runs third-party programs that `make test` does not install, across two clusters by name: all
# interop cases of grpc-go, WebSockets over HTTP/1.1 and HTTP/2, and h2load. Needs Go, Python with
# venv, Debian's nghttp2-client, and the namespaces that the demo needs.
#
# `make test-programs` runs it on a demo of tests/harness/demo.py.
set -euo pipefail
programs="$(realpath -m "${CARGO_TARGET_DIR:-target}/test-programs")"
cd "$(dirname "$0")"

grpc=google.golang.org/grpc/interop
[ -x "$programs/client" ] || GOBIN="$programs" go install "$grpc/client@v1.86.0" "$grpc/server@v1.86.0"
[ -x "$programs/bin/python" ] || python3 -m venv "$programs"
"$programs/bin/pip" install --quiet --requirement requirements.txt

folder="$(mktemp -d)"
children=()
finish() {
  local code=$?
  kill "${children[@]}" 2>/dev/null || true
  wait
  [ "$code" = 0 ] || cat "$folder/log"
  rm -rf "$folder"
}
trap finish EXIT

# The servers use a free workload address of `vms`.
endpoint=10.89.3.9
python -c 'import os, pathlib
from harness.demo import register
folder = pathlib.Path(os.environ["RIALTO_DEMO_FOLDER"])
register(folder, "vms", "grpc-go", {"grpc": 10000})
register(folder, "vms", "chat", {"http": 8000})'
serve() { "$RIALTO" demo exec vms -- "$@" >>"$folder/log" 2>&1 & children+=($!); }
serve "$programs/server" --port 10000
serve "$programs/bin/python" websocket.py serve "$endpoint" 8000

host="grpc-go.books.svc.clusterset.local"
call() { "$RIALTO" demo exec east -- timeout 60 "$@"; }
until call "$programs/client" --server_host "$host" --server_port 10000 --test_case empty_unary \
  >/dev/null 2>&1; do kill -0 "${children[@]}"; done

failed=0
check() {
  if call "${@:2}" >"$folder/told" 2>&1; then echo "passed: $1"; else
    echo "FAILED: $1"; cat "$folder/told"; failed=1
  fi
}
for case in empty_unary large_unary client_streaming server_streaming ping_pong empty_stream \
  timeout_on_sleeping_server cancel_after_begin cancel_after_first_response \
  status_code_and_message special_status_message custom_metadata unimplemented_method \
  unimplemented_service orca_per_rpc orca_oob; do
  # The last two cases check the load reports that reach the client's load balancer.
  check "grpc-go $case" "$programs/client" --server_host "$host" --server_port 10000 \
    --test_case "$case" \
    --service_config_json '{"loadBalancingConfig":[{"test_backend_metrics_load_balancer":{}}]}'
done
chat=chat.books.svc.clusterset.local:8000
check "WebSocket over HTTP/1.1" "$programs/bin/python" websocket.py call "ws://$chat/"
check "WebSocket over HTTP/2" "$programs/bin/python" websocket.py call "ws+rfc8441://$chat/"
check "h2load, 2,000 requests from 8 clients" sh -c \
  "h2load -n 2000 -c 8 -m 10 http://$chat/about | tee /dev/stderr | grep -q 'status codes: 2000 2xx'"
exit "$failed"
