#!/usr/bin/env bash
# Starts HAProxy. Variants between gateways: tcp (a TLS connection per client) and h2 (HTTP/2).
set -euo pipefail
mkdir -p "$FB_WORK"

tls="ca-file $FB_CERTS/ca.pem verify required ssl-min-ver TLSv1.3"
mode=http reuse="http-reuse always" bind_options="" server_options="" forwarded=""
case "$FB_ROLE:${FB_VARIANT:-tcp}" in
  gw?:tcp) mode=tcp reuse="" ;;
  gw?:h2) tls+=" alpn h2" ;;
esac
case "$FB_ROLE" in
  gwa) server_options="ssl crt $FB_CERTS/a.both.pem $tls verifyhost gw-b.test" ;;
  gwb) bind_options="ssl crt $FB_CERTS/b.both.pem $tls" ;;
  edge)
    bind_options="ssl crt $FB_CERTS/b.both.pem ssl-min-ver TLSv1.3 alpn h2,http/1.1"
    forwarded="option forwardfor"
    ;;
esac

failover=()
if [ -n "${FB_UPSTREAM2:-}" ]; then
  server_options+=" check"
  if [ "${FB_FAIL:-default}" = fast ]; then
    server_options+=" inter 200ms fall 1 rise 1 on-marked-down shutdown-sessions"
    failover+=("timeout check 200ms" "timeout connect 250ms" "retry-on all-retryable-errors")
  fi
  failover+=("server s2 $FB_UPSTREAM2 $server_options backup" "option redispatch 1" "retries 3")
fi

cat > "$FB_WORK/haproxy.cfg" <<CONFIG
global
  nbthread 1
  maxconn 8000
  tune.h2.initial-window-size 4194304
defaults
  mode $mode
  timeout connect 5s
  timeout client 60s
  timeout server 60s
  option dontlognull
frontend f
  bind $FB_LISTEN backlog 4096 $bind_options
  $forwarded
  default_backend u
backend u
  $reuse
  server s1 $FB_UPSTREAM $server_options
$(printf '  %s\n' "${failover[@]}")
CONFIG
exec haproxy -db -f "$FB_WORK/haproxy.cfg"
