#!/usr/bin/env bash
# Builds the programs of tests/programs/ whose compilers are installed, then runs a suite.
# The Makefile calls it with RIALTO set and with the packages of requirements.txt on PATH.
#
#   run.sh clients [PYTEST ARGUMENT...]   the differential suite
#   run.sh networks [PYTEST ARGUMENT...]  sites behind NAT and a proxy
#   run.sh stateful [PYTEST ARGUMENT...]  Kafka and Redis Cluster in such a site
#   run.sh fast [PYTEST ARGUMENT...]      the gate's part of these, and manual/, model/ and runner/
#   run.sh manual [PYTEST ARGUMENT...]    the manual's pages for Linux machines
#   run.sh examples [PYTEST ARGUMENT...]  the manual's examples on a demo
#   run.sh model [ARGUMENT...]            see model/__main__.py
#   run.sh soak [ARGUMENT...]             see soak.py
set -euo pipefail
suite=$1
shift
RIALTO="$(realpath "$RIALTO")"
[ -z "${RIALTO_RELEASED:-}" ] || RIALTO_RELEASED="$(realpath "$RIALTO_RELEASED")"
cd "$(dirname "$0")/.."
cache="$(realpath -m "${CARGO_TARGET_DIR:-target}")/tests"
# Built anew for each run, so that a program is never older than its source.
PROGRAMS="$(mktemp -d)"
trap 'rm -rf "$PROGRAMS"' EXIT
export RIALTO PROGRAMS PYTHONDONTWRITEBYTECODE=1 PATH="$PATH:/usr/sbin:/sbin"
cd tests

# Sets `libraries` to a directory with the dependencies of programs/$1/pom.xml.
download_libraries() {
  libraries="$cache/$1-$(cksum <"programs/$1/pom.xml" | cut -d ' ' -f 1)"
  if [ ! -d "$libraries" ]; then
    mvn --quiet --batch-mode --file "programs/$1/pom.xml" dependency:copy-dependencies \
      -DoutputDirectory="$libraries.new"
    mv "$libraries.new" "$libraries"
  fi
}

if [[ ! "$suite" =~ ^(model|manual|examples)$ ]] && command -v go >/dev/null; then
  go build -C programs/go -buildvcs=false -o "$PROGRAMS/go" .
fi
if [ "$suite" = soak ]; then
  python soak.py "$@"
  exit
fi

module=pytest
if [ "$suite" = model ]; then
  module=model
  set -- --results "$cache/model" "$@"
elif [ "$suite" = fast ]; then
  set -- -m 'not slow' -o 'testpaths=clients manual model networks runner' "$@"
elif [ "$suite" = networks ]; then
  set -- -o testpaths=networks -rP "$@"
elif [ "$suite" = manual ]; then
  set -- manual/test_machines.py "$@"
elif [ "$suite" = examples ]; then
  set -- manual/test_examples.py "$@"
elif [ "$suite" = stateful ]; then
  download_libraries kafka
  export KAFKA_LIBRARIES="$libraries"
  set -- networks/test_stateful.py -rP "$@"
elif command -v mvn >/dev/null && command -v javac >/dev/null; then
  download_libraries java
  cp -r "$libraries" "$PROGRAMS/java"
  javac -cp "$PROGRAMS/java/*" -d "$PROGRAMS/java" programs/java/*.java
fi

# In a network namespace of its own every port is free and nothing outside can be reached.
# The first process of a PID namespace takes all others with it when it ends.
isolated=(unshare --net --pid --fork --kill-child --mount-proc)
[ "$(id -u)" = 0 ] || isolated+=(--map-root-user)
ulimit -n "$(ulimit -Hn)"
# One server gets 2,000 connections at once on each of five paths.
"${isolated[@]}" bash -c 'sysctl --quiet net.core.somaxconn=16384
  ip link set lo up && python -u -m "$0" "$@"; exit' "$module" "$@"
