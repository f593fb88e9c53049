# The task pages' commands turn on mutual TLS from callers and to endpoints, and HTTP/3 at an edge.
# Needs kubebox's clusters, Go, and what `make test` installs: nginx, curl, OpenSSL and aioquic.
# shellcheck shell=bash disable=SC2154

tls_python=${CARGO_TARGET_DIR:-target}/tests/venv/bin/python
nginx=$(PATH=$PATH:/usr/sbin command -v nginx || true)
if [ -z "$KUBEBOX" ] || [ -z "$nginx" ] || ! "$tls_python" -c 'import aioquic' 2>/dev/null; then
  step "SKIPPED: the TLS check needs kubebox's clusters, nginx and aioquic"
  return 0
fi
tls=$work/tls web_name=web.vault.svc.clusterset.local

vault() { k "$1" --namespace vault "${@:2}"; }
# page_block PAGE LANGUAGE N: that code block, for vault/web; other checks occupy `books`.
page_block() {
  awk -v fence='```'"$2" -v wanted="$3" \
    '/^```/ { inside = $0 == fence && ++seen == wanted; next } inside' "docs/tasks/$1" |
    sed "s/^\\$ //; s/books/vault/g; s/ratings/web/g; s|deploy/helm|$PWD/&|"
}
follow_page() { # KUBECONFIG PAGE LANGUAGE N
  KUBECONFIG=$1 env --chdir "$tls" bash -ec "$(page_block "${@:2}")" >"$tls/log" 2>&1 ||
    { cat "$tls/log" >&2; return 1; }
}
issue_certificate() { # NAME DNS-NAME
  openssl req -x509 -newkey rsa:2048 -nodes -subj "/CN=$1" -keyout "$tls/$1.key" \
    -out "$tls/$1.crt" -CA "$tls/ca.crt" -CAkey "$tls/ca.key" -addext basicConstraints=CA:FALSE \
    -addext "subjectAltName=DNS:$2" 2>/dev/null
}
tls_helm() { helm --kubeconfig "$1" --namespace rialto "${@:2}"; }
pod_curl() { vault "$EAST" exec caller -- curl --silent --show-error --max-time 5 "$@"; }
plain_call() { pod_curl "http://$web_name:8443/"; }
tls_call() {
  pod_curl --cacert ca.crt --connect-to ::rialto-gateway.rialto:9444 "$@" "https://$web_name/"
}
edge_ports() { vault "$EAST" get services -o 'jsonpath=[{.items[*].spec.ports[*].protocol}]'; }
edge_tcp() {
  curl --silent --show-error --include --noproxy '*' --max-time 5 --cacert "$tls/ca.crt" \
    --resolve "server.test:8443:$edge_address" https://server.test:8443/
}
edge_http3() {
  PYTHONPATH=tests timeout 5 "$tls_python" -B -m clients.http3 "$edge_address" 8443 /
}

# The directory is also the image of both pods.
mkdir -p "$tls"/{etc,var/lib/nginx}
follow_page "$EAST" caller-certificates.md console 1
issue_certificate web web.example.com
issue_certificate client gateway.example.com
issue_certificate tls server.test
for program in "$nginx" "$(command -v curl)"; do
  install -D -t "$tls/usr/bin" "$program"
  ldd "$program" | grep -o '/[^ ]*' | xargs cp --parents --dereference --target-directory "$tls"
done
echo root:x:0:0::/: >"$tls/etc/passwd"
echo root:x:0: >"$tls/etc/group"
cat >"$tls/nginx.conf" <<'X'
daemon off; user root; pid /nginx.pid; events {}
http { access_log off; server {
  listen 8443 ssl;
  ssl_certificate /web.crt; ssl_certificate_key /web.key;
  ssl_client_certificate /ca.crt; ssl_verify_client on;
  return 200 "$ssl_server_name $ssl_client_s_dn $http_x_forwarded_client_cert";
} }
X
for cluster in "$KUBEBOX_EAST" "$KUBEBOX_WEST"; do
  "$KUBEBOX" image "${cluster% *}" docker.io/library/tls:test "$tls" nginx -e stderr -c /nginx.conf
