#!/usr/bin/env bash
# Builds the programs of tests/programs/ whose compilers are installed, then runs a suite.
# The Makefile calls it with RIALTO set and with the packages of requirements.txt on PATH.
#
#   run.sh gate [ARGUMENT...]              see gate/__main__.py
#   run.sh fast [PYTEST ARGUMENT...]       the gate's Python tests, in one process
#   run.sh clients [PYTEST ARGUMENT...]    the differential suite
#   run.sh released [PYTEST ARGUMENT...]   components of RIALTO_RELEASED with the current ones
#   run.sh demo [PYTEST ARGUMENT...]       the command line, real programs and a browser on demos
#   run.sh networks [PYTEST ARGUMENT...]   sites behind NAT and a proxy
#   run.sh registries [PYTEST ARGUMENT...] Consul, Eureka and ZooKeeper in such sites
#   run.sh stateful [PYTEST ARGUMENT...]   Kafka and Redis Cluster in such a site
#   run.sh manual [PYTEST ARGUMENT...]     the manual's pages for Linux machines
#   run.sh examples [PYTEST ARGUMENT...]   the manual's examples on a demo
#   run.sh model [ARGUMENT...]             see model/__main__.py
#   run.sh soak [ARGUMENT...]              see soak.py
#
# With OUTSIDE_GATE=1, pytest leaves out the tests that the gate runs.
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

if [[ ! "$suite" =~ ^(model|manual|examples|demo)$ ]] && command -v go >/dev/null; then
  go build -C programs/go -buildvcs=false -o "$PROGRAMS/go" .
fi

pytest() { ./isolated.sh python -u -m pytest ${OUTSIDE_GATE:+-m slow} "$@"; }
registries=(networks/test_{consul*,java_registries,dubbo_calls}.py)

case $suite in
  gate) python -m gate --logs "$cache/gate" "$@" ;;
  fast)
    packages='clients demo federation gate journey manual model networks runner'
    pytest -m 'not slow' -o "testpaths=$packages" "$@"
    ;;
  clients)
    if command -v mvn >/dev/null && command -v javac >/dev/null; then
      download_libraries java
      cp -r "$libraries" "$PROGRAMS/java"
      javac -cp "$PROGRAMS/java/*" -d "$PROGRAMS/java" programs/java/*.java
    fi
    pytest --ignore=clients/test_releases.py "$@"
    ;;
  released) pytest federation/test_upgrade.py clients/test_releases.py "$@" ;;
  demo) pytest --capture=no -o 'testpaths=demo journey' "$@" ;;
  networks)
    pytest -o testpaths=networks -rP "${registries[@]/#/--ignore=}" \
      --ignore=networks/test_stateful.py "$@"
    ;;
  registries) pytest -o "testpaths=${registries[*]}" -rP "$@" ;;
  stateful)
    download_libraries kafka
    KAFKA_LIBRARIES="$libraries" pytest networks/test_stateful.py -rP "$@"
    ;;
  manual) pytest manual/test_machines.py "$@" ;;
  examples) pytest manual/test_examples.py "$@" ;;
  model) ./isolated.sh python -u -m model --results "$cache/model" "$@" ;;
  soak) python soak.py "$@" ;;
  *) echo "unknown suite $suite; the first lines of $0 list them" >&2; exit 2 ;;
esac
