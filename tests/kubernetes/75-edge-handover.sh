# A stopping edge serves for as long as its EndpointSlice is late, as it is behind a restarting
# gateway's. Needs kubebox's clusters, whose controller manager it pauses, and Go.
# shellcheck shell=bash disable=SC2154

if [ -z "$KUBEBOX" ]; then
  step "SKIPPED: the edge's handover needs kubebox's clusters"
  return 0
fi
front() { k "$EAST" --namespace front "$@"; }
east_helm() { helm --kubeconfig "$EAST" --namespace rialto "$@" >/dev/null; }
edge_status() {
  curl --silent --noproxy '*' --max-time 5 --output /dev/null --write-out '%{http_code}\n' \
    "http://$front_address/"
}

install_gateway_api "$EAST"
east_helm upgrade rialto deploy/helm/rialto --reset-then-reuse-values \
  --set edge.enabled=true,edge.replicas=1,edge.config.handoverTimeMax=5s
are_ready "$EAST"
k "$EAST" create namespace front >/dev/null
front apply -f - >/dev/null <<X
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public}
spec:
  gatewayClassName: rialto
  listeners: [{name: http, port: 80, protocol: HTTP}]
X
front wait gateway/public --for condition=Programmed --timeout 180s >/dev/null
front_address=$(front get gateway public -o 'jsonpath={.status.addresses[0].value}')
until_has 404 edge_status
old_edge=$(front get pods -o name)

controller_manager=$(cat "$(dirname "$EAST")/pid/controller-manager")
kill -STOP "$controller_manager"
front delete "$old_edge" --wait=false >/dev/null
for _ in $(seq 25); do edge_status || true; sleep 1; done >"$work/edge-statuses"
is_ready=$(front get "$old_edge" -o 'jsonpath={.status.containerStatuses[0].ready}') || true
kill -CONT "$controller_manager"
expect "25 404" uniq --count "$work/edge-statuses"
expect true echo "$is_ready"
step "a deleted edge answered and stayed ready for 25 s, five times its handover"

front wait "$old_edge" --for delete --timeout 60s >/dev/null
until_has 404 edge_status
step "it stopped once its slice had changed, and its replacement answers"

k "$EAST" delete namespace front --timeout 120s >/dev/null
east_helm rollback rialto
are_ready "$EAST"
k "$EAST" delete -f "$(gateway_api_crds)" >/dev/null
