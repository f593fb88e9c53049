#!/usr/bin/env bash
# Measures Rialto beside the peers that are installed, and ends with one table of ratios. BENCH names
# the folder of the benchmark kit; CASES (some of them), REPS (5) and PEERS choose; more options go to
# the kit. RIALTO_BIN and CONTROL_BENCH name the programs; `make bench` builds them.
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)"
BENCH="$(cd "${BENCH:?names the folder of the benchmark kit; see docs/performance.md}" && pwd)"
export BENCH
export RIALTO_BIN="${RIALTO_BIN:-$here/../target/release/rialto}"
results="${RESULTS:-$(mktemp -d)}"
export FIGURES="$results/figures.tsv"
cases=",${CASES:-twohop,wan-bbr,wan-cubic,failover,http2,udp,dns,control},"
reps="${REPS:-5}"
mkdir -p "$results"
: > "$FIGURES"

peers="${PEERS:-}"
if [ -z "$peers" ]; then
  ! command -v haproxy > /dev/null || peers+=haproxy-h2,haproxy-tcp,
  ! command -v "${ENVOY_BIN:-envoy}" > /dev/null || peers+=envoy-connect,
  [ -z "${ZTUNNEL_BIN:-}" ] || peers+=ztunnel,
fi

# Those of the cases that were asked for, joined by commas.
asked() { local found=; for one in "$@"; do [[ "$cases" != *",$one,"* ]] || found+=",$one"; done; echo "${found#,}"; }

kit() { # RESULT CASES REPS OPTIONS...
  [ -n "$2" ] || return 0
  local result="$results/$1.json" cases="$2" reps="$3"
  shift 3
  "$here/kit.py" --out "$result" --cases "$cases" --peers "${peers%,}" --reps "$reps" \
    --wan haproxy-tcp,ztunnel --wan-bbr haproxy-tcp,ztunnel \
    --extra rialto-tcp="$here/launch.sh":tcp --extra rialto-http="$here/launch.sh":http "$@"
}

few=$(((reps + 1) / 2))
"$BENCH/build.sh"
kit short "$(asked twohop)" "$reps" --extra rialto-two="$here/launch.sh":two \
  --extra rialto-policies="$here/launch.sh":policies "$@"
kit long "$(asked wan-bbr)" "$reps" "$@"
# Cases that tell little new: what peers make of loss with Cubic, and who notices a lost gateway.
kit more "$(asked wan-cubic failover)" "$few" "$@"
[ -z "$(asked http2)" ] || "$here/http2.py" --rounds "$few"
[ -z "${RIALTO_RELEASED:-}" ] || "$here/compare.py" --rounds "$reps"
[ -z "$(asked udp)" ] || "$here/udp.py" --rounds "$few"
[ -z "$(asked dns)" ] || "$here/dns.py" --rounds "$few"
if [ -n "$(asked control)" ]; then
  ! command -v etcd h2load > /dev/null || kit etcd etcd "$few"
  "$here/control.sh"
fi
shopt -s nullglob
for result in "$results"/*.json; do "$BENCH/report.py" "$result"; done
"$here/ratios.py" "$FIGURES" "$results"/*.json
