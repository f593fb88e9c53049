#!/usr/bin/env bash
# Sends a federation's traces, access log and audit log to real programs: an OpenTelemetry
# collector, Jaeger behind it, and rsyslog. Builds the first two from Go modules, once.
#
# `make test-telemetry` runs it with the Python packages of the tests.
set -euo pipefail
cd "$(dirname "$0")/../.."
rialto=$(realpath "${RIALTO:-target/release/rialto}")
built=$(realpath -m "${1:-${CARGO_TARGET_DIR:-target}/telemetry}")
collector=$built/collector/collector jaeger=$built/jaeger/jaeger

for program in go rsyslogd curl python3; do
  command -v "$program" >/dev/null || { echo "\`$program\` is missing" >&2; exit 1; }
done
if ! [ -x "$collector" ]; then
  mkdir -p "$built/collector"
  cp tests/telemetry/collector.go "$built/collector/main.go"
  core=go.opentelemetry.io/collector contrib=github.com/open-telemetry/opentelemetry-collector-contrib
  (cd "$built/collector" && rm -f go.mod && go mod init collector &&
    go get $core/otelcol@v0.165.0 $core/receiver/otlpreceiver@v0.165.0 \
      $core/exporter/otlpexporter@v0.165.0 $contrib/receiver/filelogreceiver@v0.165.0 \
      $contrib/exporter/fileexporter@v0.165.0 && go mod tidy && go build -o collector .)
fi
if ! [ -x "$jaeger" ]; then
  mkdir -p "$built/jaeger"
  (cd "$built/jaeger" && rm -f go.mod && go mod init jaeger &&
    go get -tool github.com/jaegertracing/jaeger/cmd/jaeger@v1.75.0 &&
    go build -o jaeger github.com/jaegertracing/jaeger/cmd/jaeger)
fi

work=$(mktemp -d)
export TEST_FOLDER=$work
# shellcheck source=/dev/null
. tests/telemetry/processes.sh
read -r otlp jaeger_otlp jaeger_http jaeger_grpc syslog < <(python3 -c '
import socket
held = [socket.create_server(("127.0.0.1", 0)) for _ in range(5)]
print(*(it.getsockname()[1] for it in held))')

cat >"$work/jaeger.yaml" <<YAML
extensions:
  jaeger_storage: {backends: {kept: {memory: {max_traces: 10000}}}}
  jaeger_query:
    storage: {traces: kept}
    http: {endpoint: 127.0.0.1:$jaeger_http}
    grpc: {endpoint: 127.0.0.1:$jaeger_grpc}
receivers: {otlp: {protocols: {grpc: {endpoint: 127.0.0.1:$jaeger_otlp}}}}
exporters: {jaeger_storage_exporter: {trace_storage: kept}}
service:
  extensions: [jaeger_storage, jaeger_query]
  pipelines: {traces: {receivers: [otlp], exporters: [jaeger_storage_exporter]}}
  telemetry: {metrics: {level: none}}
YAML
run jaeger "$jaeger" --config "$work/jaeger.yaml"

# The recipes of deploy/logs/, unchanged except for addresses and paths.
recipe() {
  sed -e "s#/var/log/rialto/#$work/#" -e "s/0.0.0.0:4317/127.0.0.1:$otlp/" \
    -e "s/jaeger.example.net:4317/127.0.0.1:$jaeger_otlp/" \
    -e "s/logs.example.net/127.0.0.1/" -e "s/Port=\"514\"/Port=\"$syslog\"/" "deploy/logs/$1"
}
recipe collector.yaml >"$work/collector.yaml"
cat >"$work/kept.yaml" <<YAML
# Jaeger does not accept logs.
exporters: {file: {path: $work/logs.json, flush_interval: 100ms}}
service:
  pipelines: {logs: {exporters: [file]}}
  telemetry: {metrics: {level: none}}
YAML
run collector "$collector" --config "file:$work/collector.yaml" --config "file:$work/kept.yaml"
run syslog python3 -c '
import socketserver, sys
class Lines(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            print(line.decode().rstrip(), flush=True)
socketserver.ThreadingTCPServer(("127.0.0.1", int(sys.argv[1])), Lines).serve_forever()' "$syslog"
{ echo "global(workDirectory=\"$work\")"; recipe rsyslog.conf; } >"$work/rsyslog.conf"
touch "$work/access.log"
run rsyslog rsyslogd -n -f "$work/rsyslog.conf" -i "$work/rsyslog.pid"

listens() { python3 -c 'import socket, sys; socket.create_connection(("127.0.0.1", int(sys.argv[1])))' "$1"; }
until_true "Jaeger accepts spans" listens "$jaeger_otlp"
until_true "the collector accepts spans" listens "$otlp"

# A Python module of tests/harness/ runs in the background.
launch() { run "$1" env RIALTO="$rialto" python -m "harness.$1" "${@:2}"; }
launch demo --traces "127.0.0.1:$otlp" -- sh -c 'echo "$RIALTO_DEMO_FOLDER" >"$TEST_FOLDER/folder"; exec sleep infinity'
until_true "the demo is ready" test -s "$work/folder"
RIALTO_DEMO_FOLDER=$(<"$work/folder")
export RIALTO_DEMO_FOLDER

trace=0123456789abcdef0123456789abcdef
call() { "$rialto" demo exec vms -- curl -sSf -m 5 -H "traceparent: 00-$trace-00000000000000aa-01" "http://$1.books.svc.clusterset.local:9080/"; }
until_true "the bookstore serves a page" call productpage
is_whole() {
  curl -sSf "http://127.0.0.1:$jaeger_http/api/traces/$trace" | python3 tests/telemetry/whole.py
}
until_true "Jaeger has the request's trace through two gateways" is_whole
cat "$work/last"

log=$("$rialto" demo ps | awk '$1 == "vms.gateway-1" { print $3 }')
grep '^{' "$log" >>"$work/access.log"
until_true "rsyslog forwards the access log" grep -q '"service":"books/productpage"' "$work/syslog.log"
tail -n 1 "$work/syslog.log"
until_true "the collector reads the access log" grep -q 'books/productpage' "$work/logs.json"

launch control_plane "$work" \
  --settings "{\"auditLog\": \"otlp\", \"otlp\": {\"endpoint\": \"http://127.0.0.1:$otlp\"}}"
until_true "the collector receives the control plane's audit log" grep -q 'rialto.change' "$work/logs.json"
