# An import whose Service the API server refuses fails `check` until it is written.
# shellcheck shell=bash

k "$EAST" --namespace rialto create quota full --hard services=1 >/dev/null
until_has "/1" k "$EAST" --namespace rialto get quota full
k "$WEST" --namespace shop create service clusterip late --tcp 80 >/dev/null
k "$WEST" apply -f - >/dev/null <<X
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: late, namespace: shop}
X
until_has "cannot import shop/late" checked
expect "exceeded quota" checked
k "$EAST" --namespace rialto delete quota full >/dev/null
no_refusal() { [[ $(checked) != *"cannot import"* ]] && echo none; }
until_has none no_refusal
k "$WEST" --namespace shop delete service/late serviceexports.multicluster.x-k8s.io/late >/dev/null
step "check names an import that a ResourceQuota refuses, until the quota is gone"