done
declare -A revision_before
for config in "$EAST" "$WEST"; do
  revision_before[$config]=$(tls_helm "$config" status rialto | sed -n 's/^REVISION: //p')
  install_gateway_api "$config"
  k "$config" create namespace vault >/dev/null
  until_has default vault "$config" get serviceaccounts
done
vault "$EAST" run caller --image tls:test >/dev/null
vault "$WEST" run web --image tls:test >/dev/null
vault "$WEST" apply -f - >/dev/null <<'X'
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {run: web}, ports: [{name: https, port: 8443, appProtocol: http}]}
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: web}
X
until_has "plain HTTP request was sent to HTTPS port" plain_call

page_block backend-tls.md yaml 1 >"$tls/tls.yaml"
follow_page "$WEST" backend-tls.md sh 1
until_has "No required SSL certificate" plain_call
until_has "True True" vault "$WEST" get backendtlspolicy web -o 'jsonpath={..conditions[*].status}'
step "a BackendTLSPolicy encrypts the last hop, and nginx demands a client certificate"
follow_page "$WEST" backend-tls.md sh 2
are_ready "$WEST"
until_has "web.example.com CN=client" plain_call
step "west's gateways present the certificate of backendTls.clientCertificateSecret"

tls_helm "$EAST" upgrade rialto deploy/helm/rialto --reuse-values \
  --set edge.enabled=true,edge.replicas=1,networkPolicy.enabled=true >/dev/null
follow_page "$EAST" caller-certificates.md sh 1
are_ready "$EAST"
page_block caller-certificates.md yaml 1 >"$tls/strict.yaml"
r apply --wait -f "$tls/strict.yaml" >/dev/null
# The pod's own account is `default`, so this identity comes from the certificate.
as_shop="CN=client URI=spiffe://east.rialto/ns/vault/sa/shop"
until_has "$as_shop" tls_call --cert shop.crt --key shop.key
enforce
expect "demands a certificate" plain_call
expect "$as_shop" tls_call --cert shop.crt --key shop.key
expect "status 000" tls_call --write-out 'status %{http_code}'
until_has "it presents no certificate" checked
on_east_nodes "delete table ip policies"
r delete --wait -f "$tls/strict.yaml" >/dev/null 2>&1
step "with callerTls only a certificate gets through, also behind the chart's NetworkPolicy"

page_block http3.md yaml 1 >"$tls/gateway.yaml"
follow_page "$EAST" http3.md sh 1
vault "$EAST" apply -f - >/dev/null <<'X'
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web}
spec:
  parentRefs: [{name: public}]
  rules:
  - backendRefs: [{group: multicluster.x-k8s.io, kind: ServiceImport, name: web, port: 8443}]
X
vault "$EAST" wait gateway/public --for condition=Programmed --timeout 120s >/dev/null
edge_address=$(vault "$EAST" get gateway/public -o 'jsonpath={.status.addresses[0].value}')
until_has CN=client edge_tcp
expect 'alt-svc: h3=":8443"' edge_tcp
expect "200 web.example.com CN=client" edge_http3
step "aioquic reaches west over HTTP/3, through the load balancer of east's edge"

# Both ports of the Service have the same number, which a merge by number would confuse.
vault "$EAST" annotate gateway/public edge.rialto.dev/http3- >/dev/null
until_has "[TCP]" edge_ports
expect CN=client edge_tcp
k "$EAST" apply -f "$tls/gateway.yaml" >/dev/null
until_has "[TCP UDP]" edge_ports
until_has "200 web.example.com CN=client" edge_http3
expect CN=client edge_tcp
step "the annotation removes and adds the UDP port of a running edge"

for config in "$EAST" "$WEST"; do k "$config" delete namespace vault --wait=false >/dev/null; done
for config in "$EAST" "$WEST"; do
  k "$config" wait namespace/vault --for delete --timeout 120s >/dev/null
  tls_helm "$config" rollback rialto "${revision_before[$config]}" >/dev/null
done
for config in "$EAST" "$WEST"; do
  are_ready "$config"
  k "$config" --namespace rialto delete --ignore-not-found \
    secret/{caller-tls,backend-client} configmap/caller-ca >/dev/null
  k "$config" delete -f "$(gateway_api_crds)" >/dev/null
done
step "both releases are rolled back"
