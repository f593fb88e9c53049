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

global=("maxconn 8000") frontend=("default_backend u") backends=()
if [ -n "${FB_SERVICES:-}" ]; then
  # Idle connections need no second descriptor, so the limit on open files may be lower.
  global=("maxconn 12000" "no strict-limits" "log stdout format raw local0")
  frontend=("log global" "option httplog" "timeout http-keep-alive 2m")
  frontend+=("use_backend %[base,map_beg($FB_WORK/routes.map)]")
  if [ "$FB_ROLE" = edge ]; then
    frontend+=("http-request set-header X-Forwarded-Proto https")
    frontend+=("unique-id-format %[uuid()]" "unique-id-header X-Request-ID")
  fi
  while read -r host endpoint; do
    if [ "$FB_ROLE" = gwa ]; then
      echo "$host/api/ u"
    else
      echo "$host/api/ $host"
      backends+=("backend $host" "$reuse" "server s1 $endpoint")
    fi
  done < "$FB_SERVICES" > "$FB_WORK/routes.map"
fi

cat > "$FB_WORK/haproxy.cfg" <<CONFIG
global
  nbthread 1
$(printf '  %s\n' "${global[@]}")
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
$(printf '  %s\n' "${frontend[@]}")
backend u
  $reuse
  server s1 $FB_UPSTREAM $server_options
$(printf '  %s\n' "${failover[@]}" "${backends[@]}")
CONFIG
exec haproxy -db -f "$FB_WORK/haproxy.cfg"
