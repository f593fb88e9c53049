#!/usr/bin/env bash
# Measures Rialto beside the peers that are installed, and ends with one table of ratios.
# CASES, REPS (5), PEERS and RESULTS are described in bench/README.md; options go to measure.py.
# RIALTO_BIN and CONTROL_BENCH name the programs; `make bench` builds them.
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)"
export RIALTO_BIN="${RIALTO_BIN:-$here/../target/release/rialto}"
results="${RESULTS:-$(mktemp -d)}"
export FIGURES="$results/figures.tsv"
all=twohop,wan-bbr,wan-far,wan-cubic,failover,edge,production-edge,production-pair,tls,thrift,filter
all+=,http2,grpc,udp,dns,writes,control
cases=",${CASES:-$all},"
reps="${REPS:-5}"
mkdir -p "$results"
: > "$FIGURES"

# The kernel caches a file that was just written in pieces of up to 2 MiB, and maps them whole.
# Read from disk, as after a reboot, a program takes the same memory however it was installed.
for program in "$RIALTO_BIN" haproxy nginx "${ENVOY_BIN:-envoy}"; do
  program="$(command -v "$program")" || continue
  mapfile -t libraries < <(ldd "$program" 2> /dev/null | grep -o '/[^ ]*')
  for file in "$program" "${libraries[@]}"; do
    sync "$file"
    dd if="$file" iflag=nocache count=0 status=none
  done
done

peers="${PEERS:-}"
if [ -z "$peers" ]; then
  ! command -v haproxy > /dev/null || peers+=haproxy-h2,haproxy-tcp,
  ! command -v "${ENVOY_BIN:-envoy}" > /dev/null || peers+=envoy-connect,
fi

# Those of the cases that were asked for, joined by commas.
asked() { local found=; for one in "$@"; do [[ "$cases" != *",$one,"* ]] || found+=",$one"; done; echo "${found#,}"; }

kit() { # RESULT CASES REPS OPTIONS...
  [ -n "$2" ] || return 0
  local result="$results/$1.json" cases="$2" reps="$3"
  shift 3
  "$here/measure.py" --out "$result" --cases "$cases" --peers "${peers%,}" --reps "$reps" \
    --wan haproxy-tcp --wan-bbr haproxy-tcp \
    --extra rialto-tcp="$here/launch.sh":tcp --extra rialto-http="$here/launch.sh":http "$@" &
  # A signal to this script alone must reach measure.py too, which then cleans up.
  trap 'kill $! 2> /dev/null || true; wait; exit 130' INT TERM HUP
  wait $!
  trap - INT TERM HUP
}

few=$(((reps + 1) / 2))
kit short "$(asked twohop)" "$reps" --extra rialto-two="$here/launch.sh":two \
  --extra rialto-policies="$here/launch.sh":policies "$@"
kit long "$(asked wan-bbr)" "$reps" --extra rialto-early="$here/launch.sh":early \
  --extra rialto-tls="$here/launch.sh":tls "$@"
kit far "$(asked wan-far)" "$reps" "$@"
# Cases that tell little new: what peers make of loss with Cubic, and who notices a lost gateway.
kit more "$(asked wan-cubic failover)" "$few" "$@"
kit edge "$(asked edge)" "$reps" "$@"
kit production "$(asked production-edge production-pair)" "$few" "$@"
! command -v haproxy > /dev/null || kit tls "$(asked tls)" "$reps" "$@"
kit envoy "$(asked thrift filter)" "$reps" "$@"
# A round takes only seconds, and single rounds differ by a tenth.
[ -z "$(asked http2)" ] || "$here/http2.py" --rounds "$((reps > 5 ? reps : 5))"
[ -z "$(asked grpc)" ] || "$here/http2.py" --rounds "$few" --grpc --requests 20000
[ -z "${RIALTO_RELEASED:-}" ] || "$here/compare.py" --rounds "$reps"
[ -z "$(asked udp)" ] || "$here/udp.py" --rounds "$few"
[ -z "$(asked dns)" ] || "$here/dns.py" --rounds "$few"
kit writes "$(asked writes)" "$reps"
if [ -n "$(asked control)" ]; then
  ! hash etcd etcdctl h2load 2> /dev/null || kit etcd etcd "$few"
  for _ in $(seq "$few"); do "$here/control.sh"; done
fi
shopt -s nullglob
for result in "$results"/*.json; do "$here/report.py" "$result"; done
"$here/ratios.py" "$FIGURES" "$results"/*.json
echo "The result files are in $results."
