#!/usr/bin/env bash
# Runs a command in a network namespace of its own, where every port is free and nothing outside
# can be reached. The processes that it leaves behind end with it.
#
#   isolated.sh COMMAND...
set -euo pipefail
isolated=(unshare --net --pid --fork --kill-child --mount-proc)
[ "$(id -u)" = 0 ] || isolated+=(--map-root-user)
ulimit -n "$(ulimit -Hn)"
# One server gets 2,000 connections at once on each of five paths. The shell stays the namespace's
# first process, which collects the orphans.
PATH="$PATH:/usr/sbin:/sbin" exec "${isolated[@]}" bash -c 'sysctl --quiet net.core.somaxconn=16384
  ip link set lo up && "$@"; exit' - "$@"
