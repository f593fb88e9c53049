# A version of the MCS API that a cluster no longer serves is read in another one.
# shellcheck shell=bash

v1beta1_is_not_served() {
  local kind
  for kind in exports imports; do
    k "$WEST" get crd "service$kind.multicluster.x-k8s.io" --output json | python3 -c '
import json, sys
kind = json.load(sys.stdin)
for version in kind["spec"]["versions"]: version["served"] = version["name"] != "v1beta1"
json.dump(kind, sys.stdout)' | k "$WEST" replace -f - >/dev/null
  done
}
v1beta1_is_not_served
k "$WEST" --namespace shop create service clusterip late --tcp 80 >/dev/null
k "$WEST" apply -f - <<X >/dev/null
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: late, namespace: shop}
X
imports() { k "$EAST" --namespace shop get serviceimports.multicluster.x-k8s.io --output name; }
until_has "/late" imports
are_ready "$WEST"
step "what is exported afterwards is offered, and the agent is ready"
# By itself kubectl asks for the version that it remembers.
export=serviceexports.v1alpha1.multicluster.x-k8s.io/late
k "$WEST" --namespace shop delete "$export" service/late >/dev/null
k "$WEST" apply --server-side --force-conflicts -f deploy/helm/rialto/crds >/dev/null
