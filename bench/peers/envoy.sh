#!/usr/bin/env bash
# Starts Envoy, or the binary that ENVOY_BIN names. Variants between gateways: tcp (a TLS connection
# per client), connect (TCP in HTTP/2 CONNECT), h2, h3 and thrift. FB_FILTER names a proxy-wasm module.
set -euo pipefail
mkdir -p "$FB_WORK"
python3 "$(dirname "$0")/envoy_config.py" > "$FB_WORK/envoy.json"
exec "${ENVOY_BIN:-envoy}" -c "$FB_WORK/envoy.json" --concurrency 1 --disable-hot-restart -l error
