#!/usr/bin/env bash
# Starts nginx. Variants between gateways: stream (a TLS connection per client) and l7 (HTTP/1.1).
set -euo pipefail
mkdir -p "$FB_WORK"

listen_options="" scheme=http tls="" stream_tls="" forwarded=""
case "$FB_ROLE" in
  gwa)
    scheme=https stream_tls="proxy_ssl on;"
    tls="proxy_ssl_certificate $FB_CERTS/a.crt; proxy_ssl_certificate_key $FB_CERTS/a.key;
    proxy_ssl_trusted_certificate $FB_CERTS/ca.pem; proxy_ssl_verify on;
    proxy_ssl_name gw-b.test; proxy_ssl_protocols TLSv1.3;"
    ;;
  gwb)
    listen_options=ssl
    tls="ssl_certificate $FB_CERTS/b.crt; ssl_certificate_key $FB_CERTS/b.key;
    ssl_client_certificate $FB_CERTS/ca.pem; ssl_verify_client on;
    ssl_protocols TLSv1.3; ssl_session_tickets off;"
    ;;
  edge)
    listen_options="ssl http2"
    tls="ssl_certificate $FB_CERTS/b.crt; ssl_certificate_key $FB_CERTS/b.key;
    ssl_protocols TLSv1.3;"
    forwarded="proxy_set_header X-Forwarded-For \$remote_addr;"
    ;;
esac

server_options="" backup="" retries=""
if [ -n "${FB_UPSTREAM2:-}" ]; then
  backup="server $FB_UPSTREAM2 backup;"
  retries="proxy_next_upstream error timeout non_idempotent;"
  if [ "${FB_FAIL:-default}" = fast ]; then
    server_options="max_fails=1 fail_timeout=2s"
    retries+=" proxy_connect_timeout 250ms; proxy_read_timeout 400ms;"
  fi
fi

main="user root; worker_processes 1; daemon off;
pid $FB_WORK/nginx.pid; error_log $FB_WORK/error.log warn;
worker_rlimit_nofile 65536; events { worker_connections 16384; }"

log=off
if [ -n "${FB_SERVICES:-}" ]; then
  log="/dev/stdout combined buffer=32k flush=200ms"
  forwarded+=" proxy_set_header Host \$host;"
  [ "$FB_ROLE" != edge ] ||
    forwarded+=" proxy_set_header X-Forwarded-Proto https; proxy_set_header X-Request-ID \$request_id;"
fi

# One server and one upstream for each service.
services_config() {
  local host endpoint upstream=u
  echo "server_names_hash_max_size 8192; server_names_hash_bucket_size 128;"
  while read -r host endpoint; do
    if [ "$FB_ROLE" != gwa ]; then
      upstream=$host
      echo "upstream $host { server $endpoint; keepalive 64; keepalive_requests 100000000; }"
    fi
    echo "server { listen $FB_LISTEN; server_name $host;"
    echo "  location /api/ { proxy_pass $scheme://$upstream; } }"
  done < "$FB_SERVICES"
}

http_config() {
  cat <<CONFIG
$main
http {
  access_log $log;
$(for kind in client_body proxy fastcgi uwsgi scgi; do echo "  ${kind}_temp_path $FB_WORK/$kind;"; done)
  tcp_nodelay on; keepalive_requests 100000000;
  upstream u {
    server $FB_UPSTREAM $server_options; $backup
    keepalive 256; keepalive_requests 100000000;
  }
  $tls
  proxy_http_version 1.1; proxy_set_header Connection "";
  proxy_buffering on; proxy_max_temp_file_size 0; client_body_buffer_size 128k;
  $forwarded $retries
  server {
    listen $FB_LISTEN $listen_options backlog=4096;
    location / { proxy_pass $scheme://u; }
  }
$([ -z "${FB_SERVICES:-}" ] || services_config)
}
CONFIG
}

stream_config() {
  local module
  module="$(nginx -V 2>&1 | sed -n 's/.*--modules-path=\([^ ]*\).*/\1/p')/ngx_stream_module.so"
  [ ! -f "$module" ] || echo "load_module $module;"
  cat <<CONFIG
$main
stream {
  tcp_nodelay on;
  upstream u { server $FB_UPSTREAM; }
  server {
    listen $FB_LISTEN $listen_options backlog=4096;
    proxy_pass u; $stream_tls
    $tls
  }
}
CONFIG
}

case "$FB_ROLE:${FB_VARIANT:-stream}" in
  gw?:stream) stream_config ;;
  *) http_config ;;
esac > "$FB_WORK/nginx.conf"
exec nginx -c "$FB_WORK/nginx.conf" -p "$FB_WORK"
