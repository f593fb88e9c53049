# A cluster that imports on request has Services only for what its pods look up, and a first call
# succeeds.
# shellcheck shell=bash

set_imports() {
  r apply --wait -f - >/dev/null <<X
{apiVersion: rialto.dev/v1alpha1, kind: Cluster, metadata: {name: east}, spec: {imports: $1}}
X
}
imported() { echo "$(k "$EAST" --namespace lazy get serviceimports -o name | wc -l) imports"; }
derived() { echo "$(k "$EAST" --namespace rialto get services -o yaml | grep -c 'service: lazy/' || true) services"; }

for config in "$EAST" "$WEST"; do k "$config" create namespace lazy >/dev/null; done
set_imports '{mode: Requested, idleTimeout: 10s}'
until_has default k "$WEST" --namespace lazy get serviceaccounts
k "$WEST" --namespace lazy run web --image busybox:1 --image-pull-policy IfNotPresent \
  --overrides '{"spec": {"terminationGracePeriodSeconds": 0}}' --command -- \
  sh -c 'echo served by west >/tmp/index.html; exec httpd -f -p 80 -h /tmp' >/dev/null
for name in one two three; do
  k "$WEST" --namespace lazy expose pod web --name "$name" --port 80 >/dev/null
  k "$WEST" apply -f - >/dev/null <<X
{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: $name, namespace: lazy}}
X
done
k "$EAST" --namespace lazy run caller --image busybox:1 --image-pull-policy IfNotPresent \
  --overrides '{"spec": {"terminationGracePeriodSeconds": 0}}' --command -- sleep 3600 >/dev/null
k "$WEST" --namespace lazy wait --for condition=Ready pod/web --timeout 60s >/dev/null
k "$EAST" --namespace lazy wait --for condition=Ready pod/caller --timeout 60s >/dev/null
until_has "1/1" r describe service lazy/three
expect "0 imports" imported
expect "0 services" derived

first_call() {
  expect "served by west" k "$EAST" --namespace lazy exec caller -- sh -c \
    "printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 4 $1.lazy.svc.clusterset.local 80"
}
in_5_s "the first call of a service was served" first_call one
expect "1 imports" imported
in_5_s "the first call of another was served" first_call two

until_has "0 imports" imported
until_has "0 services" derived
step "the unused imports and their Services are gone"
in_5_s "the first call after that was served" first_call one

set_imports '{}'
until_has "3 imports" imported
for config in "$EAST" "$WEST"; do k "$config" delete namespace lazy >/dev/null; done
