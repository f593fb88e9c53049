#!/usr/bin/env bash
# Starts stunnel as a gateway: a TLS connection per client.
set -euo pipefail
mkdir -p "$FB_WORK"

case "$FB_ROLE" in
  gwa) identity=a options=("client = yes" "checkHost = gw-b.test" "sni = gw-b.test") ;;
  *) identity=b options=("requireCert = yes") ;;
esac
cat > "$FB_WORK/stunnel.conf" <<CONFIG
foreground = yes
pid =
debug = 3
socket = l:TCP_NODELAY=1
socket = r:TCP_NODELAY=1
[s]
accept = $FB_LISTEN
connect = $FB_UPSTREAM
CAfile = $FB_CERTS/ca.pem
sslVersionMin = TLSv1.3
cert = $FB_CERTS/$identity.crt
key = $FB_CERTS/$identity.key
verifyChain = yes
$(printf '%s\n' "${options[@]}")
CONFIG
exec stunnel4 "$FB_WORK/stunnel.conf"
