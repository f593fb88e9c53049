#!/bin/sh
# sudo [-u USER] COMMAND..., for root.
[ "$1" = -u ] || exec "$@"
shift
exec setpriv --reuid "$@"
