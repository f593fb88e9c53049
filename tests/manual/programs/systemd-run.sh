#!/bin/sh
# systemd-run --unit NAME COMMAND...
log=/run/journal/$2.log
shift 2
"$@" </dev/null >>"$log" 2>&1 &
