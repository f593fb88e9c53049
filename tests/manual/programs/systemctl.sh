#!/usr/bin/env bash
# Stands in for systemd: runs a unit's commands with its user, capabilities and environment.
# It neither sandboxes nor restarts them; tests/deb.sh tests the units under the real one.
set -euo pipefail

setting() { sed -n "s/^$1=//p" "/usr/lib/systemd/system/$unit.service"; }
main_pid() { cat "/run/systemd/$unit.pid" 2>/dev/null; }
is_active() { kill -0 "$(main_pid)" 2>/dev/null; }

exec_in_unit() {
  local capabilities variables
  capabilities=$(setting AmbientCapabilities | sed 's/CAP_/+/g; s/ /,/g; s/.*/\L&/')
  mapfile -t variables < <(xargs -rn 1 2>/dev/null </etc/rialto/node.env)
  # shellcheck disable=SC2086  # the words of a command
  exec env -i --chdir / "${variables[@]}" setpriv --reuid "$(setting User)" \
    --regid "$(setting Group)" --clear-groups \
    --inh-caps "${capabilities:--all}" --ambient-caps "${capabilities:--all}" $1
}

start() {
  local line
  install -d -o rialto -g rialto -m 0700 /var/lib/rialto /var/log/rialto /run/rialto
  while read -r line; do ${line#*+} || [[ $line == -* ]]; done < <(setting ExecStartPre)
  exec_in_unit "$(setting ExecStart)" </dev/null >>"/run/journal/$unit.log" 2>&1 &
  echo $! >"/run/systemd/$unit.pid"
}

stop() {
  ! is_active || kill "$(main_pid)"
  while is_active; do sleep 0.05; done
}

reload() {
  local printed
  printed=$(exec_in_unit "$(setting ExecReload | sed "s/\$MAINPID/$(main_pid)/")")
  cut -d ' ' -f 2 <<<"$printed" >"/run/systemd/$unit.pid"
}

for unit in "$@"; do
  [[ $unit == rialto-* ]] || continue
  case "$*" in
    'enable --now '*) start ;;
    'disable --now '*) stop ;;
    'restart '*) stop; start ;;
    'reload '*) reload ;;
    'is-active '*) if is_active; then echo active; else echo inactive; fi ;;
    show*MainPID*) main_pid ;;
    show*NRestarts*) if is_active; then echo 0; else echo 1; fi ;;
    *) echo "the test's systemctl does not know: $*" >&2; exit 2 ;;
  esac
done
