#!/usr/bin/env bash
# Copies the binary into a package or an image, without debug information.
#
#   install-binary.sh BINARY DESTINATION
set -euo pipefail
install -D -m 0755 "$1" "$2"
# The output of reorder.sh has none, and would crash after GNU strip.
sections="$(readelf --section-headers --wide "$2")"
[[ "$sections" == *.note.bolt_info* ]] || strip --strip-debug "$2"
