#!/usr/bin/env bash
# Programs that a test starts, and waits for; to be sourced, with TEST_FOLDER for what they write.
# They end with the script, and the folder goes.
chmod 755 "$TEST_FOLDER"
started=()
finish() {
  # The last that was started first: who sends goes before who receives.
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
until_true() { # WHAT COMMAND...
  for _ in $(seq 120); do
    if "${@:2}" >"$TEST_FOLDER/last" 2>&1; then
      echo "ok: $1"
      return
    fi
    sleep 0.5
  done
  echo "not in a minute: $1" >&2
  tail -n 20 "$TEST_FOLDER"/last "$TEST_FOLDER"/*.log >&2
  exit 1
}
