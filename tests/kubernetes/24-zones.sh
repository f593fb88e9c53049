# Gateways and endpoints get their node's zone, and `trafficDistribution` reaches the import's
# Service. It needs the check `reach` before it, and labels nodes, so it runs only on kubebox.
# shellcheck shell=bash
[ -n "$KUBEBOX" ] || return 0

distribution() { # JSON
  k "$WEST" --namespace shop patch service hello --type merge --patch "{\"spec\": {\"trafficDistribution\": $1}}" >/dev/null
}
label_nodes() { # LABEL
  for config in "$EAST" "$WEST"; do
    k "$config" label nodes --all --overwrite "$1" >/dev/null
    # Kubernetes updates the zones in a slice only when it has another reason to look at it.
    k "$config" annotate services --all --all-namespaces --overwrite "rialto.test/zone=$1" >/dev/null
  done
}
label_nodes topology.kubernetes.io/zone=one
until_has "zone one" r describe cluster west
until_has "stay in zone one (Balanced)" r explain --from west --to shop/hello
distribution '"PreferClose"'
until_has "stay in zone one (Strict)" r explain --from west --to shop/hello
until_has "stay in zone one (Strict)" r explain --from east --to shop/hello
until_has "forZones" k "$EAST" --namespace rialto get endpointslices --selector rialto.dev/import -o yaml
until_has "hello from west" call "$EAST" client hello.shop.svc.clusterset.local
distribution null
label_nodes topology.kubernetes.io/zone-
for config in "$EAST" "$WEST"; do
  k "$config" annotate services --all --all-namespaces rialto.test/zone- >/dev/null
done
step "gateways and kube-proxy keep the calls of a Service with trafficDistribution in their zone"
