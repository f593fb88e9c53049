#!/usr/bin/env bash
# Helpers that start programs and wait for conditions. Source this file with TEST_FOLDER set to a
# directory for the logs. When the script exits, the programs stop and the directory is removed.
chmod 755 "$TEST_FOLDER"
started=()
finish() {
  # Stop in reverse order, so that senders stop before their receivers.
  for ((at = ${#started[@]} - 1; at >= 0; at--)); do
    if kill "${started[at]}" 2>/dev/null; then wait "${started[at]}" 2>/dev/null || true; fi
  done
  rm -rf "$TEST_FOLDER"
}
trap finish EXIT
run() { # NAME COMMAND...
  "${@:2}" >"$TEST_FOLDER/$1.log" 2>&1 &
  started+=("$!")
}
until_true() { # DESCRIPTION COMMAND...
  for _ in $(seq 120); do
    if "${@:2}" >"$TEST_FOLDER/last" 2>&1; then
      echo "ok: $1"
      return
    fi
    sleep 0.5
  done
  echo "timed out after a minute: $1" >&2
  tail -n 20 "$TEST_FOLDER"/last "$TEST_FOLDER"/*.log >&2
  exit 1
}
