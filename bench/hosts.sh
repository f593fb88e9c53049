#!/usr/bin/env bash
# `make bench-hosts`: builds the stand-ins, and runs hosts/ in namespaces of its own.
set -euo pipefail
export PATH="$PATH:/usr/sbin:/sbin"
for program in go haproxy h2load nginx openssl curl ip; do
  command -v "$program" >/dev/null || { echo "$program is missing: see bench/README.md" >&2; exit 1; }
done
RIALTO="$(realpath -e "${RIALTO:?names the binary}")"
cd "$(dirname "$0")"
work="$(mktemp -d)"
go build -o "$work/stand-ins" hosts/stand_ins/*.go
ulimit -n "$(ulimit -Hn)"

# The first process of a PID namespace takes all others with it when it ends.
if ! RIALTO="$RIALTO" FB_WORKDIR="$work" PYTHONPATH="$PWD/../tests" \
  unshare --net --pid --fork --kill-child --mount-proc \
  bash -c 'ip link set lo up && python3 -B -u -m hosts "$@"; exit' bash "$@"; then
  echo "the logs are in $work" >&2
  exit 1
fi
rm -r "$work"
