#!/usr/bin/env bash
# Starts Caddy, or the binary that CADDY_BIN names. Variants between gateways: h2 and h3.
set -euo pipefail
mkdir -p "$FB_WORK/data"
python3 "$(dirname "$0")/caddy_config.py" > "$FB_WORK/caddy.json"
export XDG_DATA_HOME="$FB_WORK/data" XDG_CONFIG_HOME="$FB_WORK/data" HOME="$FB_WORK" GOMAXPROCS=1
exec "${CADDY_BIN:-caddy}" run --config "$FB_WORK/caddy.json"
