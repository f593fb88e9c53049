# An ingress controller in one cluster reaches a service of the other, and is a caller like any pod.
# Needs kubebox's clusters, and a statically linked Traefik 3 as TRAEFIK or on the PATH.
# shellcheck shell=bash disable=SC2154

traefik=${TRAEFIK:-$(command -v traefik || true)}
if [ -z "${KUBEBOX:-}" ] || [ -z "$traefik" ]; then
  step "SKIPPED: the ingress check needs kubebox's clusters and TRAEFIK"
  return 0
fi

# ingress_to NAMESPACE SERVICE HOST
ingress_to() {
  cat <<X
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: $2, namespace: $1}
spec:
  rules:
  - host: $3
    http:
      paths: [{path: /, pathType: Prefix, backend: {service: {name: $2, port: {number: 80}}}}]
X
}

# ingress_allow NAMESPACE/sa/ACCOUNT: only this caller of east may call hello.
ingress_allow() {
  sed "s|shop/sa/buyer|$1|" deploy/examples/kubernetes/access-policy.yaml >"$work/ingress-policy.yaml"
  r apply --wait -f "$work/ingress-policy.yaml" >/dev/null 2>&1
}

# through_ingress HOST. The pause keeps the connection open: Traefik cancels a half-closed request.
through_ingress() {
  in_pod "$EAST" client \
    "{ printf 'GET / HTTP/1.0\r\nHost: $1\r\n\r\n'; sleep 1; } | nc -w 5 $ingress_address 8000"
}

tests/kubernetes/traefik.sh "$traefik" "${KUBEBOX_EAST% *}" >"$work/traefik.yaml"
k "$WEST" apply -f deploy/examples/kubernetes/hello.yaml >/dev/null
k "$EAST" apply -f deploy/examples/kubernetes/client.yaml >/dev/null
k "$EAST" apply -f "$work/traefik.yaml" >/dev/null
k "$EAST" --namespace shop wait --for condition=Ready pod/client --timeout 60s >/dev/null
k "$EAST" --namespace ingress wait --for condition=Ready pod/traefik --timeout 60s >/dev/null
ingress_address=$(k "$EAST" --namespace ingress get pod traefik -o 'jsonpath={.status.podIP}')
step "Traefik $("$traefik" version | awk '/^Version/ {print $2}') runs in east"

k "$EAST" apply -f deploy/examples/kubernetes/ingress.yaml >/dev/null
until_has "hello from west" through_ingress hello.example.com
step "it reaches west through an ExternalName Service"

import_service=$(k "$EAST" --namespace rialto get services -o \
  'jsonpath={.items[?(@.metadata.annotations.rialto\.dev/service=="shop/hello")].metadata.name}')
ingress_to rialto "$import_service" derived.example.com | k "$EAST" apply -f - >/dev/null
until_has "hello from west" through_ingress derived.example.com
step "it reaches west through the endpoints of the import's Service, $import_service"

# Traefik does not read ServiceImports. A copy of the import's slice makes it dial the address and
# port that a controller which reads them would dial.
import_slice() {
  k "$EAST" --namespace shop get endpointslices \
    --selector multicluster.kubernetes.io/service-name=hello -o "jsonpath={.items[0].$1}"
}
until_has "addresses" import_slice endpoints
cat >"$work/ingress-slice.yaml" <<X
apiVersion: v1
kind: Service
metadata: {name: hello-slice, namespace: shop}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: hello-slice, namespace: shop, labels: {kubernetes.io/service-name: hello-slice}}
addressType: $(import_slice addressType)
endpoints: [{addresses: $(import_slice 'endpoints[0].addresses'), conditions: {ready: true, serving: true}}]
ports: $(import_slice ports)
---
$(ingress_to shop hello-slice slice.example.com)
X
k "$EAST" apply -f "$work/ingress-slice.yaml" >/dev/null
until_has "hello from west" through_ingress slice.example.com
step "it reaches west at the address and port in the ServiceImport's EndpointSlice"

ingress_allow shop/sa/buyer
for host in hello derived slice; do until_has "403 Forbidden" through_ingress "$host.example.com"; done
ingress_allow ingress/sa/traefik
for host in hello derived slice; do until_has "hello from west" through_ingress "$host.example.com"; done
step "on all three paths, an AccessPolicy sees the controller's service account"

r delete accesspolicy shop/hello-buyers --wait >/dev/null 2>&1
k "$EAST" --namespace rialto delete ingress "$import_service" >/dev/null
k "$EAST" delete -f "$work/ingress-slice.yaml" -f deploy/examples/kubernetes/ingress.yaml >/dev/null
k "$EAST" delete --ignore-not-found -f "$work/traefik.yaml" >/dev/null
