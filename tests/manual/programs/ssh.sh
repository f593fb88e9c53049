#!/bin/sh
# ssh MACHINE COMMAND...: enters the machine's namespaces.
pid=$(cat "$MACHINES/$1/pid")
shift
exec nsenter --target "$pid" --net --mount --uts sh -c "$*"
