# A cluster whose gateways have no load balancers is called through the connections that they open.
# Needs the check `reach` before it.
# shellcheck shell=bash

set_outbound_only() {
  helm upgrade rialto deploy/helm/rialto --kubeconfig "$WEST" --namespace rialto --reuse-values \
    --set "gateway.outboundOnly=$1" >/dev/null
  are_ready "$WEST"
}
# gateways_with TEXT: how many gateways of west have the text in place of their address.
gateways_with() { echo "$(r describe cluster west | grep -cE "^  rialto-gateway-[0-9]+  $1") gateways"; }

set_outbound_only true
[ "$(k "$WEST" --namespace rialto get services | grep -c LoadBalancer)" = 0 ]
until_has "2 gateways" gateways_with "outbound only"
until_has "hello from west" hello
for _ in $(seq 10); do expect "hello from west" hello; done
until_has "1 pair of clusters is connected" checked
step "without load balancers in west, a pod of east still calls its service"

set_outbound_only false
until_has "2 gateways" gateways_with "[0-9]"
until_has "hello from west" hello
step "with load balancers again, the gateways of west have addresses"
